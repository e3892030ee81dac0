/** The state of a large cluster at rest, in the shape of bench/scale. The planners build it here, without any worker. */
import { systemRandom } from '../../src/base/random.ts';
import { settle } from '../../src/manager/planning/forecast/settle.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import { clusterLevel } from '../../src/manager/state/feature-levels.ts';
import type { Store } from '../../src/manager/state/store.ts';
import { newId, type NetworkId } from '../../src/model/ids.ts';
import {
  applyAll,
  makeNetwork,
  makeNode,
  makeService,
  makeTaskSpec,
} from '../../test/support/fixtures/planner.ts';

const REPLICAS = 100;
const SERVICES_PER_NETWORK = 10;
const TASKS_PER_NODE = 30;
/** The services of one network are confined to this many nodes. */
const POOL_NODES = 100;

/** The tasks of one network. A state has a multiple of it. */
export const TASKS_STEP = REPLICAS * SERVICES_PER_NETWORK;

/** Adds nodes, networks and services with that many running tasks. The services are named s0, s1 and so on. */
export function addLargeState(store: Store, tasks: number): void {
  const [random, nowMs, featureLevel] = [systemRandom(), Date.now(), clusterLevel(store)];
  const nodes = Math.ceil(tasks / TASKS_PER_NODE);
  const pools = Math.ceil(nodes / POOL_NODES);
  const actions: Action[] = [];
  for (let index = 0; index < nodes; index++) {
    const description = { featureLevel, engineLabels: { pool: String(index % pools) } };
    const address = `127.1.${index >> 8}.${index & 255}`;
    actions.push({
      kind: 'create',
      table: 'node',
      object: makeNode(newId(random), { description, address }),
    });
  }
  for (let index = 0; index < tasks / TASKS_STEP; index++) {
    const target = newId<NetworkId>(random);
    const subnet = `10.${64 + (index >> 4)}.${(index % 16) * 16}.0/20`;
    actions.push({
      kind: 'create',
      table: 'network',
      object: makeNetwork(target, { name: `n${index}`, subnet }),
    });
    for (let at = 0; at < SERVICES_PER_NETWORK; at++) {
      const placement = { constraints: [`engine.labels.pool==${index % pools}`] };
      const spec = {
        name: `s${index * SERVICES_PER_NETWORK + at}`,
        mode: { kind: 'replicated', replicas: REPLICAS } as const,
        task: makeTaskSpec({ networks: [{ target, aliases: [] }], placement }),
      };
      actions.push({ kind: 'create', table: 'service', object: makeService(newId(random), { spec }) });
    }
  }
  const apply = (some: readonly Action[]): null => {
    applyAll(store, some, nowMs);
    return null;
  };
  apply(actions);
  settle(store, apply, { nowMs, random, isSimulated: () => true });
  const running = store.all('task').filter(({ status }) => status.state === 'running').length;
  if (running !== tasks) throw new Error(`the state has ${running} running tasks instead of ${tasks}`);
}
