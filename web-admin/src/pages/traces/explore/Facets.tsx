import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { SearchField } from "../../../ui/controls";
import { Icon } from "../../../ui/icons";
import { NoResults } from "../NoResults";
import css from "./Facets.module.css";
import { FacetValues } from "./FacetValues";
import { attributesQuery, COMMON_FIELDS, fieldLabel, SERVICE_FIELD } from "./fields";
import { ResultNotes } from "./Notes";
import type { SearchScope } from "./scope";

const OPEN_AT_FIRST = [SERVICE_FIELD, "status", "name"];
const MAX_FACETS = 200;

/** Lists the fields of the time range. An open field shows its most frequent values, which filter the query. */
export function FacetPanel({ scope }: { scope: SearchScope }) {
  const [typed, setTyped] = useState("");
  const [open, setOpen] = useState(OPEN_AT_FIRST);
  const { data, error } = useQuery({
    ...attributesQuery(scope.tenant, scope.range),
    placeholderData: (previous) => previous,
  });
  const fields = [...new Set([...COMMON_FIELDS.keys(), ...(data?.fields ?? [])])].filter((field) =>
    `${fieldLabel(field)} ${field}`.toLowerCase().includes(typed.trim().toLowerCase()),
  );
  return (
    <aside className={css.facets} aria-label="Filters">
      <SearchField
        label="Find an attribute"
        width={208}
        value={typed}
        onChange={(event) => setTyped(event.target.value)}
      />
      {fields.slice(0, MAX_FACETS).map((field) => {
        const isOpen = open.includes(field);
        return (
          <div key={field} role="group" aria-label={fieldLabel(field)} className={css.facet}>
            <button
              type="button"
              className={css.heading}
              title={field}
              aria-expanded={isOpen}
              onClick={() => setOpen(isOpen ? open.filter((one) => one !== field) : [...open, field])}
            >
              <Icon name={isOpen ? "down" : "right"} />
              <FieldName field={field} />
            </button>
            {isOpen && <FacetValues scope={scope} field={field} />}
          </div>
        );
      })}
      {fields.length === 0 && (
        <p className={css.note}>
          <NoResults isMinor title="No attribute has this name." searched={{ range: scope.range, traces: "kept" }} />
        </p>
      )}
      <ResultNotes
        notes={[
          fields.length > MAX_FACETS &&
            `Showing ${MAX_FACETS} of ${fields.length} attributes. Type to find the others.`,
          error ? `Cannot list the attributes: ${error.message}` : undefined,
          ...(data?.remarks ?? []),
        ]}
      />
    </aside>
  );
}

/** Shows an attribute's key before its scope, because the key is what tells attributes apart. */
function FieldName({ field }: { field: string }) {
  const [, scope, key] = /^(\w+)\.(.*)$/s.exec(fieldLabel(field)) ?? [];
  return (
    <>
      <span>{key ?? fieldLabel(field)}</span> {scope && <small>{scope}</small>}
    </>
  );
}
