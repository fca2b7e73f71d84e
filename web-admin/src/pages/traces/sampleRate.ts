import { formatPercent } from "../../format/quantity";
import { formatSampleWeight } from "../explain/describeDecision";
import type { SearchHit } from "./explore/rows";

/** Formats the sample rate of a search result. Returns undefined if the result has no sampling probability. */
export function formatSampleRate({ spanSet }: Pick<SearchHit, "spanSet">): string | undefined {
  const attribute = spanSet?.attributes?.find(({ key }) => key === "sampling.probability");
  if (!attribute) return undefined;
  const probability = Number(attribute.value?.doubleValue ?? 0);
  if (probability === 0) return "restored";
  return probability > 0.5 ? `${formatPercent(probability)} kept` : `1 in ${formatSampleWeight(probability)}`;
}
