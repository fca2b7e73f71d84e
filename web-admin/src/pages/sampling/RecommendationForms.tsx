import { PolicyService, type PolicySet, type Recommendation } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import page from "../../ui/Page.module.css";
import { Backtest } from "./Backtest";
import { describeRule } from "./describeRule";
import { useOtherPolicies } from "./otherPolicies";
import { LintFindings } from "./PolicyForm";

type Props = { set: PolicySet; recommendation: Recommendation; onClose: () => void };

export function ApplyRecommendationForm({ set: { tenant, version }, recommendation, onClose }: Props) {
  const others = useOtherPolicies(tenant, undefined);
  return (
    <ChangeForm
      title={`Apply a recommendation to ${tenant}`}
      warning={recommendation.id.startsWith("start") && "After this change, traces that no policy keeps are dropped."}
      method={PolicyService.method.applyRecommendation}
      request={{ tenant, recommendation: recommendation.id }}
      ifMatch={version}
      action={recommendation.policies.length === 1 ? "Add policy" : `Add ${recommendation.policies.length} policies`}
      renderDetails={({ findings }) => <LintFindings of={findings} />}
      onClose={onClose}
    >
      <ul>
        {recommendation.policies.map(({ name, rule }) => (
          <li key={name}>
            <b className={page.name}>{name}</b>: {describeRule(rule)}.
          </li>
        ))}
      </ul>
      <Backtest tenant={tenant} specs={others && [...others, ...recommendation.policies]} />
    </ChangeForm>
  );
}

export const DismissRecommendationForm = ({
  set: { tenant },
  recommendation,
  onDone,
  onClose,
}: Props & { onDone: () => void }) => (
  <ChangeForm
    title={`Dismiss a recommendation for ${tenant}`}
    warning="Recommendations of this type will be hidden for all users of this tenant. You can still apply this recommendation later."
    method={PolicyService.method.dismissRecommendation}
    request={{ tenant, recommendation: recommendation.id }}
    action="Dismiss recommendation"
    onDone={onDone}
    onClose={onClose}
  />
);
