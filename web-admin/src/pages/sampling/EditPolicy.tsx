import { fromJson, type JsonObject, toJson } from "@bufbuild/protobuf";
import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Policy, type PolicyFinding, PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { PolicyRuleSchema, type PolicySpec, PolicySpecSchema } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { useFirst } from "../../ui/useFirst";
import { Budget } from "./Budget";
import { inEffect, useOthers } from "./others";
import { Catalogue, type Described, MessageForm } from "./RuleForm";
import { isBoundless } from "./scalars";
import { sentence } from "./sentence";
import { Trial } from "./Trial";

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
export function EditPolicy({ tenant, policy, version, onClose }: Props) {
  const { data } = useQuery(listPolicyTypes, {});
  const others = useOthers(tenant, policy?.id);
  const opened = useFirst(policy?.version);
  const [json, say] = useState<JsonObject>(() =>
    policy?.spec ? (toJson(PolicySpecSchema, policy.spec, { useProtoFieldName: true }) as JsonObject) : { rule: {} },
  );
  const boundless = isBoundless(json.rule);
  const spec = boundless ? undefined : read(json);
  const catalogue = data?.types.map((type): Described => ({ ...type, description: type.summary, values: [] })) ?? [];
  const text = (name: string) => String(json[name] ?? "");
  const form = (
    <Catalogue value={catalogue}>
      <TextField label="Name" autoFocus value={text("name")} onWrite={(text) => say({ ...json, name: text })} />
      <MessageForm
        desc={PolicyRuleSchema}
        of={catalogue}
        value={json.rule as JsonObject}
        onChange={(rule) => say({ ...json, rule })}
      />
      {boundless && <p>Enter a minimum duration, a maximum duration, or both.</p>}
      {spec?.rule?.rule.case && (
        <>
          <p>{sentence(spec.rule)}.</p>
          <Trial tenant={tenant} specs={others && [...others, ...inEffect({ spec })]} />
        </>
      )}
      <Budget tenant={tenant} spec={json} onChange={say} />
      <label>
        <input
          type="checkbox"
          checked={json.shadow === true}
          onChange={(event) => say({ ...json, shadow: event.target.checked })}
        />{" "}
        Shadow mode: count the decisions without applying them
      </label>
      <TextField
        label="Owner"
        help="The person or team responsible for this policy."
        value={text("owner")}
        onWrite={(text) => say({ ...json, owner: text })}
      />
      <TextField
        label="Description"
        value={text("description")}
        onWrite={(text) => say({ ...json, description: text })}
      />
    </Catalogue>
  );
  const also = ({ findings }: { findings: PolicyFinding[] }) => <Findings of={findings} />;
  return policy ? (
    <Change
      title={`Edit policy ${policy.spec?.name} of ${tenant}`}
      method={updatePolicy}
      request={spec && { tenant, policy: String(policy.id), spec }}
      ifMatch={opened}
      action="Save policy"
      also={also}
      onClose={onClose}
    >
      {form}
    </Change>
  ) : (
    <Change
      title={`Add a sampling policy to ${tenant}`}
      method={createPolicy}
      request={spec?.name && spec.rule?.rule.case ? { tenant, spec } : undefined}
      ifMatch={version}
      action="Add policy"
      also={also}
      onClose={onClose}
    >
      {form}
    </Change>
  );
}

/** Parses the form's JSON into a policy. Returns undefined if any input is invalid. */
function read(json: JsonObject): PolicySpec | undefined {
  try {
    return fromJson(PolicySpecSchema, json);
  } catch {
    return undefined;
  }
}

/** Lists the lint findings of a policy set, each with the policy that it concerns. */
export const Findings = ({ of }: { of: PolicyFinding[] }) =>
  of.map(({ code, policy, becauseOf, message }) => (
    <p key={`${code} ${policy} ${becauseOf}`}>
      {policy || "All policies"}: {message}
      {becauseOf && ` (${becauseOf})`}.
    </p>
  ));
