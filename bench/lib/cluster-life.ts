/** Takes a large cluster in memory through its usual events, with all planners, and times each. */
import type { Action } from '../../src/manager/state/actions.ts';
import type { Store } from '../../src/manager/state/store.ts';
import type { NetworkId, NodeId, ServiceId, TaskId } from '../../src/model/ids.ts';
import type { ClusterNode, Service, Task } from '../../src/model/objects.ts';
import { seededRandom } from '../../test/support/fakes/seeded-random.ts';
import { NOW_MS } from '../../test/support/fixtures/planner.ts';
import type { PlanningCode } from './planning-code.ts';
import { cpuMsSince } from './results.ts';

export interface ClusterSize {
  readonly nodes: number;
  readonly services: number;
  readonly replicas: number;
  /** The replicas that one service gains and loses. */
  readonly scale: number;
}

/** Planning times after a change until the state converges, milliseconds. */
export interface Settling {
  readonly turns: number;
  readonly actions: number;
  readonly planMs: number;
  readonly applyMs: number;
  /** CPU time of both, with the helper threads of the garbage collector and the compiler. */
  readonly cpuMs: number;
  /** The longest iteration, which is how long the event loop is blocked. */
  readonly longestTurnMs: number;
  readonly byPlanner: ReadonlyMap<string, number>;
}

/** More iterations than this mean that the planners never converge. */
const TURNS_MAX = 50;
const random = seededRandom(1);

/** One iteration, as in src/manager/planning/control-loop.ts. */
function turn(
  { dirtySetOf, planners }: PlanningCode,
  store: Store,
  nowMs: number,
  byPlanner: Map<string, number>,
): Action[] {
  return store.tentatively(nowMs, (apply, conclude) => {
    const attention = store.derived(dirtySetOf);
    const scope = attention.begin(nowMs);
    const context = { nowMs, random, ...(scope && { scope }) };
    for (const planner of planners) {
      const startedMs = performance.now();
      const { actions } = planner.plan(store, context);
      const refusal = actions.length === 0 ? null : (planner.concludes ? conclude : apply)(actions);
      if (refusal !== null) throw new Error(`${planner.name}: ${JSON.stringify(refusal)}`);
      byPlanner.set(planner.name, (byPlanner.get(planner.name) ?? 0) + performance.now() - startedMs);
    }
    attention.end();
  });
}

function settle(code: PlanningCode, store: Store): Settling {
  const byPlanner = new Map<string, number>();
  let [actions, planMs, applyMs, longestTurnMs] = [0, 0, 0, 0];
  const cpu = process.cpuUsage();
  for (let turns = 1; turns <= TURNS_MAX; turns++) {
    const startedMs = performance.now();
    const planned = turn(code, store, NOW_MS, byPlanner);
    const plannedMs = performance.now();
    longestTurnMs = Math.max(longestTurnMs, performance.now() - startedMs);
    code.applyAll(store, planned);
    planMs += plannedMs - startedMs;
    applyMs += performance.now() - plannedMs;
    actions += planned.length;
    if (planned.length === 0 && !store.derived(code.dirtySetOf).hasBacklog)
      return { turns, actions, planMs, applyMs, cpuMs: cpuMsSince(cpu), longestTurnMs, byPlanner };
  }
  throw new Error(`the planners did not come to rest in ${TURNS_MAX} turns`);
}

function tasksOf(store: Store, state?: Task['status']['state']): Task[] {
  return [...store.all('task')].filter((task) => state === undefined || task.status.state === state);
}

/** The reports of workers that bring every assigned task to running. */
function reportRunning(code: PlanningCode, store: Store): void {
  const reports = tasksOf(store, 'assigned').map((task): Action => report(task, 'running'));
  code.applyAll(store, reports);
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

function scaleTo(code: PlanningCode, store: Store, replicas: number): Settling {
  const service = store.get('service', 's0' as ServiceId) as Service;
  const object = { ...service, spec: { ...service.spec, mode: { kind: 'replicated', replicas } as const } };
  code.applyAll(store, [{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  return settle(code, store);
}

/** Takes one cluster through every event; returns the planning times by event. */
export function live(code: PlanningCode, options: ClusterSize, overlay: boolean): Map<string, Settling> {
  const { nodes, services, replicas } = options;
  const total = services * replicas;
  const results = new Map<string, Settling>();
  const networks = overlay ? [{ target: 'app' as NetworkId, aliases: [] }] : [];
  const task = code.makeTaskSpec({ networks });
  const store = code.makeStore({
    nodes: Array.from({ length: nodes }, (_, i) =>
      code.makeNode(`n${i}`, {
        address: `10.9.${i >> 8}.${i & 255}`,
        description: code.ofCurrentNode,
      }),
    ),
    networks: overlay ? [code.makeNetwork('app', { subnet: '10.64.0.0/14' })] : [],
  });
  settle(code, store);

  const create = Array.from({ length: services }, (_, i): Action => {
    const spec = { task, mode: { kind: 'replicated', replicas } } as const;
    return { kind: 'create', table: 'service', object: code.makeService(`s${i}`, { spec }) };
  });
  code.applyAll(store, create);
  results.set(`${services} services of ${replicas} replicas, created to assigned`, settle(code, store));
  check(tasksOf(store, 'assigned').length === total, `${total} tasks assigned`);

  reportRunning(code, store);
  results.set(`all ${total} tasks report that they run`, settle(code, store));

  const [steady] = tasksOf(store, 'running');
  check(steady !== undefined, 'tasks run');
  code.applyAll(store, [report(steady as Task, 'running', 'still running')]);
  results.set('one task reports, nothing to do', settle(code, store));

  code.applyAll(store, [report(steady as Task, 'failed')]);
  results.set('one task fails, replaced', settle(code, store));

  const node = first(store.all('node'), 'node') as ClusterNode;
  const lost = [...store.tasksOfNode(node.id)].length;
  const down = { ...node, status: { ...node.status, state: 'down' as const } };
  code.applyAll(store, [{ kind: 'update', table: 'node', object: down, expect: node.meta.version }]);
  results.set(
    `a node goes down with about ${Math.round(total / nodes)} tasks, replaced`,
    settle(code, store),
  );
  check(lost > 0, 'the node had tasks');
  reportRunning(code, store);
  settle(code, store);

  const steps = Array.from({ length: 21 }, (_, step) => scaleTo(code, store, replicas + step + 1));
  steps.sort((a, b) => a.longestTurnMs - b.longestTurnMs);
  results.set('a service scaled up by one, assigned', steps[steps.length >> 1] as Settling);
  scaleTo(code, store, replicas);

  results.set(
    `a service scaled up by ${options.scale}, assigned`,
    scaleTo(code, store, replicas + options.scale),
  );
  const alive = tasksOf(store).filter((one) => one.desiredState === 'running').length;
  check(alive >= total + options.scale - 1, `${total + options.scale} tasks are wanted, not ${alive}`);
  reportRunning(code, store);
  settle(code, store);

  results.set(`the service scaled down by ${options.scale}`, scaleTo(code, store, replicas));
  return results;
}
