import { part } from "../../format/quantity";
import { standsFor } from "../explain/fate";
import type { Hit } from "./explore/rows";

/** Formats the sample rate of a search result. Returns undefined if the result has no sampling probability. */
export function chance({ spanSet }: Pick<Hit, "spanSet">): string | undefined {
  const said = spanSet?.attributes?.find(({ key }) => key === "sampling.probability");
  if (!said) return undefined;
  const share = said.value.doubleValue ?? 0;
  if (share === 0) return "restored";
  return share > 0.5 ? `${part(share)} kept` : `1 in ${standsFor(share)}`;
}
