/** Places the graph of a stack: in layers with dagre, and what has no edge in rows below. It is loaded lazily. */
import { Graph, layout } from '@dagrejs/dagre';
import type { GraphEdge, StackGraph } from './graph-model.ts';

const HEIGHT = 50;
const GAP = 12;
/** Dagre takes seconds for a dense graph. */
export const GRAPH_EDGES_MAX = 300;
/** In a narrower view the layers run from the top down. */
const NARROW = 560;

export interface Box {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
}

export interface GraphLayout {
  readonly width: number;
  readonly height: number;
  readonly boxes: ReadonlyMap<string, Box>;
  /** With an SVG path. */
  readonly edges: readonly (GraphEdge & { readonly path: string })[];
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** A curve that passes each point in the direction of the layers. */
function pathThrough(points: readonly Point[], isDown: boolean): string {
  return points
    .map(({ x, y }, index) => {
      const last = points[index - 1];
      if (last === undefined) return `M${x},${y}`;
      const [midX, midY] = [(last.x + x) / 2, (last.y + y) / 2];
      return isDown
        ? `C${last.x},${midY} ${x},${midY} ${x},${y}`
        : `C${midX},${last.y} ${midX},${y} ${x},${y}`;
    })
    .join('');
}

function layered(
  edges: readonly GraphEdge[],
  nodes: readonly string[],
  width: number,
  isDown: boolean,
): GraphLayout {
  const graph = new Graph();
  graph.setGraph({ rankdir: isDown ? 'TB' : 'LR', nodesep: GAP, edgesep: 6, ranksep: isDown ? 36 : 64 });
  // Dagre uses names as keys of objects, where one such as `constructor` would be found without being set.
  const keys = new Map(nodes.map((name, index) => [name, `n${index}`]));
  const keyOf = (name: string): string => keys.get(name) ?? '';
  for (const key of keys.values()) graph.setNode(key, { width, height: HEIGHT });
  for (const { from, to } of edges) graph.setEdge(keyOf(from), keyOf(to), {});
  layout(graph);
  const centerOf = (name: string): Point => graph.node(keyOf(name)) as Point;
  const sideOf = (name: string, sign: number): Point => {
    const { x, y } = centerOf(name);
    return isDown ? { x, y: y + (sign * HEIGHT) / 2 } : { x: x + (sign * width) / 2, y };
  };
  const boxOf = ({ x, y }: Point): Box => ({ x: x - width / 2, y: y - HEIGHT / 2, width, height: HEIGHT });
  const pathOf = ({ from, to }: GraphEdge): string => {
    const { points } = graph.edge(keyOf(from), keyOf(to)) as { readonly points: readonly Point[] };
    // Every second inner point is in a layer that the edge passes. It runs straight along that layer's boxes.
    const passes = points
      .slice(1, -1)
      .filter((_, index) => index % 2 === 1)
      .flatMap(({ x, y }) =>
        [-1, 1].map((sign) =>
          isDown ? { x, y: y + (sign * HEIGHT) / 2 } : { x: x + (sign * width) / 2, y },
        ),
      );
    return pathThrough([sideOf(from, 1), ...passes, sideOf(to, -1)], isDown);
  };
  const size = graph.graph() as { readonly width: number; readonly height: number };
  return {
    width: size.width,
    height: size.height,
    boxes: new Map(nodes.map((name) => [name, boxOf(centerOf(name))])),
    edges: edges.map((edge) => ({ ...edge, path: pathOf(edge) })),
  };
}

/** The result is wider than `room` only if its layers need that. With too many edges it has none. */
export function layOut({ nodes, edges }: StackGraph, room: number): GraphLayout {
  const isDown = room < NARROW;
  const width = isDown ? 168 : 200;
  const drawn = edges.length > GRAPH_EDGES_MAX ? [] : edges;
  const linked = new Set(drawn.flatMap(({ from, to }) => [from, to]));
  const top: GraphLayout =
    linked.size === 0
      ? { width: 0, height: 0, boxes: new Map(), edges: [] }
      : layered(
          drawn,
          nodes.filter((name) => linked.has(name)),
          width,
          isDown,
        );
  const columns = Math.max(1, Math.floor((room + GAP) / (width + GAP)));
  const startY = linked.size === 0 ? 0 : top.height + 2 * GAP;
  const boxes = new Map(top.boxes);
  for (const [index, name] of nodes.filter((one) => !linked.has(one)).entries()) {
    const [column, row] = [index % columns, Math.floor(index / columns)];
    boxes.set(name, { x: column * (width + GAP), y: startY + row * (HEIGHT + GAP), width, height: HEIGHT });
  }
  return {
    width: Math.max(top.width, ...Array.from(boxes.values(), (box) => box.x + width)),
    height: Math.max(top.height, ...Array.from(boxes.values(), (box) => box.y + HEIGHT)),
    boxes,
    edges: top.edges,
  };
}
