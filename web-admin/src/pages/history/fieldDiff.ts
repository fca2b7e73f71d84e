import { type DescEnum, type DescMessage, type Message, ScalarType } from "@bufbuild/protobuf";
import { type ReflectMessage, reflect } from "@bufbuild/protobuf/reflect";
import { fieldUnit } from "../../format/fieldUnit";
import { formatPlainAmount } from "../../format/money";
import { formatCount } from "../../format/quantity";
import { formatDateTime } from "../../format/time";
import { usageUnit } from "../../format/units";

export type FieldDiff = { name: string; before: string | undefined; after: string | undefined };

/** Returns the fields that differ between two versions of a resource, sorted by name. */
export function diffFields(
  schema: DescMessage | undefined,
  before: Message | undefined,
  after: Message | undefined,
): FieldDiff[] {
  const was = flattenMessage(schema, before);
  const is = flattenMessage(schema, after);
  return [...new Set([...was.keys(), ...is.keys()])]
    .filter((name) => was.get(name) !== is.get(name))
    .sort()
    .map((name) => ({ name, before: was.get(name), after: is.get(name) }));
}

/** Flattens a message into formatted values by field name. Nested fields have their parent's name as a prefix. */
function flattenMessage(schema: DescMessage | undefined, message: Message | undefined): Map<string, string> {
  const found = new Map<string, string>();
  if (schema && message) collectFields(reflect(schema, message), "", found);
  // These differ after every change, so they are noise.
  for (const name of ["version", "hash"]) found.delete(name);
  return found;
}

/** The usage dimension of a message's quantities, and the currency of its amounts. Nested messages inherit them. */
type Units = { dimension?: string | undefined; currency?: string | undefined };

function collectFields(message: ReflectMessage, before: string, found: Map<string, string>, outer: Units = {}) {
  const own = message.message as Units & { grant?: Units };
  const dimension = own.dimension ?? outer.dimension;
  const currency = own.currency ?? own.grant?.currency ?? outer.currency;
  for (const field of message.sortedFields) {
    if (!message.isSet(field)) continue;
    const name = `${before}${fieldLabel(field)}`;
    // The fields of `spec` are shown as the resource's own, without a prefix.
    const inner = field.name === "spec" ? "" : `${name}, `;
    const unit = dimension && field.scalar === ScalarType.UINT64 ? usageUnit(dimension) : fieldUnit(field);
    const add = (at: string, value: unknown) => {
      if (field.message && isMessage(value)) collectFields(value, at === name ? inner : `${at}, `, found, { currency });
      else if (unit && (typeof value === "bigint" || Number.isInteger(value)))
        found.set(at, unit.format(BigInt(String(value))));
      else found.set(at, formatFieldValue(value, field.scalar, field.enum, currency));
    };
    const value: unknown = message.get(field);
    if (field.fieldKind === "list") {
      const all = [...(value as Iterable<unknown>)];
      if (!field.message) found.set(name, all.map((one) => formatFieldValue(one, field.scalar, field.enum)).join(", "));
      for (const [at, one] of all.entries())
        if (isMessage(one)) collectListItem(one, name, at, found, { dimension, currency });
    } else if (field.fieldKind === "map") {
      for (const [key, one] of value as Iterable<[unknown, unknown]>) add(`${name} ${String(key)}`, one);
    } else add(name, value);
  }
}

/** Flattens a list item. Names it after its string and enum fields, or after its position if it has none. */
function collectListItem(message: ReflectMessage, list: string, at: number, found: Map<string, string>, units: Units) {
  const names = message.sortedFields.filter(
    (field) => message.isSet(field) && (field.fieldKind === "enum" || field.scalar === ScalarType.STRING),
  );
  const label = names.map((field) => formatFieldValue(message.get(field), field.scalar, field.enum)).join(" ");
  const inner = new Map<string, string>();
  collectFields(message, "", inner, units);
  for (const field of names) inner.delete(fieldLabel(field));
  const name = `${list} ${label || at + 1}`;
  if (inner.size === 0) found.set(name, "yes");
  for (const [key, value] of inner) found.set(`${name}, ${key}`, value);
}

const fieldLabel = ({ name }: { name: string }) => name.replaceAll("_", " ");

const isMessage = (value: unknown): value is ReflectMessage =>
  typeof value === "object" && value !== null && "sortedFields" in value;

/** Formats a field's value. By the API's convention, `fixed64` is a timestamp and `int64` is money in micro-units. */
function formatFieldValue(
  value: unknown,
  scalar: ScalarType | undefined,
  of: DescEnum | undefined,
  currency = "",
): string {
  if (of) {
    const name = of.value[Number(value)]?.localName ?? String(value);
    return name.toLowerCase().replaceAll("_", " ");
  }
  if (typeof value === "bigint") {
    if (scalar === ScalarType.FIXED64) return formatDateTime(value);
    return scalar === ScalarType.INT64 ? formatPlainAmount(value, currency) : formatCount(value);
  }
  if (value instanceof Uint8Array) return Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return typeof value === "boolean" ? (value ? "yes" : "no") : String(value);
}
