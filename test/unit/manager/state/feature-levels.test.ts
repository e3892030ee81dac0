/** The cluster's feature level, with a table in which configs, one label and deletions need levels that no release has. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { LEVEL_0_4, reportedLevel } from '../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { isNewerDataError } from '../../../../src/base/stored-format.ts';
import { ClusterAdjuster } from '../../../../src/manager/cluster/membership/cluster-adjuster.ts';
import { levelChecked } from '../../../../src/manager/state/proposer.ts';
import type { Action, ApplyResult, Proposer } from '../../../../src/manager/state/actions.ts';
import { decodeCheckpoint, encodeBatch, encodeCheckpoint } from '../../../../src/manager/state/codec.ts';
import {
  clusterLevel,
  type FeatureTable,
  featureTable,
  planRaise,
} from '../../../../src/manager/state/feature-levels.ts';
import { StoreStateMachine } from '../../../../src/manager/state/state-machine.ts';
import type { ConfigId } from '../../../../src/model/ids.ts';
import { type ClusterNode, tableNames } from '../../../../src/model/objects.ts';
import { aCluster, aNode } from '../../../support/fixtures/builders.ts';
import { waitFor } from '../../../support/wait.ts';

const signal = new AbortController().signal;
const older: FeatureTable = { ...featureTable, supported: 1 };
const future: FeatureTable = {
  supported: 3,
  tables: { ...featureTable.tables, config: 2 },
  actions: { ...featureTable.actions, delete: 3 },
  features: [
    {
      name: 'the label "new"',
      level: 2,
      isUsedBy: (action) =>
        action.kind === 'create' && action.table === 'node' && 'new' in action.object.spec.labels,
    },
  ],
};

function node(id: string, role: 'manager' | 'worker', featureLevel?: number): ClusterNode {
  const { manager: _manager, ...base } = aNode(id);
  return {
    ...base,
    description: {
      ...base.description,
      hostname: id,
      ...(featureLevel === undefined ? {} : { featureLevel }),
    },
    ...(role === 'manager' ? { manager: { raftId: 1, address: `${id}:2377` } } : {}),
  };
}

const create = (object: ClusterNode): Action => ({ kind: 'create', table: 'node', object });
const raise = (level: number): Action => ({ kind: 'raise-level', level });
const createConfig: Action = {
  kind: 'create',
  table: 'config',
  object: { id: 'c' as ConfigId, meta: aCluster().meta, spec: { name: 'c', labels: {}, data: '' } },
};

class Replica extends StoreStateMachine {
  readonly proposer: Proposer = {
    propose: async (actions) => {
      const result = this.run(...actions);
      return result.ok
        ? { kind: 'applied', index: result.index }
        : { kind: 'refused', refusal: result.refusal };
    },
  };

  constructor(features: FeatureTable, ...nodes: ClusterNode[]) {
    super(silentLogger, features);
    this.run({ kind: 'create', table: 'cluster', object: aCluster() }, ...nodes.map(create));
  }

  get level(): number {
    return clusterLevel(this.store);
  }

  run(...actions: Action[]): ApplyResult {
    return this.apply(this.store.index + 1, encodeBatch({ at: 1, actions }));
  }

  /** Creates or replaces the node. */
  put(object: ClusterNode): ApplyResult {
    const expect = this.store.get('node', object.id)?.meta.version;
    return this.run(
      expect === undefined ? create(object) : { kind: 'update', table: 'node', object, expect },
    );
  }
}

function messageOf(result: object): string {
  return (result as { refusal?: { message?: string } }).refusal?.message ?? 'not refused';
}

test('every object kind has a level, and no entry is above the supported level', () => {
  assert.deepEqual(Object.keys(featureTable.tables).toSorted(), tableNames.toSorted());
  const { tables, actions, features, supported } = featureTable;
  const levels = [...Object.values(tables), ...Object.values(actions), ...features.map(({ level }) => level)];
  // Wide task rows are an encoding, which has no entry in the table.
  assert.equal(Math.max(...levels, LEVEL_0_4), supported);
});

