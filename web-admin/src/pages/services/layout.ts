// Lays out a call graph in columns, with callers to the left of their callees (a layered layout, after Sugiyama).

export type GraphLink = { from: string; to: string };
export type Point = { x: number; y: number };
export type Size = { width: number; height: number };
export type Layout = Size & {
  /** The top left corner and the size of each node. */
  nodes: Map<string, Point & Size>;
  /** For each link, its points from left to right. It curves between points 0 and 1, runs straight to point 2, and so on. */
  routes: Point[][];
};

export type LayoutOptions = {
  /** The width that a node needs. The nodes of a column all get the width of the widest. */
  widthOf: (id: string) => number;
  nodeHeight: number;
  /** The space between two nodes of a column. */
  nodeGap: number;
  /** The height that a link needs where it crosses a column. */
  laneHeight: number;
  /** Maximum number of nodes in a column. Further nodes move to the right. */
  maxRows: number;
};

const COLUMN_GAP = 48;
const SWEEPS = 8;

/** A node, or a place where links cross a column. `y` is its centre. */
type LayoutItem = { column: number; height: number; y: number; left: LayoutItem[]; right: LayoutItem[] };

const totalHeight = (items: readonly LayoutItem[]) => items.reduce((sum, { height }) => sum + height, 0);

/** Returns the column of each node: the first one with room right of its callers. Links that close a cycle are ignored. */
function assignColumns(ids: readonly string[], links: readonly GraphLink[], maxRows: number): Map<string, number> {
  const callees = Map.groupBy(links, ({ from }) => from);
  // The length of the longest chain of calls from each node. A node has none yet while its callees are being visited.
  const chains = new Map<string, number>();
  const visited = new Set<string>();
  const visit = (id: string) => {
    if (visited.has(id)) return;
    visited.add(id);
    const below = (callees.get(id) ?? []).map(({ to }) => to);
    below.forEach(visit);
    chains.set(id, 1 + Math.max(0, ...below.map((callee) => chains.get(callee) ?? 0)));
  };
  const called = new Set(links.map(({ to }) => to));
  [...ids.filter((id) => !called.has(id)), ...ids].forEach(visit);

  const columns = new Map<string, number>();
  const earliest = new Map<string, number>();
  const rows: number[] = [];
  // Long chains go first, so callers precede their callees, and the leaves move when a column is full.
  for (const [id] of [...chains].sort(([, a], [, b]) => b - a)) {
    let column = earliest.get(id) ?? 0;
    while ((rows[column] ?? 0) >= maxRows) column++;
    rows[column] = (rows[column] ?? 0) + 1;
    columns.set(id, column);
    for (const { to } of callees.get(id) ?? []) earliest.set(to, Math.max(earliest.get(to) ?? 0, column + 1));
  }
  return columns;
}

/**
 * Sorts the items of a column by `y`, and moves them apart as little as possible (by pooling adjacent violators).
 * They stay within `maxHeight`, which is centred on zero.
 */
function removeOverlaps(items: LayoutItem[], maxHeight: number) {
  items.sort((a, b) => a.y - b.y);
  // Each block is a stack of items without gaps. `sum` adds up the block's ideal top position for each of its items.
  const blocks: { items: LayoutItem[]; height: number; sum: number }[] = [];
  const top = (block: (typeof blocks)[number]) => block.sum / block.items.length;
  for (const item of items) {
    let block = { items: [item], height: item.height, sum: item.y - item.height / 2 };
    for (let above = blocks.at(-1); above && top(above) + above.height > top(block); above = blocks.at(-1)) {
      blocks.pop();
      const sum = above.sum + block.sum - above.height * block.items.length;
      block = { items: [...above.items, ...block.items], height: above.height + block.height, sum };
    }
    blocks.push(block);
  }
  const slack = maxHeight - totalHeight(items);
  let minTop = -maxHeight / 2;
  for (const block of blocks) {
    let y = Math.min(minTop + slack, Math.max(minTop, top(block)));
    minTop += block.height;
    for (const item of block.items) {
      item.y = y + item.height / 2;
      y += item.height;
    }
  }
}

