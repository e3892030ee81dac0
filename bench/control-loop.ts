/**
 * Time of the leader's control loop in a large cluster: whole iterations of src/manager/planning/planners.ts and
 * the application of their plans, without log and network.
 *
 * `npm run bench -- control-loop [--runs 3] [--nodes 1000] [--services 100] [--replicas 100] [--scale 1000]
 * [--detail]`. Needs only Node. Every run builds a new cluster; `--detail` adds each planner's share.
 */
import { parseArgs } from 'node:util';
import { seededRandom } from '../test/support/fakes/seeded-random.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../src/base/feature-level.ts';
import { planners } from '../src/manager/planning/planners.ts';
import type { Action } from '../src/manager/state/actions.ts';
import { dirtySetOf } from '../src/manager/state/dirty-set.ts';
import type { Store } from '../src/manager/state/store.ts';
import type { NetworkId, NodeId, ServiceId, TaskId } from '../src/model/ids.ts';
import type { ClusterNode, Service, Task } from '../src/model/objects.ts';
import {
  applyAll,
  makeNetwork,
  makeNode,
  makeService,
  makeStore,
  makeTaskSpec,
  NOW_MS,
} from '../test/support/fixtures/planner.ts';
import { msText, print, printHeading, printTable, spreadOf } from './lib/results.ts';

interface Options {
  readonly runs: number;
  readonly nodes: number;
  readonly services: number;
  readonly replicas: number;
  readonly scale: number;
  readonly detail: boolean;
}

/** Planning times after a change until the state converges, milliseconds. */
interface Settling {
  readonly turns: number;
  readonly actions: number;
  readonly planMs: number;
  readonly applyMs: number;
  /** The longest iteration, which is how long the event loop is blocked. */
  readonly longestTurnMs: number;
  readonly byPlanner: ReadonlyMap<string, number>;
}

/** More iterations than this mean that the planners never converge. */
const TURNS_MAX = 50;
const random = seededRandom(1);

/** One iteration, as in src/manager/planning/control-loop.ts. */
function turn(store: Store, nowMs: number, byPlanner: Map<string, number>): Action[] {
  return store.tentatively(nowMs, (apply, conclude) => {
    const attention = store.derived(dirtySetOf);
    const scope = attention.begin(nowMs);
    for (const planner of planners) {
      const startedMs = performance.now();
      const { actions } = planner.plan(store, { nowMs, random, ...(scope && { scope }) });
      const refusal = actions.length === 0 ? null : (planner.concludes ? conclude : apply)(actions);
      if (refusal !== null) throw new Error(`${planner.name}: ${JSON.stringify(refusal)}`);
      byPlanner.set(planner.name, (byPlanner.get(planner.name) ?? 0) + performance.now() - startedMs);
    }
    attention.end();
  });
}

function settle(store: Store): Settling {
  const byPlanner = new Map<string, number>();
  let [actions, planMs, applyMs, longestTurnMs] = [0, 0, 0, 0];
  for (let turns = 1; turns <= TURNS_MAX; turns++) {
    const startedMs = performance.now();
    const planned = turn(store, NOW_MS, byPlanner);
    const plannedMs = performance.now();
    longestTurnMs = Math.max(longestTurnMs, performance.now() - startedMs);
    applyAll(store, planned);
    planMs += plannedMs - startedMs;
    applyMs += performance.now() - plannedMs;
    actions += planned.length;
    if (planned.length === 0 && !store.derived(dirtySetOf).hasBacklog)
      return { turns, actions, planMs, applyMs, longestTurnMs, byPlanner };
  }
  throw new Error(`the planners did not come to rest in ${TURNS_MAX} turns`);
}

function tasksOf(store: Store, state?: Task['status']['state']): Task[] {
  return [...store.all('task')].filter((task) => state === undefined || task.status.state === state);
}

/** The reports of workers that bring every assigned task to running. */
function reportRunning(store: Store): void {
  const reports = tasksOf(store, 'assigned').map((task): Action => report(task, 'running'));
  applyAll(store, reports);
}

function report(task: Task, state: Task['status']['state'], message = state as string): Action {
  const status = { ...task.status, state, message, at: NOW_MS };
  return { kind: 'report-task', id: task.id as TaskId, nodeId: task.nodeId as NodeId, status };
}

