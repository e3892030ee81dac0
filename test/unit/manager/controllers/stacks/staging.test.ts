/** Changes that exceed one log entry: all or nothing, wherever the leader or the client stops. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import type { SwarmdError } from '../../../../../src/base/errors.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../../../../src/manager/state/codec.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import type { StackTarget } from '../../../../../src/model/stack/api.ts';
import { changed, StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const KEY = 'key-of-this-deployment';
const OLD = target('services: {web: {image: old}, gone: {image: old}}');

/** The stack with a new image, and configs of these sizes in units of 100 KB. */
function large(sizes: readonly number[]): StackTarget {
  const { definition } = target('services: {web: {image: new}}');
  assert.ok(definition !== null);
  const configs = sizes.map((size, i) => ({ name: `c${i}`, labels: {}, data: 'QUJD'.repeat(size * 33_333) }));
  return { ...OLD, prune: true, definition: { ...definition, configs } };
}

function summary({ store }: StackCluster): unknown {
  const images = store
    .all('service')
    .flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : [spec.task.container.image]));
  return [images, store.count('config'), store.count('revision')];
}

it('a stop at any proposal leaves all or nothing, a retry applies once, and no chunk stays', async () => {
  const sizes = fc.array(fc.integer({ min: 4, max: 10 }), { minLength: 3, maxLength: 5 });
  const property = fc.property(sizes, fc.boolean(), async (configs, isCommitted) => {
    const all = [['new'], configs.length, 2];
    for (let stop = 0, isLast = false; !isLast; stop++) {
      const cluster = new StackCluster();
      const { log, store } = cluster;
      await cluster.apply(OLD);
      const nothing = summary(cluster);
      const propose = log.propose.bind(log);
      let count = 0;
      log.propose = async (actions, signal, once) => {
        if (count++ !== stop) return await propose(actions, signal, once);
        isLast = actions.some(({ kind }) => kind === 'switch');
        if (isCommitted) await propose(actions, signal, once);
        return { kind: 'unknown', reason: 'the leader died' };
      };
      await cluster
        .apply(large(configs), { once: KEY })
        .catch((error: SwarmdError) => assert.equal(error.code, 'OUTCOME_UNKNOWN'));
      assert.ok(count > stop);
      assert.deepEqual(summary(cluster), isLast && isCommitted ? all : nothing);
      if (stop % 2 === 1) {
        await cluster.elect();
        await cluster.run(0.25);
        assert.equal(store.count('chunk'), 0);
      }
      const result = await cluster.apply(large(configs), { once: KEY });
      assert.deepEqual([summary(cluster), result.revision, store.count('chunk')], [all, 2, 0]);
      assert.ok(changed(result).includes('update shop_web'));
    }
  });
  await fc.assert(property, { numRuns: 6 });
});

it('a replica that starts from a checkpoint taken during staging reaches the same state', async () => {
  const cluster = new StackCluster();
  const replica = new Store();
  await cluster.apply(OLD);
  cluster.log.before = (actions) => {
    if (actions.some(({ kind }) => kind === 'switch')) {
      const contents = decodeCheckpoint(encodeCheckpoint(cluster.store.contents()));
      assert.ok(contents.ok);
      replica.load(contents.value);
      assert.ok(replica.count('chunk') > 1);
      replica.apply(replica.index + 1, { at: cluster.log.nowMs, actions });
    }
    return Promise.resolve();
  };
  await cluster.apply(large([9, 9, 9]));
  assert.equal(replica.digest(), cluster.store.digest());
});

it('a switch without one of its chunks changes nothing', async () => {
  const cluster = new StackCluster();
  await cluster.apply(OLD);
  const nothing = summary(cluster);
  cluster.log.before = (actions) => {
    const last = actions.at(-1);
    if (last?.kind === 'switch')
      cluster.log.apply([{ kind: 'delete', table: 'chunk', id: last.chunks.at(-1) ?? '', expect: null }]);
    return Promise.resolve();
  };
  await assert.rejects(cluster.apply(large([9, 9, 9])), /chunk \w+ not found/);
  assert.deepEqual(summary(cluster), nothing);
});

it('wins against a control loop that keeps writing its services', async () => {
  const cluster = new StackCluster();
  await cluster.apply(OLD);
  let isHeld = false;
  cluster.context.withoutPlanning = (run) => {
    isHeld = true;
    return run();
  };
  cluster.log.before = () => {
    const object = cluster.service('shop_web');
    if (!isHeld)
      cluster.log.apply([{ kind: 'update', table: 'service', object, expect: object.meta.version }]);
    return Promise.resolve();
  };
  const next = large([9, 9]);
  await cluster.apply(next, { digest: (await cluster.call('stack.plan', next)).digest });
  assert.deepEqual([summary(cluster), cluster.store.count('chunk')], [[['new'], 2, 2], 0]);
});
