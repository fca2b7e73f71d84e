import { useMemo, useRef } from "react";
import { type Node, NodeService, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { useAllPages } from "../../api/useAllPages";
import { choiceLabel, describeFilters } from "../../format/filters";
import { pluralize } from "../../format/quantity";
import { formatDate } from "../../format/time";
import { nodes as route } from "../../routes";
import { SearchField, SegmentedControl } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { type Column, VirtualTable } from "../../ui/Table";
import { nodeStateBadges } from "./labels";

const choices = [
  ["all", "All"],
  ["lost", "Lost"],
  ["draining", "Draining"],
] as const;
const stateByFilter = { all: undefined, lost: NodeState.LOST, draining: NodeState.DRAINING };

/** Lists the nodes of the cluster, with lost ones first. */
export function NodesPage() {
  const { q = "", state = "all" } = route.useSearch();
  const navigate = route.useNavigate();
  const scroller = useRef<HTMLDivElement>(null);
  const { pages, error } = useAllPages(NodeService.method.listNodes, {});
  const all = useMemo(() => pages?.flatMap((one) => one.nodes).sort(compareBySeverity) ?? [], [pages]);
  const rows = all.filter(
    (node) => searchableText(node).includes(q) && (stateByFilter[state] ?? node.state) === node.state,
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Nodes</h1>
      </header>
      <div className={page.bar}>
        <SearchField
          label="Name, role, zone or version"
          width={240}
          value={q}
          onChange={({ target: { value } }) =>
            navigate({ search: (was) => ({ ...was, q: value || undefined }), replace: true })
          }
        />
        <SegmentedControl
          label="State"
          of={choices}
          value={state}
          onChoose={(next) => navigate({ search: (was) => ({ ...was, state: next === "all" ? undefined : next }) })}
        />
        <span className={page.faint} role="status">
          {pages && pluralize(rows.length, "node")}
        </span>
      </div>
      <div ref={scroller} className={page.body}>
        {error ? <ErrorMessage error={error} /> : !pages && <Loading />}
        {pages && (
          <VirtualTable
            label="Nodes"
            columns={columns}
            rows={rows}
            id={({ node }) => node}
            to={rowLink}
            scroller={scroller}
            empty={
              all.length ? (
                <>
                  <b>No nodes match.</b>{" "}
                  {describeFilters({ text: q, state: state !== "all" && choiceLabel(choices, state) })} Clear the filter
                  to see all nodes.
                </>
              ) : (
                <>
                  <b>No nodes yet.</b> A process joins automatically when <code>control.node</code> is set in its
                  configuration.
                </>
              )
            }
          />
        )}
      </div>
    </div>
  );
}

const order = [NodeState.LOST, NodeState.DRAINING, NodeState.JOINED, NodeState.LEFT, NodeState.UNSPECIFIED];
const compareBySeverity = (a: Node, b: Node) =>
  order.indexOf(a.state) - order.indexOf(b.state) || a.node.localeCompare(b.node, "en", { numeric: true });
const searchableText = ({ node, roles, zone, build }: Node) => [node, zone, build, ...roles].join(" ");
const rowLink = ({ node }: Node) => ({ to: "/nodes/$node" as const, params: { node } });

const columns: readonly Column<Node>[] = [
  { name: "Node", width: "minmax(140px, 2fr)", cell: ({ node }) => <span style={{ fontWeight: 500 }}>{node}</span> },
  { name: "State", width: "96px", cell: ({ state }) => nodeStateBadges[state] },
  { name: "Roles", width: "minmax(120px, 2fr)", cell: ({ roles }) => roles.map(roleName).join(", ") },
  { name: "Zone", width: "minmax(64px, 1fr)", cell: ({ zone }) => zone },
  { name: "Version", width: "64px", cell: ({ build }) => build },
  {
    name: "Since",
    width: "88px",
    number: true,
    cell: ({ since }) => <span className={page.faint}>{formatDate(since)}</span>,
  },
];

export const roleName = (role: string) => role.replaceAll("_", " ");
