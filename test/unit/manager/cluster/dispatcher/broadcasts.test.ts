/** Broadcasts to all nodes: their timing, their message sizes, and their effect on other nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { BroadcastPace } from '../../../../../src/manager/cluster/dispatcher/core/pace.ts';
import { partsOf } from '../../../../../src/manager/cluster/dispatcher/core/parts.ts';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import { completeSet } from '../../../../support/fixtures/needed-records.ts';
import { Throttle } from '../../../../../src/manager/cluster/dispatcher/throttle.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import type { Service } from '../../../../../src/model/objects.ts';
import { defaultLimits } from '../../../../../src/rpc/limits.ts';
import { encodeValue } from '../../../../../src/rpc/message-pack.ts';
import { aService, aTask } from '../../../../support/fixtures/builders.ts';
import {
  clusterOf,
  created,
  HEARTBEAT,
  Mirror,
  node,
  normal,
} from '../../../../support/fixtures/dispatcher.ts';

describe('dispatcher: while a broadcast is delayed', () => {
  const ids = ['n1', 'n2', 'n3'] as NodeId[];

  function leader() {
    const store = clusterOf(...ids.map((id) => node(id)));
    const core = new DispatcherCore(store, HEARTBEAT);
    const mirrors = new Map(ids.map((id) => [id, new Mirror()]));
    for (const one of store.all('node'))
      for (const message of core.open(store, one, one.id, 0)) mirrors.get(one.id)?.take(message);
    const apply = (...actions: Action[]): void =>
      core.changed(store, store.apply(store.index + 1, { at: 1, actions }).changes);
    const place = (nodeId: NodeId, state: 'assigned' | 'running'): void => {
      apply(created(aTask(`t${store.index}`, 'web', state, { nodeId })));
    };
    const announce = (): void =>
      apply({ kind: 'create', table: 'service', object: aService(`s${store.index}`) });
    return { store, core, mirrors, place, announce, apply };
  }

  it('visits only nodes with updates of their own, and a busy one once', () => {
    const { store, core, place, announce } = leader();
    const asked: NodeId[] = [];
    announce();
    place('n2' as NodeId, 'assigned');
    for (let turn = 0; turn < 3; turn++) core.flush(store, (id) => asked.push(id) === 0, false);
    assert.deepEqual(asked, ['n2']);
    assert.deepEqual([core.isBehind, core.isUrgent], [true, false]);
  });

  it('sends every new service along with a task that has discovery variables', () => {
    const { store, core, announce, apply } = leader();
    announce();
    const task = aTask('t', 'web', 'assigned', { nodeId: 'n2' as NodeId });
    apply(created({ ...task, spec: { ...task.spec, discoveryVariables: true } }));
    const sent = core.flush(store, () => true, false);
    const kinds = sent.flatMap(({ messages }) => messages.flatMap(({ put }) => put.map(({ kind }) => kind)));
    assert.deepEqual([sent.length, kinds], [1, ['service', 'task']]);
  });

  it('treats a missed endpoint as urgent only once the node accepts messages', () => {
    const { store, core, place } = leader();
    place('n1' as NodeId, 'running');
    core.flush(store, (id) => id !== 'n2');
    assert.deepEqual([core.acceptsAgain('n1' as NodeId), core.isUrgent], [false, false]);
    assert.deepEqual([core.acceptsAgain('n2' as NodeId), core.isUrgent], [true, true]);
  });

  it('sends nothing for a service change that nodes do not see', () => {
    const { store, core, announce, apply } = leader();
    announce();
    core.flush(store);
    const [service] = store.all('service') as [Service];
    const object = { ...service, spec: { ...service.spec, labels: { team: 'a' } } };
    apply({ kind: 'update', table: 'service', object, expect: service.meta.version });
    assert.deepEqual(core.flush(store), []);
  });

  it('brings every node up to date, whenever it was busy', async () => {
    const kinds = fc.constantFrom('assigned', 'running', 'service', 'busy', 'free', 'timer');
    await fc.assert(
      fc.property(fc.array(fc.tuple(kinds, fc.constantFrom(...ids))), (steps) => {
        const { store, core, mirrors, place, announce } = leader();
        const busy = new Set<NodeId>();
        const flush = (tellsAll: boolean): void => {
          for (const { nodeId, messages } of core.flush(store, (id) => !busy.has(id), tellsAll))
            for (const message of messages) mirrors.get(nodeId)?.take(message);
        };
        const free = (id: NodeId): void => {
          if (busy.delete(id) && core.acceptsAgain(id)) flush(false);
        };
        for (const [kind, id] of steps) {
          if (kind === 'busy') busy.add(id);
          else if (kind === 'free') free(id);
          else if (kind === 'service') announce();
          else if (kind !== 'timer') place(id, kind);
          flush(kind === 'timer');
        }
        ids.forEach(free);
        if (core.isBehind) flush(true);
        for (const one of store.all('node'))
          assert.deepEqual(
            normal([...(mirrors.get(one.id) as Mirror).items.values()]),
            normal(completeSet(store, one)),
          );
      }),
      { numRuns: 1_000 },
    );
  });
});

describe('dispatcher: broadcasts to many nodes', () => {
  it('splits 100,000 removals into messages within the size limit', () => {
    const remove = Array.from(
      { length: 100_000 },
      (_, at) => ({ kind: 'endpoint', id: `${at}`.padStart(25) }) as const,
    );
    const parts = partsOf([], remove);
    assert.ok(parts.every((part) => encodeValue(part).length < defaultLimits.streamWindowBytes));
    assert.deepEqual(
      parts.flatMap((part) => part.remove),
      remove,
    );
  });

  it('delays an endpoint after another endpoint, but not after a new service', () => {
    const pace = new BroadcastPace();
    pace.recordBroadcast(10_000, 1_000, false);
    assert.ok(pace.nextMs(true) <= 10_000);
    assert.equal(pace.nextMs(false), 12_000);
    pace.recordBroadcast(10_010, 1_000, true);
    assert.equal(pace.nextMs(true), 10_510);
  });

  it('admits a limited number of writers per iteration, in order', async () => {
    const throttle = new Throttle(2);
    const through: number[] = [];
    for (const writer of [1, 2, 3, 4, 5]) void throttle.pass().then(() => through.push(writer));
    for (const expected of ['12', '1234', '12345']) {
      await setImmediate();
      assert.equal(through.join(''), expected);
    }
    await throttle.pass();
  });
});
