import { fromJson, type JsonObject, toJson } from "@bufbuild/protobuf";
import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Policy, type PolicyFinding, PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { PolicyRuleSchema, type PolicySpec, PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { useInitialValue } from "../../ui/useInitialValue";
import { Backtest } from "./Backtest";
import { BudgetField } from "./BudgetField";
import { describeLastPolicy } from "./backtestSummary";
import { describeRule } from "./describeRule";
import { useOtherPolicies } from "./otherPolicies";
import { type FieldDescription, PolicyTypesContext, ProtoMessageForm } from "./RuleForm";
import { hasUnlimitedLatencyRule } from "./scalars";

const { createPolicy, updatePolicy, listPolicyTypes } = PolicyService.method;

type Props = {
  tenant: string;
  /** The policy to edit. Without one, the form creates a policy. */
  policy?: Policy;
  /** The version of the tenant's policy set. */
  version: bigint;
  onClose: () => void;
};

/** The form for a sampling policy. Its fields are generated from the server's description of the policy types. */
export function SamplingPolicyForm({ tenant, policy, version, onClose }: Props) {
  const { data } = useQuery(listPolicyTypes, {});
  const others = useOtherPolicies(tenant, policy?.id);
  const opened = useInitialValue(policy?.version);
  const [json, setJson] = useState<JsonObject>(() =>
    policy?.spec ? (toJson(PolicySpecSchema, policy.spec, { useProtoFieldName: true }) as JsonObject) : { rule: {} },
  );
  const lacksLimits = hasUnlimitedLatencyRule(json.rule);
  const spec = lacksLimits ? undefined : parsePolicySpec(json);
  const catalogue =
    data?.types.map((type): FieldDescription => ({ ...type, description: type.summary, values: [] })) ?? [];
  const text = (name: string) => String(json[name] ?? "");
  const form = (
    <PolicyTypesContext value={catalogue}>
      <TextField
        label="Name"
        autoFocus
        value={text("name")}
        onValueChange={(text) => setJson({ ...json, name: text })}
      />
      <ProtoMessageForm
        desc={PolicyRuleSchema}
        of={catalogue}
        value={json.rule as JsonObject}
        onChange={(rule) => setJson({ ...json, rule })}
      />
      {lacksLimits && <p>Enter a minimum duration, a maximum duration, or both.</p>}
      {spec?.rule?.rule.case && (
        <>
          <p>{describeRule(spec.rule)}.</p>
          <Backtest tenant={tenant} specs={others && [...others, spec]}>
            {(result) => <p>{describeLastPolicy(result)}</p>}
          </Backtest>
        </>
      )}
      <BudgetField tenant={tenant} spec={json} onChange={setJson} />
      <label>
        <input
          type="checkbox"
          checked={json.shadow === true}
          onChange={(event) => setJson({ ...json, shadow: event.target.checked })}
        />{" "}
        Shadow mode: count the decisions without applying them
      </label>
      <TextField
        label="Owner"
        help="The person or team responsible for this policy."
        value={text("owner")}
        onValueChange={(text) => setJson({ ...json, owner: text })}
      />
      <TextField
        label="Description"
        value={text("description")}
        onValueChange={(text) => setJson({ ...json, description: text })}
      />
    </PolicyTypesContext>
  );
  const renderDetails = ({ findings }: { findings: PolicyFinding[] }) => <LintFindings of={findings} />;
  return policy ? (
    <ChangeForm
      title={`Edit policy ${policy.spec?.name} of ${tenant}`}
      method={updatePolicy}
      request={spec && { tenant, policy: String(policy.id), spec }}
      ifMatch={opened}
      action="Save policy"
      renderDetails={renderDetails}
      onClose={onClose}
    >
      {form}
    </ChangeForm>
  ) : (
    <ChangeForm
      title={`Add a sampling policy to ${tenant}`}
      method={createPolicy}
      request={spec?.name && spec.rule?.rule.case ? { tenant, spec } : undefined}
      ifMatch={version}
      action="Add policy"
      renderDetails={renderDetails}
      onClose={onClose}
    >
      {form}
    </ChangeForm>
  );
}

/** Parses the form's JSON into a policy. Returns undefined if any input is invalid. */
function parsePolicySpec(json: JsonObject): PolicySpec | undefined {
  try {
    return fromJson(PolicySpecSchema, json);
  } catch {
    return undefined;
  }
}

/** Lists the lint findings of a policy set, each with the policy that it concerns. */
export const LintFindings = ({ of }: { of: PolicyFinding[] }) =>
  of.map(({ code, policy, becauseOf, message }) => (
    <p key={`${code} ${policy} ${becauseOf}`}>
      {policy || "All policies"}: {message}
      {becauseOf && ` (${becauseOf})`}.
    </p>
  ));
