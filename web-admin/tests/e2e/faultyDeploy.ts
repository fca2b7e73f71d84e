import { sendTraces, type TestSpan } from "./spans";

const MINUTE_MS = 60_000;
const INTERVAL_MS = 2_000;
const HEALTHY_MINUTES = 45;
const FAULTY_MINUTES = 12;
const [SERVER, CLIENT] = [2, 3];

/** Returns a generator of the same numbers between 0 and 1 for the same seed. */
function seededRandom(seed: number) {
  let state = seed;
  return () => {
    state = (state * 48_271) % 2_147_483_647;
    return state / 2_147_483_647;
  };
}

const exception = (type: string, message: string) => ({ "exception.type": type, "exception.message": message });

/** A checkout that reserves stock and charges a card. `stock` always times out now and then, which fails no checkout. */
function checkout(number: number, isDeployed: boolean, random: () => number): TestSpan[] {
  const of = (service: string, version: string) => ({
    service,
    resource: { "service.version": version, "k8s.pod.name": `${service}-${version}-${Math.floor(2 * random())}` },
  });
  const [front, stock] = [of("checkout", "1.8.0"), of("stock", "2.0.1")];
  const payments = of("payments", isDeployed ? "3.2.0" : "3.1.0");
  const [query, charge] = [4 + 4 * random(), 30 + 20 * random()];
  const failed = isDeployed && random() < 0.3;
  const thrown = failed && { exception: exception("NullPointerException", `card of customer ${number} is null`) };
  const timeout = number % 50 === 0 && { failed: true, exception: exception("TimeoutError", "warehouse is busy") };
  const database = { "db.system": "postgresql", "db.statement": `SELECT * FROM items WHERE id = ${number}` };
  return [
    { ...front, name: "POST /checkout", kind: SERVER, took: charge + 20, failed },
    { ...front, name: "POST", kind: CLIENT, parent: 0, start: 1, took: query + 4 },
    { ...stock, name: "POST /reserve", kind: SERVER, parent: 1, start: 2, took: query + 2, ...timeout },
    { ...stock, name: "SELECT items", kind: CLIENT, parent: 2, start: 3, took: query, attributes: database },
    { ...front, name: "POST", kind: CLIENT, parent: 0, start: 15, took: charge + 2, failed },
    { ...payments, name: "POST /charge", kind: SERVER, parent: 4, start: 16, took: charge, failed, ...thrown },
  ];
}

/**
 * Sends 30 checkouts a minute: first healthy ones, and then, until now, those of `payments` 3.2.0, which throws a new
 * exception for 30 % of them. The traffic continues until `stop` is called, because its end would be an incident too.
 */
export async function sendFaultyDeploy(otlp: string, tenant?: string) {
  const random = seededRandom(70_001);
  const deployedAt = MINUTE_MS * (Math.floor(Date.now() / MINUTE_MS) - FAULTY_MINUTES);
  const began = (number: number) => deployedAt - HEALTHY_MINUTES * MINUTE_MS + number * INTERVAL_MS;
  let next = 0;
  const catchUp = async () => {
    while (began(next) < Date.now() - 1_000) {
      const traces = [];
      for (; traces.length < 200 && began(next) < Date.now() - 1_000; next++) {
        const spans = checkout(next, began(next) >= deployedAt, random);
        traces.push({ id: BigInt(next + 1) * 0x9e3779b97f4a7dn, began: began(next), spans });
      }
      await sendTraces(otlp, traces, tenant);
    }
  };
  await catchUp();
  // A test can stop the server first.
  const timer = setInterval(() => catchUp().catch(() => {}), INTERVAL_MS).unref();
  return { deployedAt: deployedAt / 1000, stop: () => clearInterval(timer) };
}
