import { useQuery } from "@connectrpc/connect-query";
import type { ReactNode } from "react";
import { type GetOverridesResponse, OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { limit } from "../../format/quantity";
import type { LimitsSearch } from "../../routes";
import { Act } from "../../ui/Act";
import { Choice, Search } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Prose } from "../../ui/Prose";
import { ChangeLimit } from "./ChangeLimit";
import css from "./Limits.module.css";
import { type LimitRow, rows } from "./limits";

const names = ["Built-in", "All tenants", "This tenant", "Set by tenant"];

type Props = {
  /** The layers of overrides above the built-in values, lowest priority first. */
  layers: GetOverridesResponse[];
  /** The layer that this table edits. */
  layer: GetOverridesResponse;
  /** The text that names the affected tenants, such as "all tenants". */
  whose: string;
  search: LimitsSearch;
  onSearch: (search: LimitsSearch) => void;
  children?: ReactNode;
};

/** Returns whether a limit's name or description contains `text`. Spaces match the underscores in names. */
const fits = ({ name, doc }: { name: string; doc: string }, text: string) => {
  const wanted = text.trim().toLowerCase();
  return name.includes(wanted.replaceAll(" ", "_")) || doc.toLowerCase().includes(wanted);
};

/** A table with a row for each limit and a column for each layer. The rightmost value applies. */
export function LimitTable({ layers, layer, whose, search: { q = "", only }, onSearch, children }: Props) {
  const { data } = useQuery(OverridesService.method.listOverrideFields, {});
  if (!data) return null;
  const all = rows(data.fields, layers);
  const shown = all.filter((row) => fits(row.field, q) && (!only || row.from > 0));
  return (
    <>
      <div className={css.bar}>
        <Search
          label="Find a limit"
          width={240}
          value={q}
          onChange={(event) =>
            onSearch({ ...(event.target.value && { q: event.target.value }), ...(only && { only }) })
          }
        />
        <Choice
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
        <p className={css.none}>{q ? "No limits match." : "No limits have been changed. The built-in values apply."}</p>
      ) : (
        <table className={css.table}>
          <thead>
            <tr>
              <th scope="col">Limit</th>
              {names.slice(0, layers.length + 1).map((name) => (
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
              <Row key={row.field.name} row={row}>
                <Act
                  needs="overrides:write"
                  form={(close) => <ChangeLimit layer={layer} whose={whose} row={row} onClose={close} />}
                >
                  Change
                </Act>
              </Row>
            ))}
          </tbody>
        </table>
      )}
    </>
  );
}

function Row({ row: { field, values, from }, children }: { row: LimitRow; children: ReactNode }) {
  const [section, ...name] = field.name.split(".");
  return (
    <tr>
      <th scope="row">
        <code>
          <span>{section}.</span>
          {name.join(".")}
        </code>
        <small title={field.doc}>
          <Prose>{field.actedOn ? field.doc : `Not implemented: this limit has no effect. ${field.doc}`}</Prose>
        </small>
      </th>
      {values.map((value, layer) => (
        <td key={names[layer]} data-name={names[layer]} className={css.value} title={value}>
          {value === undefined ? null : layer === from ? (
            <strong className={`${css.holds} ${layer > 0 ? css.set : ""}`}>
              {limit(value, field)}
              <span className="unseen"> (in effect)</span>
            </strong>
          ) : (
            limit(value, field)
          )}
        </td>
      ))}
      <td className={css.act}>
        <span className={page.offer}>{children}</span>
      </td>
    </tr>
  );
}
