import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { money, month, sum } from "../../format/money";
import { differences, type Whose } from "./compare";
import css from "./Invoice.module.css";
import { title } from "./lines";

/** Explains why an invoice is higher or lower than the previous one. */
export function Why({ now, before }: { now: Invoice; before: Invoice }) {
  const more = now.total - before.total;
  const parts = differences(now, before);
  const last = month(before.period).split(" ")[0];
  return (
    <section className={css.why}>
      <h2>
        {more === 0n
          ? `Same as in ${last}`
          : `${money(more < 0n ? -more : more, now.currency)} ${more < 0n ? "less" : "more"} than in ${last}`}
      </h2>
      {parts.length > 0 && (
        <dl>
          {parts.map((part) => (
            <div key={`${part.kind} ${part.name}`}>
              <dt>
                {title(part)}
                <small>
                  {sum(part.before, now.currency)}, now {sum(part.now, now.currency)}
                </small>
              </dt>
              <dd>{grown(part, now.currency)}</dd>
              {part.whose.length > 0 && <Shares of={part.whose} currency={now.currency} />}
            </div>
          ))}
        </dl>
      )}
    </section>
  );
}

const grown = ({ now, before }: Pick<Whose, "now" | "before">, currency: string) =>
  `${now > before ? "+" : ""}${sum(now - before, currency)}`;

const FEW = 4;

/** Breaks down a difference by label values. Lists the largest contributors and sums up the rest. */
function Shares({ of, currency }: { of: readonly Whose[]; currency: string }) {
  const [few, rest] = of.length > FEW + 1 ? [of.slice(0, FEW), of.slice(FEW)] : [of, []];
  const others = rest.reduce((all, { now, before }) => ({ now: all.now + now, before: all.before + before }), {
    now: 0n,
    before: 0n,
  });
  return (
    <dd className={css.whose}>
      {few.map((one) => (
        <p key={one.name}>
          <span title={one.name}>{one.name}</span> {grown(one, currency)}
        </p>
      ))}
      {rest.length > 0 && (
        <p>
          <span>{rest.length} others</span> {grown(others, currency)}
        </p>
      )}
    </dd>
  );
}
