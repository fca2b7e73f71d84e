import type { Token } from "takt-admin/gen/takt/admin/v1/access_pb";
import { firstUsableName } from "./choosePolicy";

// Names have at most 64 characters, including their suffixes.
const MAX_STEM_LENGTH = 58;

/** Proposes a successor for a token, with the same policy and lifetime. `now` is in Unix nanoseconds. */
export function proposeReplacement(old: Token, all: readonly Token[], now: bigint) {
  const stem = old.name.replace(/(?<=...)-\d$/, "").slice(0, MAX_STEM_LENGTH);
  const isFree = (name: string) => name !== stem && all.every((token) => token.name !== name);
  return {
    name: firstUsableName(stem, isFree),
    displayName: old.displayName,
    policy: old.policy,
    expiresAt: old.expiresAt && now + old.expiresAt - old.createdAt,
  };
}
