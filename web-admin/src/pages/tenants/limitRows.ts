import { create } from "@bufbuild/protobuf";
import {
  type GetOverridesResponse,
  GetOverridesResponseSchema,
  type OverrideField,
  OverrideSource,
} from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { BUDGET_AMOUNT } from "../../format/limit";

/** The layers of overrides, from the lowest priority to the highest. */
export const OVERRIDE_LAYERS = [
  OverrideSource.BUILT_IN,
  OverrideSource.DEFAULTS,
  OverrideSource.TENANT,
  OverrideSource.USER_CONFIGURABLE,
] as const;

const PROCESSORS = "metrics_generator.processors";

// The server's description is for the API, which counts in millionths.
const BUDGET_DOC = "Monthly cost budget before tax, in the currency of the tenant's rate card. 0 means no budget.";

export type LimitRow = { field: OverrideField; values: (string | undefined)[]; from: number };

/**
 * Returns each limit's value in every layer, and the layer that applies. `set` has the layers above the built-in one,
 * lowest first. Unless they are set, it omits unimplemented limits, and those of a disabled metrics generator.
 */
export function buildLimitRows(fields: OverrideField[], set: GetOverridesResponse[]): LimitRow[] {
  const effective = new Map(set.at(-1)?.effective.map((one) => [one.name, one.source]));
  const generates = set.at(-1)?.effective.some(({ name, value }) => name === PROCESSORS && value !== "");
  const matters = ({ name, actedOn }: OverrideField) =>
    actedOn && (generates || name === PROCESSORS || !name.startsWith("metrics_generator."));
  return fields
    .map((field) => {
      const values = [field.builtIn || undefined, ...set.map((layer) => layer.overrides?.fields[field.name])];
      const source = effective.get(field.name) ?? OverrideSource.BUILT_IN;
      const described = field.name === BUDGET_AMOUNT ? { ...field, doc: BUDGET_DOC } : field;
      return { field: described, values, from: OVERRIDE_LAYERS.indexOf(source as (typeof OVERRIDE_LAYERS)[number]) };
    })
    .filter(({ field, values }) => matters(field) || values.slice(1).some((value) => value !== undefined));
}

/** Reconstructs the defaults layer from a tenant's effective values. It has only those that the tenant inherits. */
export function inheritedDefaults({ effective }: GetOverridesResponse): GetOverridesResponse {
  const inherited = effective.filter(({ source }) => source === OverrideSource.DEFAULTS);
  const fields = Object.fromEntries(inherited.map(({ name, value }) => [name, value]));
  return create(GetOverridesResponseSchema, { overrides: { fields } });
}
