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
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { ResourceService, RowSchema } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { fits, type Row, strictly } from "./past.fits";
import { overridesOf } from "./past.overrides";

/** What is the same at any revision, or is about the log itself. */
const always = new Set("ListOverrideFields ListPolicyTypes ListScopes WhoAmI ListSignIns Diff At".split(" "));

// Every kind of thing that the log keeps, by the type in which calls answer with it.
const kept = new Map(RowSchema.fields.map((field) => [field.message?.typeName, field]));
const resources: Record<string, Resource> = { ...Resource, COMMITMENT: Resource.CREDIT };

/**
 * The admin API as it would have answered at a revision. Calls that get or list things are answered from what stood in the log
 * then, whatever their kind: the type of the answer says which. All others are refused, and `onUnkept` hears of it.
 * `only` is a tenant, for who may see no more than that.
 */
export function past(present: Transport, revision: bigint, { only = "", onUnkept = () => {} } = {}): Transport {
  const known = new Map<Resource, Promise<Thing[]>>();
  const things = (resource: Resource) => {
    // Limits are of no use without those that all inherit.
    const tenant = resource === Resource.OVERRIDES ? "" : only;
    const found = known.get(resource) ?? read(present, revision, resource, tenant);
    known.set(resource, found);
    found.catch(() => known.delete(resource));
    return found;
  };

  const unkept = () => {
    onUnkept();
    const text = `this data is not available for revision ${revision}; only its current state is stored`;
    return new ConnectError(text, Code.Unimplemented);
  };

  async function answer(method: DescMethod, input: Row): Promise<object> {
    if (method === ResourceService.method.listHistory)
      return createClient(ResourceService, present).listHistory({ ...input, maxRevision: revision } as never);
    if (method === PolicyService.method.lintPolicySet) {
      const sets = await things(Resource.POLICY_SET);
      const set = sets.find(({ subject }) => subject?.tenant === input.tenant)?.row?.row.value as Row | undefined;
      const policies = ((set?.policies ?? []) as Row[]).map(({ spec }) => spec as Message);
      if (policies.length === 0) return {};
      return createClient(PolicyService, present).lintPolicySet({ tenant: String(input.tenant), policies } as never);
    }
    if (method === OverridesService.method.getOverrides) {
      const { fields } = await createClient(OverridesService, present).listOverrideFields({});
      return overridesOf(input as never, await things(Resource.OVERRIDES), fields);
    }
    const field = method.output.fields.find(({ message }) => kept.has(message?.typeName));
    const kind = kept.get(field?.message?.typeName);
    const reads = /^(Get|List)/.exec(method.name)?.[0];
    if (!field || !kind || !reads) throw unkept();
    const rows = (await things(resources[kind.name.toUpperCase()] ?? Resource.UNSPECIFIED)).flatMap(({ row }) =>
      row?.row.case === kind.localName ? [row.row.value as unknown as Row] : [],
    );
    return reads === "Get"
      ? one(field, rows, input, revision)
      : { [field.localName]: rows.filter(fits(input)), ...total(method, rows, input) };
  }

  return {
    async unary(method, signal, timeout, header, input, context) {
      if (always.has(method.name)) return present.unary(method, signal, timeout, header, input, context);
      const asked = create(method.input, input) as unknown as Row;
      const message = create(method.output, (await answer(method, asked)) as MessageInitShape<typeof method.output>);
      return { stream: false, service: method.parent, method, header: new Headers(), trailer: new Headers(), message };
    },
    async stream(method, signal, timeout, header, input, context) {
      if (always.has(method.name)) return present.stream(method, signal, timeout, header, input, context);
      if ((method as DescMethod) !== ResourceService.method.watch) throw unkept();
      // Who begins to watch hears first what there is; here nothing follows.
      const all = async function* () {
        for await (const asked of input) {
          const wanted = (asked as { resources?: Resource[] }).resources ?? [];
          const found = (await Promise.all(wanted.map(things))).flat();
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

async function read(present: Transport, revision: bigint, resource: Resource, tenant: string): Promise<Thing[]> {
  const all: Thing[] = [];
  for await (const { things } of createClient(LogService, present).at({ revision, resources: [resource], tenant }))
    all.push(...things);
  return all;
}

function one(field: DescField, rows: Row[], input: Row, revision: bigint): object {
  const found = rows.find(strictly(input));
  if (found) return { [field.localName]: found };
  // A set that nobody touched is an empty one.
  if (field.message?.typeName === "takt.admin.v1.PolicySet") return { [field.localName]: { tenant: input.tenant } };
  throw new ConnectError(`this resource did not exist at revision ${revision}`, Code.NotFound);
}

const total = ({ output }: { output: DescMessage }, rows: Row[], input: Row) =>
  output.fields.some(({ name }) => name === "total") ? { total: BigInt(rows.filter(fits(input)).length) } : {};