/** Positions nodes without overlap. Links run around the nodes of the columns that they cross. */
export function layOutGraph(ids: readonly string[], links: readonly GraphLink[], options: LayoutOptions): Layout {
  const { widthOf, nodeHeight, nodeGap, laneHeight, maxRows } = options;
  const columnOf = assignColumns(ids, links, maxRows);
  const columns: LayoutItem[][] = [];
  const items = new Map<string, LayoutItem>();
  const itemOf = (key: string, column: number, height: number) => {
    let item = items.get(key);
    if (!item) {
      item = { column, height, y: 0, left: [], right: [] };
      items.set(key, item);
      columns[column] = [...(columns[column] ?? []), item];
    }
    return item;
  };
  const nodeOf = (id: string) => itemOf(`node ${id}`, columnOf.get(id) ?? 0, nodeHeight + nodeGap);
  ids.forEach(nodeOf);
  const chains = links.map(({ from, to }) => {
    const [first, last] = nodeOf(from).column <= nodeOf(to).column ? [from, to] : [to, from];
    const chain = [nodeOf(first)];
    // Links to the same node share a lane, which keeps a database with many callers from filling the map.
    for (let column = nodeOf(first).column + 1; column < nodeOf(last).column; column++)
      chain.push(itemOf(`lane ${column} ${last}`, column, laneHeight));
    chain.push(nodeOf(last));
    chain.reduce((left, right) => {
      left.right.push(right);
      right.left.push(left);
      return right;
    });
    return chain;
  });

  // Without a limit, the columns drift apart vertically, and the map needs a smaller zoom to fit.
  const maxHeight = Math.max(...columns.map(totalHeight));
  for (const column of columns) removeOverlaps(column, maxHeight);
  for (let sweep = 0; sweep <= SWEEPS; sweep++) {
    const side = sweep % 2 === 0 ? "left" : "right";
    for (const column of side === "left" ? columns : columns.toReversed()) {
      for (const item of column)
        if (item[side].length > 0) item.y = item[side].reduce((sum, { y }) => sum + y, 0) / item[side].length;
      removeOverlaps(column, maxHeight);
    }
  }

  const all = [...items.values()];
  const top = Math.min(...all.map(({ y, height }) => y - height / 2));
  const widths = columns.map((_, column) => Math.max(...ids.filter((id) => columnOf.get(id) === column).map(widthOf)));
  const lefts = widths.map((_, column) => widths.slice(0, column).reduce((sum, width) => sum + width + COLUMN_GAP, 0));
  const box = ({ column, y }: LayoutItem) => ({
    x: lefts[column]!,
    y: y - top - nodeHeight / 2,
    width: widths[column]!,
    height: nodeHeight,
  });
  const sides = ({ column, y }: LayoutItem) =>
    [0, widths[column]!].map((offset) => ({ x: lefts[column]! + offset, y: y - top }));
  return {
    width: (lefts.at(-1) ?? 0) + (widths.at(-1) ?? 0),
    height: Math.max(0, ...all.map(({ y, height }) => y + height / 2 - top)),
    nodes: new Map(ids.map((id) => [id, box(nodeOf(id))])),
    routes: chains.map((chain) => chain.flatMap(sides).slice(1, -1)),
  };
}

/** Returns the SVG path of a route. */
export const routeToSvgPath = (route: readonly Point[]) =>
  route
    .map(({ x, y }, at) => {
      const previous = route[at - 1];
      if (!previous) return `M${x} ${y}`;
      const middle = (previous.x + x) / 2;
      return at % 2 === 1 ? `C${middle} ${previous.y} ${middle} ${y} ${x} ${y}` : `H${x}`;
    })
    .join("");

/** Returns `start` and the nodes that call it or that it calls, through at most `depth` calls. */
export function neighbourhood(start: string, links: readonly GraphLink[], depth: number): Set<string> {
  const reach = (own: keyof GraphLink, other: keyof GraphLink) => {
    const found = new Set([start]);
    for (let step = 0, before = 0; step < depth && found.size > before; step++) {
      before = found.size;
      for (const link of links.filter((link) => found.has(link[own]))) found.add(link[other]);
    }
    return [...found];
  };
  return new Set([...reach("from", "to"), ...reach("to", "from")]);
}
