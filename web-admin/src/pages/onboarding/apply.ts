import { Code, ConnectError, createClient, type Transport } from "@connectrpc/connect";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { BillingService, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { newCommandId } from "../../api/command";
import { scopeOf } from "../../api/scope";
import { readPages } from "../../api/useAllPages";
import { lastMonths } from "../../format/period";
import { toPolicySpec } from "../access/choosePolicy";
import {
  type ExistingSetup,
  findObstacle,
  type OnboardingChange,
  type PlannedToken,
  planOnboarding,
  type TeamRequest,
} from "./plan";

type NewToken = { name: string; secret: string };

/** A team's new token, and that of its lead if one was requested. */
export type TeamToken = NewToken & { tenant: string; mayRead: boolean; lead: NewToken | undefined };

/** Token requests whose secret was not shown yet, by policy. Repeating one returns the same token with a new secret. */
export type PendingTokens = Map<string, { name: string; commandId: string }>;

function ignoreNotFound(error: unknown): undefined {
  if (ConnectError.from(error).code !== Code.NotFound) throw error;
}

/** Reads what already exists for a team. If its tenant is new, fails unless the server would create it. */
export async function readExistingSetup(
  transport: Transport,
  { tenant, displayName, labels }: Pick<TeamRequest, "tenant" | "displayName" | "labels">,
): Promise<ExistingSetup> {
  const tenants = createClient(TenantService, transport);
  const [found, policyPages, tokenPages] = await Promise.all([
    tenants.getTenant({ tenant }).catch(ignoreNotFound),
    readPages(transport, AccessPolicyService.method.listAccessPolicies, {}),
    readPages(transport, TokenService.method.listTokens, {}),
  ]);
  const access = {
    policies: policyPages.flatMap((page) => page.accessPolicies),
    tokens: tokenPages.flatMap((page) => page.tokens),
  };
  if (!found) {
    await tenants.createTenant({ change: { dryRun: true }, tenant, displayName, labels });
    return { ...access, tenant: undefined, card: undefined, limits: {} };
  }

  const [ledger, layer] = await Promise.all([
    createClient(LedgerService, transport).getAccount({ tenant }).catch(ignoreNotFound),
    createClient(OverridesService, transport).getOverrides({ scope: scopeOf(tenant) }),
  ]);
  const card = ledger?.account?.terms.at(-1)?.terms?.card;
  return { ...access, tenant: found.tenant, card, limits: layer.overrides?.fields ?? {} };
}

/** Creates what the team still lacks, and a token. After a failure, call it again with the same `pending`. */
export async function onboardTeam(transport: Transport, team: TeamRequest, pending: PendingTokens): Promise<TeamToken> {
  const existing = await readExistingSetup(transport, team);
  const obstacle = findObstacle(existing);
  if (obstacle) throw new Error(obstacle);

  const { steps, token, leadToken } = planOnboarding(team, existing);
  for (const { change } of steps) if (change) await applyChange(transport, team, change);

  const sender = await createToken(transport, token, pending);
  const lead = leadToken && (await createToken(transport, leadToken, pending));
  pending.clear();
  return { ...sender, tenant: team.tenant, mayRead: team.mayRead, lead };
}

async function createToken(transport: Transport, token: PlannedToken, pending: PendingTokens): Promise<NewToken> {
  const { policy } = token;
  const { name, commandId } = pending.get(policy) ?? { name: token.name, commandId: newCommandId() };
  pending.set(policy, { name, commandId });
  const { secret } = await createClient(TokenService, transport)
    .createToken({ change: { commandId }, name, policy })
    .catch((error: unknown) => {
      // Another user has taken the name since the plan, so the next attempt needs another one.
      if (ConnectError.from(error).code === Code.AlreadyExists) pending.delete(policy);
      throw error;
    });
  if (secret) return { name, secret };

  pending.delete(policy);
  throw new Error(`The secret of token ${name} was lost. Revoke it. A retry creates another token.`);
}

function applyChange(transport: Transport, { tenant, displayName, labels }: TeamRequest, change: OnboardingChange) {
  switch (change.kind) {
    case "tenant":
      return createClient(TenantService, transport).createTenant({ tenant, displayName, labels });
    case "terms": {
      const [from = ""] = lastMonths(1);
      return createClient(BillingService, transport).setTerms({ tenant, from, terms: { card: change.card } });
    }
    case "budget":
      return createClient(OverridesService, transport).changeOverrides({
        scope: scopeOf(tenant),
        set: { [change.limit]: change.value },
      });
    case "policy":
      return createClient(AccessPolicyService, transport).createAccessPolicy({
        name: change.policy.name,
        spec: toPolicySpec(change.policy),
      });
  }
}
