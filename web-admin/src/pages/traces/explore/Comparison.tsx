import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { ask, type Totals } from "../../../api/tempo";
import { several } from "../../../format/quantity";
import { withValues } from "../../../traceql/filter";
import { matching, print } from "../../../traceql/query";
import { literalOf, valueText } from "../../../traceql/values";
import { LineName } from "../../../ui/Chart";
import { Empty } from "../../../ui/Empty";
import page from "../../../ui/Page.module.css";
import { QueryError } from "../../../ui/QueryError";
import { bounds } from "../range";
import css from "./Comparison.module.css";
import { compareFields, GROUPS } from "./compare";
import { FilterCell } from "./FilterCell";
import { Notes } from "./Notes";
import type { Scope } from "./scope";

const VALUES_PER_FIELD = 5;
const COLOURS = { selection: "--service-2", baseline: "--service-1" };

const percent = (fraction: number | undefined) =>
  fraction === undefined ? "rare" : `${(100 * fraction).toFixed(1)} %`;

/** Draws `compare()`: for each attribute, the values whose frequency differs most between the two groups. */
export function Comparison({ scope, selection }: { scope: Scope; selection: string }) {
  const { q, query, range, tenant, search, onQuery } = scope;
  const { data, failureReason } = useQuery({
    queryKey: ["over", "compare", q, range, tenant],
    queryFn: async ({ signal }) => {
      const { series = [], message } = await ask<Totals>("metrics/query", { q, ...bounds(range) }, tenant, { signal });
      return { ...compareFields(series), message };
    },
    placeholderData: (previous) => previous,
  });
  return (
    <>
      <QueryError error={failureReason} />
      <Notes notes={[data?.message]} />
      {data?.fields.length === 0 && (
        <Empty>
          <b>No spans match.</b> Widen the time range or remove a filter.
        </Empty>
      )}
      {data && data.fields.length > 0 && (
        <div className={page.scroll}>
          <p className={css.legend}>
            <LineName
              name={`Selection: ${several(Math.round(data.sizes.selection), "span")}`}
              colour={COLOURS.selection}
            />
            <LineName
              name={`Baseline: ${several(Math.round(data.sizes.baseline), "span")}`}
              colour={COLOURS.baseline}
            />
            <span>Each attribute shows the {VALUES_PER_FIELD} values that differ most.</span>
            <Link to="/differences" search={{ ...search, q: print(matching(query)), selection }}>
              Rank the differences
            </Link>
          </p>
          <div className={css.fields}>
            {data.fields.map(({ field, values }) => (
              <section key={field} aria-label={field}>
                <h2 title={field}>{field}</h2>
                {values.slice(0, VALUES_PER_FIELD).map((compared) => {
                  const literal = literalOf(field, compared.value);
                  return (
                    <div key={JSON.stringify(compared.value)} className={css.value}>
                      <FilterCell
                        text={valueText(compared.value) || "(empty)"}
                        onFilter={literal ? () => onQuery(withValues(query, field, [literal])) : undefined}
                      />
                      {GROUPS.map((group) => (
                        <p key={group} className={css.bar}>
                          <i
                            style={{ width: `${100 * (compared[group] ?? 0)}%`, background: `var(${COLOURS[group]})` }}
                          />
                          <span>
                            <span className="unseen">{group} </span>
                            {percent(compared[group])}
                          </span>
                        </p>
                      ))}
                    </div>
                  );
                })}
              </section>
            ))}
          </div>
        </div>
      )}
    </>
  );
}
