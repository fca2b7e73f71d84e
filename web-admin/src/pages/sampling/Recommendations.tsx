import { ConnectError } from "@connectrpc/connect";
import { useState } from "react";
import type { PolicySet, Recommendation } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { useRecommendations } from "../../api/recommendations";
import { pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { ActionButton } from "../../ui/ActionButton";
import { Button } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import { FORECAST_MEASURES, formatForecast } from "./forecast";
import { ApplyRecommendationForm, DismissRecommendationForm } from "./RecommendationForms";

/** Lists the recommended policy changes for a tenant, each with a forecast of what it would keep. */
export function RecommendationsSection({ set }: { set: PolicySet }) {
  const { data, error, onDismissed } = useRecommendations(set);
  const [all, setAll] = useState(false);
  const dismissed = data?.recommendations.filter((one) => one.dismissed).length ?? 0;
  const rows = data?.recommendations.filter((one) => all || !one.dismissed) ?? [];
  const columns: Column<Recommendation>[] = [
    {
      name: "Recommendation",
      width: "auto",
      cell: (one) => (
        <>
          <TextWithCode>{capitalize(one.message)}</TextWithCode>
          {one.dismissed && <small>Dismissed</small>}
        </>
      ),
    },
    ...FORECAST_MEASURES.map(
      ([of, name]): Column<Recommendation> => ({
        name,
        width: "104px",
        number: true,
        cell: (one) => {
          const { after, now } = formatForecast(data?.seen?.[of], data?.kept?.[of], one.forecast?.[of]) ?? {};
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
          <ActionButton
            permission="sampling:write"
            form={(close) => <ApplyRecommendationForm set={set} recommendation={one} onClose={close} />}
          >
            Apply
          </ActionButton>
          {!one.dismissed && (
            <ActionButton
              permission="sampling:write"
              form={(close) => (
                <DismissRecommendationForm
                  set={set}
                  recommendation={one}
                  onDone={() => onDismissed(one.id)}
                  onClose={close}
                />
              )}
            >
              Dismiss
            </ActionButton>
          )}
        </span>
      ),
    },
  ];
  const seen = data?.seen?.traces
    ? `${pluralize(data.seen.traces, "trace")} from the last day`
    : "the last day's traces";
  return (
    <Section
      title="Recommendations"
      actions={
        dismissed > 0 && (
          <Button onClick={() => setAll(!all)}>
            {all ? "Hide" : "Show"} {dismissed} dismissed
          </Button>
        )
      }
    >
      <p className={page.faint}>
        {error ? (
          <TextWithCode>{`Could not load recommendations: ${ConnectError.from(error).rawMessage}`}</TextWithCode>
        ) : !data ? (
          `Analysing ${seen}…`
        ) : rows.length ? (
          `The columns show what each recommendation would have kept, based on ${seen}. A pattern is the set of calls between operations in a trace.`
        ) : (
          `No recommendations, based on ${seen}.`
        )}
      </p>
      {data && data.missing.length > 0 && (
        <p>
          <TextWithCode>{`This list may be incomplete: ${data.missing.join("; ")}.`}</TextWithCode>
        </p>
      )}
      {rows.length > 0 && (
        <SimpleTable label="Recommendations" columns={columns} rows={rows} id={({ id }) => id} empty="" />
      )}
    </Section>
  );
}
