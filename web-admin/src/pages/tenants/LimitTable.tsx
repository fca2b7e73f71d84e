import { useQuery } from "@connectrpc/connect-query";
import type { ReactNode } from "react";
import { type GetOverridesResponse, OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { describeFilters } from "../../format/filters";
import { BUDGET_AMOUNT, formatLimit } from "../../format/limit";
import type { LimitsSearch } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { SearchField, SegmentedControl } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { ChangeLimitForm } from "./ChangeLimit";
import css from "./Limits.module.css";
import { buildLimitRows, type LimitRow } from "./limitRows";

/** The limits that a team lead may change. */
const TEAM_LIMITS = [BUDGET_AMOUNT, "budget.received_bytes"];

const layerLabels = ["Built-in", "All tenants", "This tenant", "Set by tenant"];

type Props = {
  /** The layers of overrides above the built-in values, lowest priority first. */
  layers: GetOverridesResponse[];
  /** The layer that this table edits. */
  layer: GetOverridesResponse;
  /** The text that names the affected tenants, such as "all tenants". */
  scopeLabel: string;
  /** The currency of the tenant's budget, if it is known. */
  currency?: string | undefined;
  search: LimitsSearch;
  onSearch: (search: LimitsSearch) => void;
  children?: ReactNode;
};

/** Returns whether a limit's name or description contains `text`. Spaces match the underscores in names. */
const matchesSearch = ({ name, doc }: { name: string; doc: string }, text: string) => {
  const needle = text.trim().toLowerCase();
  return name.includes(needle.replaceAll(" ", "_")) || doc.toLowerCase().includes(needle);
};

/** A table with a row for each limit and a column for each layer. The rightmost value applies. */
export function LimitTable({
  layers,
  layer,
  scopeLabel,
  currency,
  search: { q = "", only },
  onSearch,
  children,
}: Props) {
  const { data } = useQuery(OverridesService.method.listOverrideFields, {});
  if (!data) return <Loading />;
  const all = buildLimitRows(data.fields, layers);
  const shown = all.filter((row) => matchesSearch(row.field, q) && (!only || row.from > 0));
  return (
    <>
      <div className={css.bar}>
        <SearchField
          label="Find a limit"
          width={240}
          value={q}
          onChange={(event) =>
            onSearch({ ...(event.target.value && { q: event.target.value }), ...(only && { only }) })
          }
        />
        <SegmentedControl
          label="Show"
          of={[
            ["all", "All"],
            ["set", "Changed"],
          ]}
          value={only ?? "all"}
          onChoose={(next) => onSearch({ ...(q && { q }), ...(next === "set" && { only: "set" }) })}
        />
        <p className={css.hint}>If several columns set a limit, the rightmost value applies.</p>
        <span className={css.more}>{children}</span>
      </div>
      {Object.entries(layer.ignored).map(([name, why]) => (
        <p key={name} className={page.refusal}>
          <code>{name}</code> has no effect: {why}
        </p>
      ))}
      {shown.length === 0 ? (
        <p className={css.none}>
          {q
            ? `No ${only ? "changed limits" : "limits"} match. ${describeFilters({ text: q })}`
            : "No limits have been changed. The built-in values apply."}
        </p>
      ) : (
        <table className={css.table}>
          <thead>
            <tr>
              <th scope="col">Limit</th>
              {layerLabels.slice(0, layers.length + 1).map((name) => (
                <th key={name} scope="col" className={css.value}>
                  {name}
                </th>
              ))}
              <th>
                <span className="unseen">Change</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <LimitTableRow key={row.field.name} row={row} currency={currency}>
                <ActionButton
                  permission={TEAM_LIMITS.includes(row.field.name) ? "team-limits" : "overrides:write"}
                  form={(close) => (
                    <ChangeLimitForm
                      layer={layer}
                      scopeLabel={scopeLabel}
                      row={row}
                      currency={currency}
                      onClose={close}
                    />
                  )}
                >
                  Change
                </ActionButton>
              </LimitTableRow>
            ))}
          </tbody>
        </table>
      )}
    </>
  );
}

type RowProps = { row: LimitRow; currency: string | undefined; children: ReactNode };

function LimitTableRow({ row: { field, values, from }, currency, children }: RowProps) {
  const [section, ...name] = field.name.split(".");
  return (
    <tr>
      <th scope="row">
        <code>
          <span>{section}.</span>
          {name.join(".")}
        </code>
        <small title={field.doc}>
          <TextWithCode>
            {field.actedOn ? field.doc : `Not implemented: this limit has no effect. ${field.doc}`}
          </TextWithCode>
        </small>
      </th>
      {values.map((value, layer) => (
        <td
          key={layerLabels[layer]}
          data-name={layerLabels[layer]}
          className={css.value}
          title={value && formatLimit(value, field, currency)}
        >
          {value === undefined ? null : layer === from ? (
            <strong className={`${css.holds} ${layer > 0 ? css.set : ""}`}>
              {formatLimit(value, field, currency)}
              <span className="unseen"> (in effect)</span>
            </strong>
          ) : (
            formatLimit(value, field, currency)
          )}
        </td>
      ))}
      <td className={css.act}>
        <span className={page.offer}>{children}</span>
      </td>
    </tr>
  );
}
