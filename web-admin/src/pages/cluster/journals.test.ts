import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { LeaseSchema, NodeSchema, NodeState } from "../../api/gen/takt/admin/v1/nodes_pb";
import { lanes, takeovers } from "./journals";

const LEASE = "journal/c.example.1700000000000.0";
const said = (...sentences: string[]) =>
  sentences.map((sentence, at) => ({ at: BigInt(at + 1), sentences: [sentence] })).reverse();
const node = (node: string, state: NodeState) => create(NodeSchema, { node, state, roles: ["live_store"] });

test("a takeover that was cut short and the one after it each have their own end", () => {
  const history = said(
    `Node a has the lease ${LEASE}`,
    `Node a loses the lease ${LEASE}`,
    "Node a has the lease compaction",
    `Node b has the lease ${LEASE}`,
  );
  expect(takeovers(history)).toMatchObject([
    { writer: "c.example", by: "b", end: undefined },
    { writer: "c.example", by: "a", end: { at: 2n, isLost: true } },
  ]);
});

test("nobody answers for a lost process until another has its lease, and nobody needs to once that is given back", () => {
  const nodes = [node("a", NodeState.JOINED), node("c.example", NodeState.LOST), node("d", NodeState.LEFT)];
  const who = (...args: Parameters<typeof lanes>) => lanes(...args).map(({ writer, by }) => `${writer} ${by}`);
  expect(who(nodes, [], [])).toEqual(["c.example undefined", "a a"]);
  expect(who(nodes, [create(LeaseSchema, { lease: LEASE, node: "a" })], [])).toEqual(["c.example a", "a a"]);
  const after = (verb: string) => takeovers(said(`Node a has the lease ${LEASE}`, `Node a ${verb} the lease ${LEASE}`));
  expect(who(nodes, [], after("loses"))).toEqual(["c.example undefined", "a a"]);
  expect(who(nodes, [], after("gives back"))).toEqual(["a a"]);
});
