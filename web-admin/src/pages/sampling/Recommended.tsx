import { PolicyService, type PolicySet, type Recommendation } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { Change } from "../../ui/Change";
import page from "../../ui/Page.module.css";
import { Findings } from "./EditPolicy";
import { useOthers } from "./others";
import { sentence } from "./sentence";
import { Trial } from "./Trial";

type Props = { set: PolicySet; it: Recommendation; onClose: () => void };

export function Apply({ set: { tenant, version }, it, onClose }: Props) {
  const others = useOthers(tenant, undefined);
  return (
    <Change
      title={`Apply a recommendation to ${tenant}`}
      warning={others?.length === 0 && "After this change, traces that no policy keeps are dropped."}
      method={PolicyService.method.applyRecommendation}
      request={{ tenant, recommendation: it.id }}
      ifMatch={version}
      action={it.policies.length === 1 ? "Add policy" : `Add ${it.policies.length} policies`}
      also={({ findings }) => <Findings of={findings} />}
      onClose={onClose}
    >
      <ul>
        {it.policies.map(({ name, rule }) => (
          <li key={name}>
            <b className={page.name}>{name}</b>: {sentence(rule)}.
          </li>
        ))}
      </ul>
      <Trial tenant={tenant} specs={others && [...others, ...it.policies]} />
    </Change>
  );
}

export const Dismiss = ({ set: { tenant }, it, onDone, onClose }: Props & { onDone: () => void }) => (
  <Change
    title={`Dismiss a recommendation for ${tenant}`}
    warning="Recommendations of this type will be hidden for all users of this tenant. You can still apply this recommendation later."
    method={PolicyService.method.dismissRecommendation}
    request={{ tenant, recommendation: it.id }}
    action="Dismiss recommendation"
    onDone={onDone}
    onClose={onClose}
  />
);