test('level 1 is exactly what 0.1.0 can apply: anything new needs a higher level', () => {
  const atBase = (levels: object): string[] =>
    Object.entries(levels).flatMap(([name, level]) => (level === 1 ? [name] : []));
  assert.deepEqual(
    atBase(featureTable.tables),
    'cluster node service task network secret config credential volume'.split(' '),
  );
  assert.deepEqual(
    atBase(featureTable.actions),
    'create update delete patch-task report-task check'.split(' '),
  );
  assert.ok(featureTable.features.every(({ level }) => level > 1));
});

test('the level rises to the lowest that a manager reports; workers do not count, down managers do', () => {
  const silent = node('silent', 'manager');
  const down: ClusterNode = { ...silent, status: { ...silent.status, state: 'down' } };
  const replica = new Replica(future, node('a', 'manager', 9), node('worker', 'worker'), down);
  assert.deepEqual(planRaise(replica.store, 3), []);
  replica.put(node('silent', 'manager', 2));
  assert.deepEqual(planRaise(replica.store, 3), [raise(2)]);
  replica.put(node('silent', 'manager', 9));
  assert.deepEqual(planRaise(replica.store, 3), [raise(3)]);
});

test('a proposal that needs a higher level is refused before the log, naming the managers to upgrade', async () => {
  const replica = new Replica(future, node('a', 'manager', 3), node('b', 'manager'));
  const proposer = levelChecked(replica.proposer, replica);
  const propose = async (action: Action): Promise<string> =>
    messageOf(await proposer.propose([action], signal));
  const worker = node('w', 'worker');
  const labelled = create({ ...worker, spec: { ...worker.spec, labels: { new: '' } } });
  assert.equal(
    await propose(createConfig),
    'object kind "config" needs feature level 2, and the cluster is at level 1; upgrade or remove these managers first: b',
  );
  assert.match(await propose(labelled), /^the label "new" needs feature level 2/);
  assert.equal(replica.store.index, 1);
  replica.put(node('b', 'manager', 2));
  assert.match(await propose(createConfig), /is being raised; try again$/);
  assert.equal(await propose(raise(2)), 'not refused');
  assert.equal(await propose(createConfig), 'not refused');
  assert.equal(await propose(labelled), 'not refused');
  assert.match(
    await propose({ kind: 'delete', table: 'config', id: 'c', expect: null }),
    /^action "delete" needs feature level 3, and the cluster is at level 2/,
  );
});

test('of a raise and an older manager that joins or is promoted, the one that comes second in the log is refused', () => {
  for (const id of ['joiner', 'worker']) {
    const start = (): Replica => new Replica(future, node('a', 'manager', 2), node('worker', 'worker'));
    const [raisedFirst, joinedFirst] = [start(), start()];
    assert.ok(raisedFirst.run(raise(2)).ok);
    assert.match(
      messageOf(raisedFirst.put(node(id, 'manager'))),
      /cannot become a manager.*level 2.*only level 1/,
    );
    assert.ok(joinedFirst.put(node(id, 'manager')).ok);
    assert.match(messageOf(joinedFirst.run(raise(2))), new RegExp(`not supported by these managers: ${id}$`));
    assert.equal(joinedFirst.level, 1);
  }
});

test('an update of the cluster cannot lower the level, and one from before the raise is a conflict', () => {
  const replica = new Replica(future, node('a', 'manager', 2));
  const update = (expect: number): Action => ({
    kind: 'update',
    table: 'cluster',
    object: aCluster(),
    expect,
  });
  replica.run(raise(2));
  assert.partialDeepStrictEqual(replica.run(update(1)), { refusal: { kind: 'version' } });
  assert.match(messageOf(replica.run(update(2))), /cannot change its feature level/);
  assert.equal(replica.level, 2);
});

