import type { Fate, Says } from "../../api/sampling";
import { part } from "../../format/quantity";

/** What became of a trace, as short as it can be said. */
export function became({ outcome, policy, restored }: Pick<Fate, "outcome" | "policy" | "restored">): string {
  if (restored) return "Dropped, and brought back";
  switch (outcome) {
    case "kept":
      return policy ? `Kept by “${policy.name}”` : "Kept";
    case "dropped":
      return policy ? `Dropped by “${policy.name}”` : "Dropped, as no policy keeps it";
    case "waiting":
      return "Not decided yet";
    case "unknown":
      return "Not here";
  }
}

/** How many traces one stands for whose like are kept in part: itself, and those that were dropped. */
export const standsFor = (share: number) => Number((1 / share).toPrecision(2)).toLocaleString("en-GB");

/** How likely that was, and what follows from it; nothing if nobody knows. */
export function likely({ outcome, share, restored }: Pick<Fate, "outcome" | "share" | "restored">): string | undefined {
  if (share === undefined) return undefined;
  if (share >= 1) return "Every trace like it is kept.";
  if (share <= 0) return "No trace like it is kept.";
  const all = `${part(share)} of the traces like it are kept`;
  return outcome === "kept" && !restored
    ? `${all}, and each stands for ${standsFor(share)} of them.`
    : `${all}; this is one of the others.`;
}

/** What a policy does with traces like one. */
export function does({ effect, share = 1, isShadow }: Omit<Says, "id" | "name">): string {
  if (effect === "pass") return "Has no say";
  if (effect === "adapt") return `${isShadow ? "Would keep" : "Keeps"} them or not, by what else comes`;
  const verb = isShadow ? `Would ${effect}` : effect === "keep" ? "Keeps" : "Drops";
  return `${verb} ${share < 1 ? part(share) : "all"} of them`;
}
