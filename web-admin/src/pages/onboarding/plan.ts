import type { AccessPolicy, Token } from "takt-admin/gen/takt/admin/v1/access_pb";
import { type Tenant, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { BUDGET_AMOUNT } from "../../format/limit";
import { BYTES, money, per } from "../../format/units";
import { choosePolicy, firstUsableName, type ProposedPolicy } from "../access/choosePolicy";

type RateCardChoice = { card: string; currency: string };

/** The settings for a new team. */
export type TeamRequest = {
  tenant: string;
  displayName: string;
  labels: Record<string, string>;
  rateCard: RateCardChoice | undefined;
  /** The monthly budget, in the unit that `budgetLimit` returns. */
  budget: bigint | undefined;
  mayRead: boolean;
  /** Whether to create a policy and a token for the team's lead too. */
  hasLead: boolean;
};

/** The resources that already exist for a team, such as those of an attempt that failed halfway. */
export type ExistingSetup = {
  tenant: Tenant | undefined;
  /** The rate card of the tenant's latest billing terms. */
  card: string | undefined;
  limits: Record<string, string>;
  policies: readonly AccessPolicy[];
  tokens: readonly Token[];
};

export type OnboardingChange =
  | { kind: "tenant" }
  | { kind: "terms"; card: string }
  | { kind: "budget"; limit: string; value: string }
  | { kind: "policy"; policy: ProposedPolicy };

/** A line of the plan. It has no change if the resource already exists. */
export type OnboardingStep = { text: string; change?: OnboardingChange };

export type PlannedToken = { name: string; policy: string };

export type OnboardingPlan = { steps: OnboardingStep[]; token: PlannedToken; leadToken: PlannedToken | undefined };

/** Returns the limit that holds a team's budget: money if the team has a rate card, and bytes otherwise. */
export const budgetLimit = (rateCard: RateCardChoice | undefined) =>
  rateCard
    ? { limit: BUDGET_AMOUNT, unit: per(money(rateCard.currency), "month") }
    : { limit: "budget.received_bytes", unit: per(BYTES, "month") };

/** Returns why a tenant cannot be onboarded, or undefined if it can. */
export function findObstacle({ tenant }: ExistingSetup): string | undefined {
  // The server creates no such tenant, but an earlier release may have.
  if (tenant?.tenant === "*") return "In an access policy, `*` means all tenants. Choose another ID.";
  if (!tenant || tenant.state === TenantState.ACTIVE) return undefined;
  if (tenant.state === TenantState.SUSPENDED) return `Tenant ${tenant.tenant} is suspended. Resume it first.`;
  return `Tenant ${tenant.tenant} was deleted, and its ID cannot be reused.`;
}

// Names of policies and tokens have at most 64 characters, including their suffixes.
const MAX_PREFIX_LENGTH = 40;

/** Plans only what is missing. A retry therefore repeats nothing, and no existing setting is overwritten. */
export function planOnboarding(team: TeamRequest, existing: ExistingSetup): OnboardingPlan {
  const { tenant, mayRead } = team;
  const steps: OnboardingStep[] = [
    existing.tenant
      ? { text: `Tenant ${tenant} already exists, and keeps its name and labels.` }
      : { text: `Create tenant ${tenant}.`, change: { kind: "tenant" } },
    ...planBilling(team, existing),
  ];

  const words = tenant.toLowerCase().match(/[a-z0-9_]+/g) ?? ["team"];
  const prefix = words.join("-").slice(0, MAX_PREFIX_LENGTH);
  const proposed = {
    name: `${prefix}-${mayRead ? "traces" : "send"}`,
    displayName: "",
    scopes: mayRead ? ["traces:read", "traces:write"] : ["traces:write"],
    tenant,
  };
  const sender = planAccess(proposed, `${mayRead ? "sending and reading" : "sending"} this tenant's spans`, existing);
  steps.push(sender.step);
  if (!team.hasLead) return { steps, token: sender.token, leadToken: undefined };

  const lead = planAccess(
    { name: `${prefix}-lead`, displayName: "", scopes: ["tenant:lead", "traces:read", "traces:write"], tenant },
    "sending and reading this tenant's spans, and managing its tokens, budget and attribute rules",
    existing,
  );
  return { steps: [...steps, lead.step], token: sender.token, leadToken: lead.token };
}

/** Plans a policy, unless an equal one exists, and a new token for it. `allows` describes the policy. */
function planAccess(proposed: ProposedPolicy, allows: string, existing: ExistingSetup) {
  const { name, exists } = choosePolicy(existing.policies, proposed);
  const described = `access policy ${name}, which allows ${allows}.`;
  const step: OnboardingStep = exists
    ? { text: `Use the existing ${described}` }
    : { text: `Create ${described}`, change: { kind: "policy", policy: { ...proposed, name } } };

  const token = firstUsableName(name, (candidate) => existing.tokens.every((one) => one.name !== candidate));
  return { step, token: { name: token, policy: name } };
}

function planBilling({ rateCard, budget }: TeamRequest, existing: ExistingSetup): OnboardingStep[] {
  const steps: OnboardingStep[] = [];
  if (rateCard && existing.card) steps.push({ text: `The tenant keeps its terms, with rate card ${existing.card}.` });
  else if (rateCard)
    steps.push({
      text: `Bill it with rate card ${rateCard.card} from this month, without tax.`,
      change: { kind: "terms", card: rateCard.card },
    });
  if (!budget) return steps;

  const { limit, unit } = budgetLimit(rateCard);
  if (limit in existing.limits) steps.push({ text: "The tenant keeps its budget." });
  else
    steps.push({
      text: `Set a budget of ${unit.format(budget)}.`,
      change: { kind: "budget", limit, value: String(budget) },
    });
  return steps;
}
