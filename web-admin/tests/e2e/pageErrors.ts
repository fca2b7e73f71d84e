import type { BrowserContext } from "@playwright/test";

// The browser notes each call that is refused or not answered; what pages make of those, tests see on them.
const FAILED_API_REQUEST = /^Failed to load resource: .* http:\/\/[^/]+\/(?:api\/|prometheus\/|takt\.admin\.)/;

/** What no page of the console may do, as it happens: throw, log an error, or ask another origin. */
export function collectPageErrors(context: BrowserContext): string[] {
  const found: string[] = [];
  const note = (where: string | undefined, what: string) => {
    if (/^http:\/\/[^/]+\/console\//.test(where ?? "") && !FAILED_API_REQUEST.test(what)) found.push(what);
  };
  context.on("weberror", (thrown) => note(thrown.page()?.url(), `thrown: ${thrown.error().message}`));
  context.on("console", (said) => {
    if (said.type() === "error") note(said.page()?.url(), `${said.text()} ${said.location().url}`);
  });
  context.on("request", (request) => {
    const from = request.frame().url();
    if (from && new URL(from).origin !== new URL(request.url()).origin) note(from, `asked: ${request.url()}`);
  });
  return found;
}
