import { ConnectError } from "@connectrpc/connect";
import { useState } from "react";
import type { PolicySet, Recommendation } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { useRecommendations } from "../../api/recommendations";
import { several } from "../../format/quantity";
import { capital } from "../../format/text";
import { Act } from "../../ui/Act";
import { Button } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Prose } from "../../ui/Prose";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { forecast, MEASURES } from "./forecast";
import { Apply, Dismiss } from "./Recommended";

/** Lists the recommended policy changes for a tenant, each with a forecast of what it would keep. */
export function Recommendations({ set }: { set: PolicySet }) {
  const { data, error, onDismissed } = useRecommendations(set);
  const [all, showAll] = useState(false);
  const dismissed = data?.recommendations.filter((one) => one.dismissed).length ?? 0;
  const rows = data?.recommendations.filter((one) => all || !one.dismissed) ?? [];
  const columns: Column<Recommendation>[] = [
    {
      name: "Recommendation",
      width: "auto",
      cell: (one) => (
        <>
          <Prose>{capital(one.message)}</Prose>
          {one.dismissed && <small>Dismissed</small>}
        </>
      ),
    },
    ...MEASURES.map(
      ([of, name]): Column<Recommendation> => ({
        name,
        width: "104px",
        number: true,
        cell: (one) => {
          const { after, now } = forecast(data?.seen?.[of], data?.kept?.[of], one.forecast?.[of]) ?? {};
          return now ? (
            <>
              {after}
              <small>now {now}</small>
            </>
          ) : (
            <span className={page.faint}>{after}</span>
          );
        },
      }),
    ),
    {
      name: "(Actions)",
      width: "1px",
      number: true,
      cell: (one) => (
        <span className={`${page.offer} ${page.acts}`}>
          <Act needs="sampling:write" form={(close) => <Apply set={set} it={one} onClose={close} />}>
            Apply
          </Act>
          {!one.dismissed && (
            <Act
              needs="sampling:write"
              form={(close) => <Dismiss set={set} it={one} onDone={() => onDismissed(one.id)} onClose={close} />}
            >
              Dismiss
            </Act>
          )}
        </span>
      ),
    },
  ];
  const seen = data?.seen?.traces ? `${several(data.seen.traces, "trace")} from the last day` : "the last day's traces";
  return (
    <Section
      title="Recommendations"
      act={
        dismissed > 0 && (
          <Button onClick={() => showAll(!all)}>
            {all ? "Hide" : "Show"} {dismissed} dismissed
          </Button>
        )
      }
    >
      <p className={page.faint}>
        {error ? (
          <Prose>{`Could not load recommendations: ${ConnectError.from(error).rawMessage}`}</Prose>
        ) : !data ? (
          `Analysing ${seen}…`
        ) : rows.length ? (
          `The columns show what each recommendation would have kept, based on ${seen}. A pattern is the set of calls between operations in a trace.`
        ) : (
          `No recommendations, based on ${seen}.`
        )}
      </p>
      {rows.length > 0 && <Plain label="Recommendations" columns={columns} rows={rows} id={({ id }) => id} empty="" />}
    </Section>
  );
}
