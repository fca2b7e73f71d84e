export const TOKENS_KEY = "takt.tokens";
const LIFETIME_MS = 12 * 3_600_000;

/** `token` is the one that the user signed in with. `expires` is in Unix milliseconds. */
type StoredTokens = { token?: string; traceToken?: string | undefined; expires?: number };

export function parseTokens(text: string | null): StoredTokens {
  try {
    return JSON.parse(text ?? "{}") ?? {};
  } catch {
    return {};
  }
}

/** Returns the tokens that all tabs share, and deletes them if they have expired. */
export function readTokens(): StoredTokens {
  const tokens = parseTokens(localStorage.getItem(TOKENS_KEY));
  if (Date.now() < (tokens.expires ?? 0)) return tokens;
  deleteTokens();
  return {};
}

/** Stores the tokens. Without `expires`, a new lifetime begins. */
export const writeTokens = (tokens: StoredTokens) =>
  localStorage.setItem(TOKENS_KEY, JSON.stringify({ expires: Date.now() + LIFETIME_MS, ...tokens }));

export const deleteTokens = () => localStorage.removeItem(TOKENS_KEY);
