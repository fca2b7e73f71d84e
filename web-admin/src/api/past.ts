import {
  create,
  type DescField,
  type DescMessage,
  type DescMethod,
  type Message,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { Code, ConnectError, createClient, type Transport } from "@connectrpc/connect";
import { LogService, type Thing } from "takt-admin/gen/takt/admin/v1/log_pb";
import { OverridesService, type Scope } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { ResourceService, RowSchema } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { AttributeRuleService, RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { type AnyMessage, getRequestMatcher, listRequestMatcher } from "./past.filters";
import { buildOverridesResponse } from "./past.overrides";
import { buildAttributeRulesResponse, buildRuleGroupsResponse, hasRuleResources, RULE_RESOURCES } from "./past.rules";
import { scopeOf } from "./scope";

/** The methods that go to the server unchanged, because they are the same at every revision or read the log itself. */
const passThroughMethods = new Set(
  "ListOverrideFields ListPolicyTypes ListScopes WhoAmI ListSignIns Diff At".split(" "),
);

// The kinds of resource that the control log stores, by the name of their message type.
const storedKinds = new Map(RowSchema.fields.map((field) => [field.message?.typeName, field]));
const resources: Record<string, Resource> = { ...Resource, COMMITMENT: Resource.CREDIT };

/** The kinds that a tenant's pages show, but that a filter by tenant would lose. Limits inherit from the defaults. */
const sharedKinds = new Set([Resource.OVERRIDES, Resource.ACCESS_POLICY, Resource.TOKEN, Resource.RATE_CARD]);

/**
 * Returns a transport that emulates the admin API at a past revision. It serves get and list calls from the resources
 * at that revision, and infers their kind from the response type. For calls that it cannot serve, it calls `onNotStored`
 * and fails. `only` restricts the data to one tenant, for users who may see no others.
 */
export function createPastTransport(
  present: Transport,
  revision: bigint,
  { only = "", onNotStored = () => {} } = {},
): Transport {
  const known = new Map<Resource, Promise<Thing[]>>();
  const things = (resource: Resource) => {
    const tenant = sharedKinds.has(resource) ? "" : only;
    const found = known.get(resource) ?? readResourcesAt(present, revision, [resource], tenant);
    known.set(resource, found);
    found.catch(() => known.delete(resource));
    return found;
  };

  const notStoredError = () => {
    onNotStored();
    const text = `this data is not available for revision ${revision}; only its current state is stored`;
    return new ConnectError(text, Code.Unimplemented);
  };

  // Reads the rules of all tenants, because a tenant inherits from the defaults.
  async function ruleResources(): Promise<Thing[]> {
    const all = await readResourcesAt(present, revision, RULE_RESOURCES, "");
    if (!hasRuleResources(all)) throw notStoredError();
    return all;
  }

  async function respond(method: DescMethod, input: AnyMessage): Promise<object> {
    if (method === ResourceService.method.listHistory)
      return createClient(ResourceService, present).listHistory({ ...input, maxRevision: revision } as never);
    if (method === PolicyService.method.lintPolicySet) {
      const sets = await things(Resource.POLICY_SET);
      const set = sets.find(({ subject }) => subject?.tenant === input.tenant)?.row?.row.value as
        | AnyMessage
        | undefined;
      const policies = ((set?.policies ?? []) as AnyMessage[]).map(({ spec }) => spec as Message);
      if (policies.length === 0) return {};
      return createClient(PolicyService, present).lintPolicySet({ tenant: String(input.tenant), policies } as never);
    }
    if (method === OverridesService.method.getOverrides) {
      const { fields } = await createClient(OverridesService, present).listOverrideFields({});
      return buildOverridesResponse(input as never, await things(Resource.OVERRIDES), fields);
    }
    if (method === RuleGroupService.method.listRuleGroups) {
      const { effective } = await createClient(RuleGroupService, present).listRuleGroups({ scope: scopeOf(undefined) });
      return buildRuleGroupsResponse(input.scope as Scope, await ruleResources(), effective);
    }
    if (method === AttributeRuleService.method.listAttributeRules) {
      const client = createClient(AttributeRuleService, present);
      const { effective } = await client.listAttributeRules({ scope: scopeOf(undefined) });
      return buildAttributeRulesResponse(input.scope as Scope, await ruleResources(), effective);
    }
    const field = method.output.fields.find(({ message }) => storedKinds.has(message?.typeName));
    const kind = storedKinds.get(field?.message?.typeName);
    const reads = /^(Get|List)/.exec(method.name)?.[0];
    if (!field || !kind || !reads) throw notStoredError();
    const rows = (await things(resources[kind.name.toUpperCase()] ?? Resource.UNSPECIFIED)).flatMap(({ row }) =>
      row?.row.case === kind.localName ? [row.row.value as unknown as AnyMessage] : [],
    );
    return reads === "Get"
      ? buildGetResponse(field, rows, input, revision)
      : { [field.localName]: rows.filter(listRequestMatcher(input)), ...totalField(method, rows, input) };
  }

  return {
    async unary(method, signal, timeout, header, input, context) {
      if (passThroughMethods.has(method.name)) return present.unary(method, signal, timeout, header, input, context);
      const request = create(method.input, input) as unknown as AnyMessage;
      const message = create(method.output, (await respond(method, request)) as MessageInitShape<typeof method.output>);
      return { stream: false, service: method.parent, method, header: new Headers(), trailer: new Headers(), message };
    },
    async stream(method, signal, timeout, header, input, context) {
      if (passThroughMethods.has(method.name)) return present.stream(method, signal, timeout, header, input, context);
      if ((method as DescMethod) !== ResourceService.method.watch) throw notStoredError();
      // A watch starts with a snapshot. At a past revision, no changes follow it.
      const all = async function* () {
        for await (const request of input) {
          const kinds = (request as { resources?: Resource[] }).resources ?? [];
          const found = (await Promise.all(kinds.map(things))).flat();
          yield create(method.output, { revision, reset: true, changes: found } as unknown as MessageInitShape<
            typeof method.output
          >);
        }
      };
      const parts = { header: new Headers(), trailer: new Headers(), message: all() };
      return { stream: true, service: method.parent, method, ...parts };
    },
  };
}

async function readResourcesAt(
  present: Transport,
  revision: bigint,
  resources: Resource[],
  tenant: string,
): Promise<Thing[]> {
  const all: Thing[] = [];
  for await (const { things } of createClient(LogService, present).at({ revision, resources, tenant }))
    all.push(...things);
  return all;
}

function buildGetResponse(field: DescField, rows: AnyMessage[], input: AnyMessage, revision: bigint): object {
  const found = rows.find(getRequestMatcher(input));
  if (found) return { [field.localName]: found };
  // A policy set that was never changed is empty.
  if (field.message?.typeName === "takt.admin.v1.PolicySet") return { [field.localName]: { tenant: input.tenant } };
  throw new ConnectError(`this resource did not exist at revision ${revision}`, Code.NotFound);
}

const totalField = ({ output }: { output: DescMessage }, rows: AnyMessage[], input: AnyMessage) =>
  output.fields.some(({ name }) => name === "total")
    ? { total: BigInt(rows.filter(listRequestMatcher(input)).length) }
    : {};
