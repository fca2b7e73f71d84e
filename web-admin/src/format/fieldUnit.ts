import { type DescField, ScalarType } from "@bufbuild/protobuf";
import {
  BILLIONTHS,
  BYTES,
  COUNT,
  MILLIONTHS,
  MILLISECONDS,
  money,
  NANOSECONDS,
  per,
  SECONDS,
  THOUSANDTHS,
  type Unit,
} from "./units";

// The API has no annotation for units, so they follow from the names of the fields. The first match applies.
const unitsByName: readonly (readonly [RegExp, Unit])[] = [
  [/_ns$/, NANOSECONDS],
  [/_milliseconds$/, MILLISECONDS],
  [/_seconds$/, SECONDS],
  [/_ppm$/, MILLIONTHS],
  [/_thousandths$/, THOUSANDTHS],
  [/[._]share$|\.MovingAverage\.(weight|age_out)$|\.AnomalyRule\.(min_change|false_discovery)$/, BILLIONTHS],
  [/_amount_per_month$/, per(money(), "month")],
  [/bytes_per_second$/, per(BYTES, "second")],
  [/_per_second$/, per(COUNT, "second")],
  [/[._]bytes(_\w+)?$|\.BytesLimitingRule\.burst_capacity$/, BYTES],
];

/** Returns the unit of an integer field of the admin API, or undefined if it is a plain number. */
export function fieldUnit({ parent, name, scalar }: DescField): Unit | undefined {
  if (scalar !== ScalarType.UINT32 && scalar !== ScalarType.UINT64) return undefined;

  const fullName = `${parent.typeName}.${name}`;
  return unitsByName.find(([pattern]) => pattern.test(fullName))?.[1];
}
