import { freePort } from "./ports";
import { test as base } from "./programs";
import type { Takt } from "./server";

/** The processes by their node names. `a` founds the cluster, so it is the first leader. */
export type Cluster = Record<"a" | "b" | "c", Takt>;

/** `sections` is YAML with more sections, and `control` is YAML with more fields of that section. */
type Settings = { sections?: string; control?: string };

/** `startCluster` starts three processes in three zones, which share a directory as their bucket. */
export const test = base.extend<{ startCluster: (settings?: Settings) => Promise<Cluster> }>({
  startCluster: ({ start, expected }, use, info) =>
    use(async ({ sections = "", control = "" } = {}) => {
      const startNode = async (node: string) =>
        start(`cluster: { enabled: true }
storage: { backend: local, local: { path: "${info.outputPath("bucket")}" } }
${sections}
control:
  node: ${node}
  zone: zone-${node}
  listen_address: "127.0.0.1:${await freePort()}"
  auth: { anonymous: admin }
  ${control}`);

      const a = await startNode("a");
      const [b, c] = await Promise.all([startNode("b"), startNode("c")]);
      // A test goes from one process's console to another's.
      expected.push(...[a, b, c].map((takt) => `asked: ${takt.console}`));
      return { a, b, c };
    }),
});

/** Waits until every process has done this kind of work. */
export const settleAll = (cluster: Cluster, work?: Parameters<Takt["settle"]>[0]) =>
  Promise.all(Object.values(cluster).map((takt) => takt.settle(work)));