function check(condition: boolean, what: string): void {
  if (!condition) throw new Error(`the cluster is not as it should be: ${what}`);
}

function first<T>(values: Iterable<T>, what: string): T {
  for (const value of values) return value;
  throw new Error(`the cluster has no ${what}`);
}

function scaleTo(store: Store, replicas: number): Settling {
  const service = store.get('service', 's0' as ServiceId) as Service;
  const object = { ...service, spec: { ...service.spec, mode: { kind: 'replicated', replicas } as const } };
  applyAll(store, [{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  return settle(store);
}

/** Takes one cluster through every event; returns the planning times by event. */
function live(options: Options, overlay: boolean): Map<string, Settling> {
  const { nodes, services, replicas } = options;
  const total = services * replicas;
  const results = new Map<string, Settling>();
  const networks = overlay ? [{ target: 'app' as NetworkId, aliases: [] }] : [];
  const task = makeTaskSpec({ networks });
  const store = makeStore({
    nodes: Array.from({ length: nodes }, (_, i) =>
      makeNode(`n${i}`, {
        address: `10.9.${i >> 8}.${i & 255}`,
        description: { featureLevel: SUPPORTED_FEATURE_LEVEL },
      }),
    ),
    networks: overlay ? [makeNetwork('app', { subnet: '10.64.0.0/14' })] : [],
  });
  settle(store);

  const create = Array.from({ length: services }, (_, i): Action => {
    const spec = { task, mode: { kind: 'replicated', replicas } } as const;
    return { kind: 'create', table: 'service', object: makeService(`s${i}`, { spec }) };
  });
  applyAll(store, create);
  results.set(`${services} services of ${replicas} replicas, created to assigned`, settle(store));
  check(tasksOf(store, 'assigned').length === total, `${total} tasks assigned`);

  reportRunning(store);
  results.set(`all ${total} tasks report that they run`, settle(store));

  const [steady] = tasksOf(store, 'running');
  check(steady !== undefined, 'tasks run');
  applyAll(store, [report(steady as Task, 'running', 'still running')]);
  results.set('one task reports, nothing to do', settle(store));

  applyAll(store, [report(steady as Task, 'failed')]);
  results.set('one task fails, replaced', settle(store));

  const node = first(store.all('node'), 'node') as ClusterNode;
  const lost = [...store.tasksOfNode(node.id)].length;
  const down = { ...node, status: { ...node.status, state: 'down' as const } };
  applyAll(store, [{ kind: 'update', table: 'node', object: down, expect: node.meta.version }]);
  results.set(`a node goes down with about ${Math.round(total / nodes)} tasks, replaced`, settle(store));
  check(lost > 0, 'the node had tasks');
  reportRunning(store);
  settle(store);

  const steps = Array.from({ length: 21 }, (_, step) => scaleTo(store, replicas + step + 1));
  steps.sort((a, b) => a.longestTurnMs - b.longestTurnMs);
  results.set('a service scaled up by one, assigned', steps[steps.length >> 1] as Settling);
  scaleTo(store, replicas);

  results.set(`a service scaled up by ${options.scale}, assigned`, scaleTo(store, replicas + options.scale));
  const alive = tasksOf(store).filter((one) => one.desiredState === 'running').length;
  check(alive >= total + options.scale - 1, `${total + options.scale} tasks are wanted, not ${alive}`);
  reportRunning(store);
  settle(store);

  results.set(`the service scaled down by ${options.scale}`, scaleTo(store, replicas));
  return results;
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

function main(options: Options): void {
  const { nodes, services, replicas } = options;
  const total = (services * replicas).toLocaleString('en');
  printHeading(
    `control loop: ${nodes.toLocaleString('en')} nodes, ${total} tasks, all planners; medians (least..most)`,
  );
  for (const overlay of [false, true]) {
    print(overlay ? 'on an overlay network' : 'without a network');
    const lives = Array.from({ length: options.runs }, () => live(options, overlay));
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
main({
  runs: Number(values.runs),
  nodes: Number(values.nodes),
  services: Number(values.services),
  replicas: Number(values.replicas),
  scale: Number(values.scale),
  detail: values.detail,
});
