import { create, toBinary } from "@bufbuild/protobuf";
import { useQuery as useAnswer } from "@connectrpc/connect-query";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { PolicySetSchema } from "takt-admin/gen/takt/admin/v1/policies_pb";
import type { PolicySpec } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { usePriced } from "../../api/priced";
import { rest } from "../../api/rest";
import type { Simulated } from "../../api/sampling";
import { ask } from "../../api/tempo";
import { useHasTraces } from "../../api/whose";
import { several } from "../../format/quantity";
import { Choice, State } from "../../ui/controls";
import { Plain } from "../../ui/Plain";
import { Prose } from "../../ui/Prose";
import css from "./Trial.module.css";
import { compared, cost, costRemark, failing, patternsKept, remarks, used, vanishing } from "./trial";

const LAST: readonly (readonly [string, string])[] = [
  ["3600", "1 hour"],
  ["21600", "6 hours"],
  ["86400", "1 day"],
];
/** Delay in milliseconds after the last keystroke before the backtest runs. */
const REST = 400;
const SHOWN = 8;

type Props = {
  /** The label before the choice of time range. */
  label?: string;
  tenant: string;
  /** All policies to test, none of them in shadow mode. Undefined while one is incomplete. */
  specs: PolicySpec[] | undefined;
  /** Whether `specs` differs from the current policies. */
  isChange?: boolean;
  children?: ((simulated: Simulated) => ReactNode) | undefined;
};

/** Backtests policies on recent traces, and shows what they would have kept. */
export function Trial({ label = "Backtest on the last", tenant, specs, isChange = true, children }: Props) {
  const [last, choose] = useState("");
  const hasTraces = useHasTraces(tenant);
  const policies = specs?.map((spec) => ({ tenant, spec }));
  const body = policies && toBinary(PolicySetSchema, create(PolicySetSchema, { tenant, policies }));
  const { data, error, isFetching } = useQuery({
    enabled: last !== "" && body !== undefined,
    queryKey: ["simulated", tenant, last, body],
    queryFn: async ({ signal }) => {
      await rest(REST, signal);
      const end = Math.ceil(Date.now() / 1000);
      const simulated = await ask<Simulated>("sampling/simulate", { start: end - Number(last), end }, tenant, {
        body,
        signal,
      });
      return { simulated, seconds: Number(last) };
    },
    placeholderData: keepPreviousData,
    retry: false,
  });
  if (!hasTraces) return null;
  return (
    <section className={css.trial} aria-label="Backtest" aria-busy={isFetching}>
      <header>
        <span>{label}</span>
        <Choice label="Time range" of={LAST} value={last} onChoose={choose} />
      </header>
      {last === "" && !isChange && <p>Choose a time range to see what the policies would have kept.</p>}
      {error ? (
        <p role="alert">
          <Prose>{error.message}</Prose>
        </p>
      ) : data ? (
        <Outcome {...data} tenant={tenant} isChange={isChange}>
          {children}
        </Outcome>
      ) : (
        isFetching && <p>Running the backtest…</p>
      )}
    </section>
  );
}

/** Scrolls the result into view, because it can appear below a long form or list. */
const show = (element: HTMLElement | null) => element?.scrollIntoView({ block: "nearest" });

type OutcomeProps = { simulated: Simulated; seconds: number } & Pick<Props, "tenant" | "isChange" | "children">;

function Outcome({ simulated, seconds, tenant, isChange, children }: OutcomeProps) {
  const sent = useAnswer(LedgerService.method.getUsage, { tenant }, { retry: false }).data?.usage.at(-1)?.quantities;
  const now = usePriced(tenant, used(simulated, simulated.now.bytes, seconds, sent));
  const tried = usePriced(tenant, used(simulated, simulated.kept.bytes, seconds, sent));
  if (simulated.seen.traces === 0) return <p>No traces arrived in this time range.</p>;
  const { says, bad } = failing(simulated);
  const unpriced = now.error ?? tried.error;
  const costs = {
    what: "Cost per month",
    now: now.bill ? cost(now.bill) : "",
    tried: tried.bill ? cost(tried.bill) : "",
  };
  const gone = vanishing(simulated);
  return (
    <div className={css.outcome} ref={show}>
      <div>
        <Plain
          label="Backtest results"
          columns={[
            { name: "(Measure)", width: "40%", cell: ({ what }) => what },
            { name: "Now", width: "30%", number: true, cell: ({ now }) => now },
            ...(isChange
              ? [{ name: "After", width: "30%", number: true, cell: ({ tried }: { tried: string }) => <b>{tried}</b> }]
              : []),
          ]}
          rows={[...compared(simulated, seconds), ...(unpriced ? [] : [costs])]}
          id={({ what }) => what}
          empty=""
        />
        <p>{bad ? <State tone="bad">{says}</State> : says}</p>
        {gone.length > 0 ? (
          <div>
            <State tone="warn">{several(gone.length, "kind")} of trace would be dropped entirely</State>
            <ul>
              {gone.slice(0, SHOWN).map(({ name, traces }) => (
                <li key={name}>
                  {name} <small>{several(traces, "trace")}</small>
                </li>
              ))}
              {gone.length > SHOWN && <li>and {gone.length - SHOWN} more</li>}
            </ul>
          </div>
        ) : (
          <p>Some traces of each kind are kept.</p>
        )}
        <p>{patternsKept(simulated)}</p>
        <small>
          <Prose>{[...remarks(simulated), costRemark(unpriced)].join(" ")}</Prose>
        </small>
      </div>
      {children?.(simulated)}
    </div>
  );
}
