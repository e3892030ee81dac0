/**
 * The autoscaler's polling: which nodes it queries, what it changes, and that it is idle without autoscaled services.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Clock } from '../../../../../src/base/clock.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { unpack } from '../../../../../src/manager/records/audit/records.ts';
import { Autoscaler } from '../../../../../src/manager/controllers/autoscaling/autoscaler.ts';
import { SAMPLE_INTERVAL_MS } from '../../../../../src/manager/planning/orchestrator/autoscale.ts';
import { defaultAutoscaleConfig } from '../../../../../src/model/defaults.ts';
import type { ServiceId } from '../../../../../src/model/ids.ts';
import { type Service, STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { startUpdate } from '../../../../../src/manager/planning/update/start.ts';
import { aCluster, aService, aServiceSpec, aTask } from '../../../../support/fixtures/builders.ts';
import { aConnection, MemoryLog, peerOf } from '../../../../support/fixtures/manager.ts';

const autoscale = { ...defaultAutoscaleConfig, max: 10, cpu: { amount: 5e8 } };
const replicated = (replicas: number) => ({ mode: { kind: 'replicated', replicas } as const });

/** An autoscaled service `web` and a plain one `db`, each with a task on nodes `n1` and `n2`. */
function setUp(spec: Partial<ServiceSpec> = { autoscale }) {
  const clock = new ManualClock(1_000_000);
  const log = new MemoryLog();
  const previousSpec = aServiceSpec('web');
  log.apply([
    {
      kind: 'create',
      table: 'service',
      object: aService('web', { spec: aServiceSpec('web', { ...replicated(2), ...spec }), previousSpec }),
    },
    { kind: 'create', table: 'service', object: aService('db') },
    ...['web', 'db'].flatMap((service) =>
      ['n1', 'n2'].map((node, i) => {
        const object = aTask(`${service}-${node}`, service, 'running', {
          slot: i + 1,
          nodeId: node as never,
        });
        return { kind: 'create', table: 'task', object } as const;
      }),
    ),
  ]);
  /** Cores that each task uses; null if its node does not respond. */
  const state = { cores: 1 as number | null, timers: 0, beforeAnswer: () => {} };
  const asked: string[] = [];
  const counting: Clock = {
    nowMs: () => clock.nowMs(),
    monotonicMs: () => clock.monotonicMs(),
    setTimer: (delayMs, callback) => {
      state.timers++;
      const timer = clock.setTimer(delayMs, callback);
      return { cancel: () => timer.cancel() };
    },
  };
  const scaler = new Autoscaler({
    view: log.store,
    proposer: log,
    clock: counting,
    random: seededRandom(1),
    log: silentLogger,
    connectionOf: (nodeId) => ({
      ...aConnection(peerOf(nodeId)),
      call: (method, params) => {
        const ids = params as readonly string[];
        asked.push(`${nodeId} ${method} ${ids.join()}`);
        state.beforeAnswer();
        if (state.cores === null) return Promise.reject(new Error('too busy'));
        const [atMs, cpuNanos] = [clock.nowMs(), clock.nowMs() * 1e6 * state.cores];
        return Promise.resolve(
          ids.map((taskId) => ({ taskId, atMs, cpuNanos, memoryBytes: 1, memoryLimitBytes: 0, pids: 1 })),
        );
      },
    }),
  });
  log.onApplied = (changes) => scaler.changed(changes);
  const look = async (times = 1): Promise<void> => {
    for (let i = 0; i < times; i++) {
      clock.advance(i === 0 && asked.length === 0 ? 0 : SAMPLE_INTERVAL_MS);
      for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const web = (): Service => log.store.get('service', 'web') as Service;
  const change = (next: Partial<ServiceSpec>): void => {
    const service = web();
    const object = startUpdate(service, { ...service.spec, ...next }, clock.nowMs());
    log.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  };
  return { log, state, asked, scaler, look, web, change };
}

describe('autoscaler', () => {
  it('queries only the tasks of autoscaled services, and changes only their replica count', async () => {
    const { log, asked, look, web, scaler } = setUp();
    const before = web();
    await look();
    assert.deepEqual(asked, ['n1 worker.stats web-n1', 'n2 worker.stats web-n2']);
    assert.equal(log.batches.length, 1, 'one look tells nothing');
    assert.match(scaler.views().get('web' as ServiceId)?.held ?? '', /no task has reported stats yet/);
    await look();
    const { meta: _changed, autoscaleStatus, spec, ...rest } = web();
    const { meta: _meta, spec: specBefore, ...restBefore } = before;
    assert.deepEqual(rest, restBefore, 'no update: the same version, and the same spec to roll back to');
    assert.deepEqual(spec, { ...specBefore, ...replicated(4) });
    const reason = 'cpu 1 (target 0.5)';
    assert.deepEqual(autoscaleStatus, { at: 1_000_000 + SAMPLE_INTERVAL_MS, from: 2, to: 4, reason });
    assert.equal(log.batches.length, 2);
    assert.equal(scaler.views().get('web' as ServiceId)?.needed, 4);
    await scaler.stop();
  });

  it('records each change of the replica count in the audit log, and no look', async () => {
    const { log, look, scaler } = setUp();
    log.apply([{ kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel: 4 } }]);
    await look(2);
    assert.deepEqual(
      Array.from(log.store.all('audit'), unpack).map(({ caller, operation, objects }) => [
        caller.name,
        operation,
        objects[0]?.fields,
      ]),
      [['autoscaler', 'service.update', [{ path: ['mode', 'replicas'], old: 2, new: 4 }]]],
    );
    await scaler.stop();
  });

  it('scales up only as far as a quota allows, says so, and goes on when there is room', async () => {
    const { log, look, web, scaler } = setUp({ autoscale, labels: { [STACK_LABEL]: 'shop' } });
    const object = { id: 'shop', meta: web().meta, limits: { tasks: 3 } };
    log.apply([{ kind: 'create', table: 'quota', object }]);
    await look(3);
    assert.deepEqual(web().spec.mode, replicated(3).mode);
    const { held, conditions } = scaler.views().get('web' as ServiceId) ?? {};
    assert.equal(held, 'quota shop exceeded for tasks: used 3, wanted 4, allowed 3');
    assert.equal(conditions?.[0]?.reason, 'Quota');
    log.apply([{ kind: 'delete', table: 'quota', id: 'shop', expect: null }]);
    await look();
    assert.deepEqual(web().spec.mode, replicated(4).mode);
    assert.equal(scaler.views().get('web' as ServiceId)?.conditions, undefined);
    await scaler.stop();
  });

  it('has no timer and sends no request until the first autoscaled service exists', async () => {
    const { log, state, asked, look, change, scaler, web } = setUp({});
    await look(3);
    assert.deepEqual([state.timers, asked.length], [0, 0]);
    change({ autoscale });
    await look(2);
    assert.equal(web().autoscaleStatus?.to, 4);
    const service = web();
    const { autoscale: _off, ...spec } = service.spec;
    const [timers, calls] = [state.timers, asked.length];
    log.apply([
      { kind: 'update', table: 'service', object: { ...service, spec }, expect: service.meta.version },
    ]);
    await look(3);
    assert.deepEqual([state.timers, asked.length], [timers, calls]);
    assert.equal(scaler.views().size, 0);
    await scaler.stop();
  });

  it('reevaluates the latest service after a concurrent user update', async () => {
    const { log, look, web, change, scaler } = setUp();
    await look();
    let raced = false;
    log.before = () => {
      if (!raced) change({ ...replicated(3), labels: { by: 'hand' } });
      raced = true;
      return Promise.resolve();
    };
    await look();
    assert.ok(raced);
    const { spec, autoscaleStatus } = web();
    assert.deepEqual(spec.labels, { by: 'hand' });
    // Two tasks use as much as four should; the third has no stats yet.
    assert.deepEqual([spec.mode, autoscaleStatus?.from], [replicated(4).mode, 3]);
    await scaler.stop();
  });

  it('changes nothing while nodes do not respond, and resumes when they do', async () => {
    const { state, look, web, scaler } = setUp();
    state.cores = null;
    await look(5);
    assert.equal(web().autoscaleStatus, undefined);
    state.cores = 1;
    await look(2);
    assert.equal(web().autoscaleStatus?.to, 4);
    await scaler.stop();
  });

  it('stops with its term, even during a poll', async () => {
    const { state, asked, look, scaler } = setUp();
    const stopped: Promise<void>[] = [];
    state.beforeAnswer = () => {
      stopped.push(scaler.stop());
    };
    await look();
    await Promise.all(stopped);
    const calls = asked.length;
    await look(3);
    assert.equal(asked.length, calls);
  });
});
