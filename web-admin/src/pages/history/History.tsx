import { useState } from "react";
import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { choiceLabel } from "../../format/filters";
import { type HistoryPageSearch, history as route } from "../../routes";
import { Button, SearchField, SegmentedControl } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { AuditLogTable } from "./AuditLog";
import css from "./History.module.css";
import { PersonFilter } from "./PersonFilter";
import { RevisionDiff } from "./RevisionDiff";
import { resourcesByCategory } from "./resourceKinds";

const choices = [
  ["all", "By users"],
  ["tenants", "Tenants"],
  ["access", "Access"],
  ["money", "Billing"],
  ["cluster", "Cluster"],
  ["jobs", "Jobs"],
  ["reports", "Node reports"],
] as const;

/** The History page, which lists and undoes the changes in the control log, and compares two revisions. */
export function HistoryPage() {
  const { about = "all", tenant = "", by, from, to } = route.useSearch();
  const navigate = route.useNavigate();
  const updateSearch = (change: HistoryPageSearch) =>
    navigate({ search: ({ at }) => ({ ...(at && { at }), about, tenant, by, ...change }), replace: true });
  const compare = ({ revision }: AuditEntry) => (
    <Button
      title="Compare the state before this change with the current state"
      onClick={() => navigate({ search: (was) => ({ ...was, from: Number(revision) - 1 }) })}
    >
      Compare
    </Button>
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>History</h1>
        <CompareRevisionsForm key={`${from} ${to}`} from={from} to={to} />
      </header>
      <div className={page.bar}>
        <SegmentedControl
          label="Category"
          of={choices}
          value={about}
          onChoose={(about) => updateSearch({ about, from, to })}
        />
        <span className={page.acts}>
          {from === undefined && <PersonFilter value={by ?? ""} onChange={(by) => updateSearch({ by })} />}
          <SearchField
            label="Tenant ID"
            width={200}
            defaultValue={tenant}
            onKeyDown={(event) => {
              if (event.key === "Enter") updateSearch({ tenant: event.currentTarget.value.trim(), from, to });
            }}
            onBlur={(event) => updateSearch({ tenant: event.target.value.trim(), from, to })}
          />
        </span>
      </div>
      <SectionList>
        <div>
          {from === undefined ? (
            <AuditLogTable
              label="Changes"
              filters={{ tenant, resources: resourcesByCategory[about] }}
              by={by}
              onlyUsers={about === "all" && !by}
              renderActions={compare}
              category={choiceLabel(choices, about)}
            />
          ) : (
            <RevisionDiff from={from} to={to} tenant={tenant} resources={resourcesByCategory[about]} />
          )}
        </div>
      </SectionList>
    </div>
  );
}

/** The form for choosing two revisions to compare. An empty second field means the current revision. */
function CompareRevisionsForm({ from, to }: { from: number | undefined; to: number | undefined }) {
  const navigate = route.useNavigate();
  const [first, setFirst] = useState(from === undefined ? "" : String(from));
  const [last, setLast] = useState(to ? String(to) : "");
  const go = () =>
    navigate({
      search: ({ from: _, to: __, ...was }) => ({ ...was, from: Number(first), ...(last && { to: Number(last) }) }),
    });
  const field = (label: string, value: string, set: (value: string) => void) => (
    <input
      aria-label={label}
      inputMode="numeric"
      placeholder={label === "To revision" ? "now" : "revision"}
      value={value}
      onChange={(event) => set(event.target.value.replace(/\D/g, ""))}
    />
  );
  return (
    <form
      className={css.revisions}
      onSubmit={(event) => {
        event.preventDefault();
        void go();
      }}
    >
      {field("From revision", first, setFirst)} to {field("To revision", last, setLast)}
      <Button type="submit" disabled={!first} title={first ? undefined : "Enter the revision to compare from"}>
        Compare
      </Button>
      {from !== undefined && (
        <Button onClick={() => navigate({ search: ({ from: _, to: __, ...was }) => was })}>Back to history</Button>
      )}
    </form>
  );
}
