import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { queryApi } from "../../../api/queryApi";
import { pluralize } from "../../../format/quantity";
import { withFieldValues } from "../../../traceql/filter";
import { printQuery, spanFilterOnly } from "../../../traceql/query";
import { toTraceQlLiteral, valueText } from "../../../traceql/values";
import { LegendLabel } from "../../../ui/Chart";
import { EmptyState } from "../../../ui/EmptyState";
import page from "../../../ui/Page.module.css";
import { inEnvironment } from "../environment";
import { NoSpansMatch } from "../NoResults";
import { rangeBounds } from "../range";
import { searchedByQuery } from "../searchedData";
import { TypedQueryError } from "../TypedQueryError";
import css from "./Comparison.module.css";
import { compareFields, GROUPS } from "./compare";
import { FilterCell } from "./FilterCell";
import { ResultNotes } from "./Notes";
import type { SearchScope } from "./scope";

const VALUES_PER_FIELD = 5;
const COLOURS = { selection: "--service-2", baseline: "--service-1" };

const formatFrequency = (fraction: number | undefined) =>
  fraction === undefined ? "rare" : `${(100 * fraction).toFixed(1)} %`;

/** Draws `compare()`: for each attribute, the values whose frequency differs most between the two groups. */
export function AttributeComparison({ scope, selection }: { scope: SearchScope; selection: string }) {
  const { query, range, tenant, search, onQuery } = scope;
  const q = inEnvironment(scope.q, search);
  const { data, failureReason } = useQuery({
    queryKey: ["over", "compare", q, range, tenant],
    queryFn: async ({ signal }) => {
      const { series = [], message } = await queryApi("metrics/query", { q, ...rangeBounds(range) }, tenant, {
        signal,
      });
      return { ...compareFields(series), message };
    },
    placeholderData: (previous) => previous,
  });
  return (
    <>
      <TypedQueryError error={failureReason} typed={[scope.q]} tenant={tenant} />
      <ResultNotes notes={[data?.message]} />
      {data?.fields.length === 0 && (
        <EmptyState>
          <NoSpansMatch searched={searchedByQuery(search)} />
        </EmptyState>
      )}
      {data && data.fields.length > 0 && (
        <div className={page.scroll}>
          <p className={css.legend}>
            <LegendLabel
              name={`Selection: ${pluralize(Math.round(data.sizes.selection), "span")}`}
              colour={COLOURS.selection}
            />
            <LegendLabel
              name={`Baseline: ${pluralize(Math.round(data.sizes.baseline), "span")}`}
              colour={COLOURS.baseline}
            />
            <span>Each attribute shows the {VALUES_PER_FIELD} values that differ most.</span>
            <Link to="/differences" search={{ ...search, q: printQuery(spanFilterOnly(query)), selection }}>
              Rank the differences
            </Link>
          </p>
          <div className={css.fields}>
            {data.fields.map(({ field, values }) => (
              <section key={field} aria-label={field}>
                <h2 title={field}>{field}</h2>
                {values.slice(0, VALUES_PER_FIELD).map((compared) => {
                  const literal = toTraceQlLiteral(field, compared.value);
                  return (
                    <div key={JSON.stringify(compared.value)} className={css.value}>
                      <FilterCell
                        text={valueText(compared.value) || "(empty)"}
                        onFilter={literal ? () => onQuery(withFieldValues(query, field, [literal])) : undefined}
                      />
                      {GROUPS.map((group) => (
                        <p key={group} className={css.bar}>
                          <i
                            style={{ width: `${100 * (compared[group] ?? 0)}%`, background: `var(${COLOURS[group]})` }}
                          />
                          <span>
                            <span className="unseen">{group} </span>
                            {formatFrequency(compared[group])}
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
