import { readFileSync } from "node:fs";
import { type Client, createClient } from "@connectrpc/connect";
import { BillingService, type Invoice, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { LedgerAccount, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { UsageService } from "takt-admin/gen/takt/control/v1/usage_pb";
import { forEachConcurrently } from "../../src/api/concurrency";
import { adminTransport } from "./admin";
import { type Company, companies } from "./companies";

const CARDS = [
  { card: "standard-eu", currency: "EUR", bytes: 400_000n },
  { card: "standard-us", currency: "USD", bytes: 440_000n },
  { card: "enterprise-eu", currency: "EUR", bytes: 310_000n },
] as const;
const ISSUER = "Platform team\nHarbour Street 1\n20095 Hamburg";
const GB = 1_000_000_000n;
const TB = 1000n * GB;

const services = (endpoint: string, token: string) => {
  const transport = adminTransport(endpoint, token);
  return {
    tenants: createClient(TenantService, transport),
    billing: createClient(BillingService, transport),
    ledger: createClient(LedgerService, transport),
    usage: createClient(UsageService, transport),
  };
};

/** The last three months and this one, as in `2026-11`, with a moment in each. */
function months(now: Date) {
  return [3, 2, 1, 0].map((ago) => {
    const first = Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - ago);
    return { period: new Date(first).toISOString().slice(0, 7), at: BigInt(first) * 1_000_000n, ago };
  });
}

/**
 * Fills an empty server with what a clerk finds at the beginning of a month: tenants with three months of usage, of which
 * the first is paid, the second mostly, and the third is a draft. Answers with the periods, earliest first.
 */
export async function seed(endpoint: string, token: string, count = 300): Promise<string[]> {
  const { tenants, billing, ledger, usage } = services(endpoint, token);
  const all = companies(count);
  const times = months(new Date());
  const periods = times.map(({ period }) => period);
  const [first = "", second = "", third = ""] = periods;
  for (const { card, currency, bytes } of CARDS)
    await billing.updateRateCard({
      card,
      currency,
      from: first,
      list: { ...prices(bytes), issuer: ISSUER, paymentDays: 30 },
    });
  await forEachConcurrently(all, 8, async ({ tenant, name }, n) => {
    await tenants.createTenant({ tenant, displayName: name, labels: { team: `team-${(n % 9) + 1}` } });
    const { currency } = CARDS[n % CARDS.length] ?? CARDS[0];
    const given = { currency, amount: BigInt(50 + (n % 7) * 25) * 1_000_000n, reason: "welcome" };
    if (n % 11 === 4) await billing.grantCredit({ tenant, grant: given });
    if (n % 23 === 5)
      await billing.createCommitment({
        tenant,
        currency,
        amount: 12_000_000_000n,
        reason: "a year ahead",
        from: first,
        through: `${Number(third.slice(0, 4)) + 1}-06`,
      });
  });
  // The usage comes first, because the server drafts invoices as soon as a tenant has terms.
  await forEachConcurrently(all, 8, async ({ tenant, name }, n) => {
    const terms = {
      card: CARDS[n % CARDS.length]?.card ?? "",
      taxPpm: n % 3 === 1 ? 0 : 190_000,
      recipient: `${name}\nMarket Square ${n + 1}\n50667 Cologne`,
      costCentre: `CC-${4100 + n}`,
    };
    const next = new Map<string, bigint>();
    const ranges = times.flatMap(({ at, ago }) =>
      monthlyUsage(n, ago)
        .flatMap(toldApart(n, ago))
        .map(([dimension, quantity, labels]) => {
          const from = next.get(dimension) ?? 0n;
          next.set(dimension, from + 1n);
          return { tenant, dimension, quantity, labels, usedAt: at, from, to: from + 1n };
        }),
    );
    await usage.postUsage({ source: "seed", epoch: 1n, ranges });
    // The server leaves last month open for three days. Closing a closed month changes nothing.
    for (const period of [first, second, third]) await ledger.closePeriod({ tenant, period });
    await billing.setTerms({ tenant, from: first, terms });
  });
  const drafts = new Map<string, Invoice[]>();
  await forEachConcurrently(all, 8, async ({ tenant }) => {
    drafts.set(tenant, await waitForDrafts(billing, tenant, 3));
  });
  for (const period of [first, second]) {
    await forEachConcurrently(all, 8, async ({ tenant }, n) => {
      const invoice = drafts.get(tenant)?.find((one) => one.period === period)?.invoice;
      if (!invoice) return;
      const final = await billing.finaliseInvoice({ tenant, invoice });
      // One over nothing is paid with that.
      if (final.invoice?.total === 0n) return;
      const reference = `transfer ${period}-${String(n + 1).padStart(4, "0")}`;
      if (period === first || n % 8 !== 3) await billing.payInvoice({ tenant, invoice, reference });
    });
  }
  await postCorrections(ledger, all);
  return periods;
}

export const prices = (bytes: bigint) => ({
  prices: {
    ingest: {
      dimension: "received_bytes",
      unit: GB,
      scheme: PriceScheme.GRADUATED,
      tiers: [{ upTo: TB, unitPrice: bytes }, { unitPrice: (bytes * 5n) / 8n }],
    },
    kept: { dimension: "kept_bytes", unit: GB, scheme: PriceScheme.GRADUATED, tiers: [{ unitPrice: bytes * 2n }] },
    queries: {
      dimension: "queried_bytes",
      unit: TB,
      included: 5n * TB,
      scheme: PriceScheme.GRADUATED,
      tiers: [{ unitPrice: 2_500_000n }],
    },
    storage: {
      dimension: "stored_byte_hours",
      unit: TB,
      scheme: PriceScheme.GRADUATED,
      tiers: [{ unitPrice: 140_000n }],
    },
  },
  minimum: 25_000_000n,
});

/** What the tenant used in a month, from 2 GB to 9 TB received; every twentieth had a bad November. */
function monthlyUsage(n: number, ago: number): [string, bigint][] {
  const size = 2 * 1.9 ** (n % 13) + (n % 17);
  const growth = 1 + (3 - ago) * (((n * 7) % 11) - 3) * 0.03;
  const received = size * growth * (ago === 1 && n % 20 === 1 ? 2.4 : 1) * (ago === 0 ? 0.7 : 1);
  const bytes = BigInt(Math.round(received * 1e9));
  return [
    ["received_bytes", bytes],
    ["received_spans", bytes / 480n],
    ["queried_bytes", (bytes * BigInt((n % 6) + 1)) / 2n],
    ["stored_byte_hours", bytes * 90n],
  ];
}

const SERVICES = { checkout: "sales", catalogue: "sales", search: "discovery", payments: "money" };

/** Every third tenant tells apart whose its bytes are. What came on top in a bad November is of its search. */
const toldApart =
  (n: number, ago: number) =>
  ([dimension, quantity]: [string, bigint]): [string, bigint, Record<string, string>][] => {
    if (n % 3 !== 0 || dimension !== "received_bytes") return [[dimension, quantity, {}]];
    const usual = ago === 1 && n % 20 === 1 ? (quantity * 10n) / 24n : quantity;
    return Object.entries(SERVICES).map(([service, team], at) => {
      const share = (usual * BigInt(4 - at)) / 10n;
      return [dimension, service === "search" ? share + quantity - usual : share, { service, team }];
    });
  };

async function waitForDrafts(
  billing: Client<typeof BillingService>,
  tenant: string,
  count: number,
): Promise<Invoice[]> {
  for (const end = Date.now() + 120_000; Date.now() < end;) {
    const { invoices } = await billing.listInvoices({ tenant });
    if (invoices.length >= count) return invoices;
    await new Promise((done) => setTimeout(done, 50));
  }
  throw new Error(`the server has not drafted ${count} invoices for ${tenant}`);
}

async function postCorrections(ledger: Client<typeof LedgerService>, all: Company[]) {
  const tenant = all[1]?.tenant ?? "";
  await ledger.postAdjustment({
    tenant,
    memo: "outage of 14 October, agreed by telephone",
    lines: [
      { account: LedgerAccount.ADJUSTMENTS, currency: "USD", amount: 35_000_000n },
      { account: LedgerAccount.RECEIVABLE, currency: "USD", amount: -35_000_000n },
    ],
  });
}

// From a shell: `npm run seed http://127.0.0.1:3200 path/of/admin.token`.
const [endpoint, file] = process.env.npm_lifecycle_event === "seed" ? process.argv.slice(-2) : [];
if (endpoint && file) console.log(`months: ${(await seed(endpoint, readFileSync(file, "utf8").trim())).join(", ")}`);