test('in any order of joins, promotions, reports and raises, the level never falls or passes a manager', async () => {
  const level = fc.integer({ min: 1, max: 3 });
  const role = fc.constantFrom('manager' as const, 'worker' as const);
  const step = fc.oneof(level, fc.tuple(fc.constantFrom('a', 'b', 'c'), role, level));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const replica = new Replica(future, node('a', 'manager'));
      const managers = (): ClusterNode[] =>
        replica.store.all('node').filter((one) => one.manager !== undefined);
      for (const next of steps) {
        const [levelBefore, before] = [replica.level, managers().map(({ id }) => id)];
        if (typeof next === 'number') replica.run(raise(next));
        else replica.put(node(...next));
        assert.ok(replica.level >= levelBefore);
        // A manager may report a lower level later: it was downgraded, and stops by itself.
        const bound = managers().filter(({ id }) => replica.level > levelBefore || !before.includes(id));
        assert.ok(bound.every((one) => reportedLevel(one) >= replica.level));
      }
    }),
  );
});

test('a manager that was downgraded after its report stops at the raise, and applies or saves nothing after it', () => {
  const replica = new Replica(older, node('a', 'manager', 2), node('b', 'manager', 1));
  assert.equal(replica.run(raise(2)).ok, false);
  replica.put(node('b', 'manager', 2));
  replica.subscribe(() => assert.fail('a listener saw the newer state'));
  assert.throws(() => replica.run(raise(2)), /feature level 2; this swarmd supports up to level 1/);
  assert.throws(() => replica.run(createConfig), isNewerDataError);
  assert.throws(() => replica.snapshot(), isNewerDataError);
  assert.equal(replica.store.count('config'), 0);
});

test('a checkpoint is rejected as newer only once the level has risen', () => {
  const replica = new Replica(future, node('a', 'manager', 2));
  const checkpoint = (): Uint8Array => Buffer.concat([...replica.snapshot()]);
  new StoreStateMachine(silentLogger, older).restore(checkpoint(), 1);
  replica.run(raise(2));
  assert.throws(() => new StoreStateMachine(silentLogger, older).restore(checkpoint(), 2), isNewerDataError);
  const restored = new StoreStateMachine(silentLogger, future);
  restored.restore(checkpoint(), 2);
  assert.equal(clusterLevel(restored.store), 2);
});

test('a checkpoint may lack the tables of higher levels, but not those of its own', () => {
  const replica = new Replica(future, node('a', 'manager', 2));
  const decodeWithoutConfigs = (): ReturnType<typeof decodeCheckpoint> => {
    const contents = replica.store.contents();
    const { config: _config, ...tables } = contents.tables;
    return decodeCheckpoint(
      encodeCheckpoint({ ...contents, tables: tables as typeof contents.tables }),
      future,
    );
  };
  assert.partialDeepStrictEqual(decodeWithoutConfigs(), { value: { tables: { config: [] } } });
  replica.run(raise(2));
  assert.deepEqual(decodeWithoutConfigs(), { ok: false, reason: 'the checkpoint lacks a table' });
});

test('the digest that replicas compare covers a table only from its level on', () => {
  const withConfigs: FeatureTable = { ...future, tables: featureTable.tables };
  const replicas = [future, withConfigs].map((table) => new Replica(table, node('a', 'manager', 2)));
  const digests = (): Set<string | undefined> =>
    new Set(
      replicas.map((replica) => {
        replica.run({ kind: 'check', slice: 0, before: null });
        return replica.store.checked?.digest;
      }),
    );
  assert.equal(digests().size, 2);
  for (const replica of replicas) replica.run(raise(2));
  assert.equal(digests().size, 1);
});

test('the leader retries a raise that the log did not take', async () => {
  const replica = new Replica(future, node('a', 'manager', 2));
  const clock = new ManualClock();
  let attempts = 0;
  const proposer: Proposer = {
    propose: async (...args) =>
      ++attempts === 1 ? { kind: 'unavailable', reason: 'busy' } : await replica.proposer.propose(...args),
  };
  const adjuster = new ClusterAdjuster({ stateMachine: replica, proposer, clock, log: silentLogger });
  adjuster.wake();
  adjuster.wake();
  await waitFor('the raise', () => {
    clock.advance(1_000);
    return replica.level === 2;
  });
  await adjuster.stop();
  assert.equal(attempts, 2);
});
