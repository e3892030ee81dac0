/** Draws how costs grow with the cluster, as an SVG with one panel for each cost. All axes begin at 0. */
import { numberText } from '../lib/results.ts';

export interface Panel {
  readonly title: string;
  /** Nodes and the cost, which is NaN for a phase that did not finish. */
  readonly points: readonly (readonly [number, number])[];
}

const [WIDTH, HEIGHT] = [300, 220];
const [LEFT, RIGHT, TOP, BOTTOM] = [25, 265, 55, 175];

const label = (x: number, y: number, text: string): string => `<text x="${x}" y="${y}">${text}</text>`;

function draw({ title, points }: Panel, index: number): string[] {
  const known = points.filter(([, cost]) => Number.isFinite(cost));
  const nodesMax = Math.max(...points.map(([nodes]) => nodes));
  const costMax = Math.max(...known.map(([, cost]) => cost));
  const xOf = (nodes: number): number => Math.round(LEFT + (nodes / nodesMax) * (RIGHT - LEFT));
  const yOf = (cost: number): number => Math.round(BOTTOM - (cost / costMax) * (BOTTOM - TOP));
  const line = known.map(([nodes, cost]) => `${xOf(nodes)},${yOf(cost)}`).join(' ');
  return [
    `<g transform="translate(${index * WIDTH})">`,
    label(WIDTH / 2, 22, `<tspan font-weight="bold">${title}</tspan>`),
    `<path d="M${LEFT} ${TOP}V${BOTTOM}H${RIGHT}" fill="none" stroke="#888"/>`,
    `<polyline points="${line}" fill="none" stroke="#1565c0" stroke-width="2"/>`,
    ...known.flatMap(([nodes, cost]) => [
      `<circle cx="${xOf(nodes)}" cy="${yOf(cost)}" r="3" fill="#1565c0"/>`,
      label(xOf(nodes), yOf(cost) - 10, numberText(cost)),
    ]),
    ...points.map(([nodes]) => label(xOf(nodes), BOTTOM + 16, nodes.toLocaleString('en'))),
    label(WIDTH / 2, BOTTOM + 34, 'nodes'),
    '</g>',
  ];
}

export function growthChart(panels: readonly Panel[]): string {
  const size = `width="${panels.length * WIDTH}" height="${HEIGHT}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="12" text-anchor="middle">`,
    `<rect ${size} fill="#fff"/>`,
    ...panels.flatMap(draw),
    '</svg>\n',
  ].join('\n');
}
