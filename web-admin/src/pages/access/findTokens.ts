import type { Token } from "takt-admin/gen/takt/admin/v1/access_pb";

/** Matches a secret anywhere in a text, and captures as much of it as the server stores. */
const SECRET = /(takt_[\w-]{7})[\w-]{42}/;

/** Replaces a text that contains a secret, such as a line of a log, with the first characters of that secret. */
export const shortenSecret = (text: string) => SECRET.exec(text)?.[1] ?? text;

/** Returns the tokens whose name or policy contains `search`, or whose secret can start with it. */
export function findTokens(tokens: readonly Token[], search: string): Token[] {
  const text = search.trim();
  return tokens.filter(({ name, displayName, policy, prefix }) => {
    const hasSecret = prefix !== "" && (prefix.startsWith(text) || text.startsWith(prefix));
    return hasSecret || [name, displayName, policy].some((one) => one.toLowerCase().includes(text.toLowerCase()));
  });
}
