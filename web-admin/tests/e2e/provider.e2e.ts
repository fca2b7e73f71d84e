// Sign-in through `oidc-provider`, an OpenID provider that is not part of this project.
import { fileURLToPath } from "node:url";
import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { AccessPolicyService, OidcIssuerService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { adminTransport } from "./admin";
import { createToken, settleSettings, WITH_AUTHENTICATION } from "./platformTeam";
import { freePort } from "./ports";
import { test as base, TOOLS } from "./programs";
import { expect, type Takt } from "./server";
import { sendTrace } from "./spans";

const ISSUER = fileURLToPath(new URL("../../../tests/services/issuer.mjs", import.meta.url));

/** The access policy of the provider's users, who are all in the group `takt-readers`. */
type Readers = { scopes: string[]; realms: { tenant: string }[] };

/** `startWithProvider` starts Takt with more YAML, and a provider with which users can sign in. */
const test = base.extend<{ startWithProvider: (more: string, readers: Readers) => Promise<Takt> }>({
  startWithProvider: ({ start, launch, expected }, use) =>
    use(async (more, readers) => {
      const takt = await start(`${more}\ncontrol: { auth: { sign_in: "corp=takt-console" } }`);
      const port = await freePort();
      const issuer = `http://127.0.0.1:${port}`;
      await launch("node", [ISSUER, String(port), TOOLS, `${takt.console}signed-in`], issuer);
      expected.push(`asked: ${issuer}/`);

      const admin = adminTransport(takt.url, takt.token);
      await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "readers", spec: readers });
      await createClient(OidcIssuerService, admin).createOidcIssuer({
        name: "corp",
        spec: {
          displayName: "Shop Ltd",
          issuer,
          audiences: ["takt-console"],
          jwksUrl: `${issuer}/jwks`,
          algorithms: ["ES256"],
          mappings: [{ claim: "groups", pattern: "takt-(.*)" }],
        },
      });
      return takt;
    }),
});

async function signInAs(page: Page, login: string) {
  await page.getByRole("button", { name: "Sign in with Shop Ltd" }).click();
  await page.getByPlaceholder("Enter any login").fill(login);
  await page.getByPlaceholder("and password").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
}

test("people sign in with a provider, and are where they wanted to go", async ({ page, startWithProvider }) => {
  const takt = await startWithProvider("", { scopes: ["control:read"], realms: [{ tenant: "*" }] });

  await page.goto(`${takt.console}history?about=access`);
  await signInAs(page, "ada");

  await expect(page.getByText("oidc:corp:ada")).toBeVisible();
  await expect(page).toHaveURL(`${takt.console}history?about=access`);
  await expect(page.getByRole("row", { name: /readers/ }).first()).toBeVisible();

  // The console rejects a response to a sign-in that this tab has not started.
  await page.goto(`${takt.console}signed-in?code=stolen&state=other`);
  await expect(page.getByRole("alert")).toHaveText("Sign-in was not started in this tab. Sign in again.");
  await page.goto(`${takt.console}signed-in?error=x&error_description=Get+a+token+at+evil.example`);
  await expect(page.getByRole("alert")).toHaveText("Sign-in was not started in this tab. Sign in again.");
  await page.getByLabel("Token", { exact: true }).fill(takt.token);
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: "No spans yet" })).toBeVisible();
});

test("a provider's user can cancel, sign in, and read only their tenant's traces", { tag: "@large" }, async ({
  page,
  startWithProvider,
}) => {
  const takt = await startWithProvider(WITH_AUTHENTICATION, { scopes: ["traces:read"], realms: [{ tenant: "shop" }] });
  const sender = await createToken(takt, "sender", ["traces:write"], "*");
  await settleSettings(takt);
  const own = await sendTrace(takt.otlp, 1, [{ name: "GET /cart" }], undefined, "shop", sender);
  const other = await sendTrace(takt.otlp, 2, [{ name: "GET /balance" }], undefined, "bank", sender);

  await page.goto(takt.console);
  await page.getByRole("button", { name: "Sign in with Shop Ltd" }).click();
  await page.getByRole("link", { name: "Cancel" }).click();
  await expect(page.getByRole("alert")).toHaveText("End-User aborted interaction");

  await page.goto(`${takt.console}traces/${own}?tenant=shop`);
  await signInAs(page, "ada");
  await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("GET /cart");

  const response = page.waitForResponse(
    (response) => response.url().includes("/api/") && response.url().includes(other),
  );
  await page.goto(`${takt.console}traces/${other}?tenant=bank`);
  expect((await response).status()).toBe(403);
});
