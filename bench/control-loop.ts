/**
 * Time of the leader's control loop in a large cluster: whole iterations of src/manager/planning/planners.ts and
 * the application of their plans, without log and network.
 *
 * `npm run bench -- control-loop [--runs 3] [--nodes 1000] [--services 100] [--replicas 100] [--scale 1000]
 * [--detail]`. Needs only Node. Every run builds a new cluster; `--detail` adds each planner's share.
 */
import { parseArgs } from 'node:util';
import { projectRoot } from '../tools/imports/check.ts';
import { type ClusterSize, live, type Settling } from './lib/cluster-life.ts';
import { loadPlanningCode } from './lib/planning-code.ts';
import { msText, print, printHeading, printTable, spreadOf } from './lib/results.ts';

interface Options extends ClusterSize {
  readonly runs: number;
  readonly detail: boolean;
}

function printLives(lives: readonly Map<string, Settling>[], detail: boolean): void {
  const rows: string[][] = [['', 'planning', 'applying', 'longest turn', 'turns', 'actions']];
  const shares: string[][] = [['', 'by planner, ms']];
  for (const [name, last] of lives.at(-1) ?? []) {
    const all = lives.flatMap((life) => life.get(name) ?? []);
    const text = (key: 'planMs' | 'applyMs' | 'longestTurnMs'): string =>
      msText(spreadOf(all.map((settling) => settling[key])));
    const counts = [String(last.turns), String(last.actions)];
    rows.push([name, text('planMs'), text('applyMs'), text('longestTurnMs'), ...counts]);
    const parts = [...last.byPlanner].map(([planner, ms]) => `${planner} ${ms.toFixed(1)}`);
    shares.push([name, parts.join(', ')]);
  }
  printTable(rows);
  print();
  if (detail) printTable(shares);
}

async function main(options: Options): Promise<void> {
  const code = await loadPlanningCode(projectRoot);
  const { nodes, services, replicas } = options;
  const total = (services * replicas).toLocaleString('en');
  printHeading(
    `control loop: ${nodes.toLocaleString('en')} nodes, ${total} tasks, all planners; medians (least..most)`,
  );
  for (const overlay of [false, true]) {
    print(overlay ? 'on an overlay network' : 'without a network');
    const lives = Array.from({ length: options.runs }, () => live(code, options, overlay));
    printLives(lives, options.detail);
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    nodes: { type: 'string', default: '1000' },
    services: { type: 'string', default: '100' },
    replicas: { type: 'string', default: '100' },
    scale: { type: 'string', default: '1000' },
    detail: { type: 'boolean', default: false },
  },
});
await main({
  runs: Number(values.runs),
  nodes: Number(values.nodes),
  services: Number(values.services),
  replicas: Number(values.replicas),
  scale: Number(values.scale),
  detail: values.detail,
});
