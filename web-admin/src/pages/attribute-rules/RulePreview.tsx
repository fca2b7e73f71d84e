import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { queryApi } from "../../api/queryApi";
import { useServesTenantTraces } from "../../api/traceTenant";
import type { Schemas } from "../../api/types";
import type { AttributeRule } from "../../format/attributeRule";
import { formatCount, pluralize } from "../../format/quantity";
import { Button } from "../../ui/controls";
import { QueryError } from "../../ui/QueryError";
import { NoResults } from "../traces/NoResults";
import css from "./AttributeRules.module.css";

type Preview = Schemas["RulePreview"];

const MAX_SHOWN_KEYS = 10;

type Props = {
  tenant: string;
  /** Undefined while the form is incomplete. */
  rules: readonly AttributeRule[] | undefined;
  /** A TraceQL search that selects the traces to check. */
  query?: string;
};

/** A button that shows what rules would change in the newest traces that the user may read. */
export function RulePreview({ tenant, rules, query = "" }: Props) {
  const params = { rules: JSON.stringify(rules ?? []), q: query };
  const form = JSON.stringify(params);
  // A preview reads traces, so it runs only on request, and disappears when the rules change.
  const [requested, setRequested] = useState<string>();
  const isRequested = requested === form;
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["rule preview", tenant, form],
    queryFn: ({ signal }) => queryApi("attribute-rules/preview", params, tenant, { asForm: true, signal }),
    enabled: isRequested,
    gcTime: 0,
    refetchOnWindowFocus: false,
  });
  if (!useServesTenantTraces(tenant)) return null;

  return (
    <section className={css.preview} aria-label="Preview">
      <div>
        <Button disabled={!rules || isFetching} onClick={() => (isRequested ? refetch() : setRequested(form))}>
          Preview matches
        </Button>
        <span role="status">{isFetching ? "Reading traces…" : data && summarize(data)}</span>
      </div>
      <QueryError error={error} />
      {data?.remarks.map((remark) => (
        <p key={remark}>{remark}</p>
      ))}
      {data && data.values > 0 && <Examples keys={data.keys} />}
    </section>
  );
}

const summarize = ({ traces, values }: Preview) =>
  traces === 0 ? (
    <NoResults isMinor title="There are no traces to check." searched={{ traces: "kept" }} />
  ) : (
    `${values > 0 ? pluralize(values, "value") : "Nothing"} would change in ${pluralize(traces, "recent trace")}.`
  );

function Examples({ keys }: Pick<Preview, "keys">) {
  const sorted = Object.entries(keys).sort(([, a], [, b]) => b.values - a.values);
  return (
    <ul>
      {sorted.slice(0, MAX_SHOWN_KEYS).map(([key, { values, before, after }]) => (
        <li key={key}>
          <b>{key}</b> <small>{pluralize(values, "value")}</small>
          <del>{before}</del>
          {after === null ? <small>The attribute is dropped.</small> : <ins>{after}</ins>}
        </li>
      ))}
      {sorted.length > MAX_SHOWN_KEYS && <li>And {formatCount(sorted.length - MAX_SHOWN_KEYS)} more.</li>}
    </ul>
  );
}
