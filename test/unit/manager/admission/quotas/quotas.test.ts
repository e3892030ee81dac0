/** Quotas through the API's methods: what counts, what is refused, and that concurrent calls cannot share the last room. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { taskAmount } from '../../../../../src/manager/admission/quotas/demand.ts';
import { QuotaUsage, quotaUsage } from '../../../../../src/manager/admission/quotas/usage.ts';
import { type Caller, matchesPattern } from '../../../../../src/model/access/caller.ts';
import { patternsOverlap, type QuotaAmounts, type QuotaView } from '../../../../../src/model/access/quota.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { aNode, aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const replicated = (replicas: number) => ({ mode: { kind: 'replicated', replicas } as const });
const inStack = (stack: string) => ({ labels: { [STACK_LABEL]: stack } });

function sized(cpus: number, image = 'web:1'): Pick<ServiceSpec, 'task'> {
  const task = aTaskSpec({ resources: { limits: { nanoCpus: cpus * 1e9 } } });
  return { task: { ...task, container: { ...task.container, image } } };
}

async function setUp(limits: Partial<QuotaAmounts>) {
  const cluster = new StackCluster(4);
  const set = (next: Partial<QuotaAmounts>, pattern = 'shop*') =>
    cluster.call('quota.set', { pattern, ...next });
  await set(limits);
  const specOf = (name: string, over: Partial<ServiceSpec>) =>
    aServiceSpec(name, { ...inStack('shop'), ...over });
  return {
    cluster,
    set,
    specOf,
    create: (name: string, over: Partial<ServiceSpec>) =>
      cluster.call('service.create', { spec: specOf(name, over) }),
    update: (name: string, over: Partial<ServiceSpec>) =>
      cluster.update(name, (spec) => ({ ...spec, ...over })),
    used: async () => (await cluster.call('quota.list', {}))[0]?.used ?? assert.fail('no quota'),
  };
}

describe('what counts against a quota', () => {
  it('the peak of a pod, or its reservation', () => {
    const { container } = aTaskSpec();
    const part = (memoryBytes: number, sidecar = false) => ({
      name: 'c',
      container,
      limits: { memoryBytes },
      sidecar,
    });
    const pod = aTaskSpec({
      resources: { limits: { memoryBytes: 100 } },
      sidecars: [part(10)],
      initContainers: [part(1, true), part(50), part(70)],
    });
    assert.equal(taskAmount(pod, 'memoryBytes'), 111);
    assert.equal(taskAmount({ ...pod, initContainers: [part(1, true), part(500)] }, 'memoryBytes'), 501);
    assert.equal(
      taskAmount(
        { ...pod, resources: { ...pod.resources, reservations: { memoryBytes: 900 } } },
        'memoryBytes',
      ),
      900,
    );
  });

  it('not a service with an empty stack label, which is outside stacks', async () => {
    const { set, create } = await setUp({ tasks: 1 });
    await set({ tasks: 0 }, '*');
    await create('outside', inStack(''));
    await assert.rejects(create('inside', inStack('blog')), /quota \* exceeded/);
  });

  it('nothing of a service that left the stacks, however large it was', async () => {
    const { set, create, update, used } = await setUp({ tasks: 1_000 });
    await create('small', sized(0.001));
    await create('huge', { ...sized(9_000_000), ...replicated(999) });
    await set({ nanoCpus: 1e9 });
    await assert.rejects(update('huge', replicated(1_000)), /exceeded for CPUs/);
    await assert.rejects(update('huge', replicated(-1)), { code: 'INVALID_ARGUMENT' });
    await assert.rejects(update('small', sized(-1)), { code: 'INVALID_ARGUMENT' });
    await assert.rejects(update('small', sized(0)), /requires a CPU limit/);
    await update('huge', inStack('blog'));
    assert.deepEqual(await used(), { tasks: 1, nanoCpus: 1e6, memoryBytes: 0 });
  });

  it('jobs by their concurrency', async () => {
    const { create, used } = await setUp({ tasks: 9 });
    const job = (maxConcurrent: number, totalCompletions: number) => ({
      mode: { kind: 'replicated-job', maxConcurrent, totalCompletions } as const,
    });
    await create('few', job(2, 100));
    await create('short', job(100, 3));
    assert.equal((await used()).tasks, 5);
    await assert.rejects(create('wide', job(5, 5)), /used 5, wanted 10, allowed 9/);
  });

  it('global services by their nodes, drained ones too; a node that joins gets its task and ends growth', async () => {
    const { cluster, create, used } = await setUp({ tasks: 2 });
    const join = (id: string, availability: 'active' | 'drain') =>
      cluster.log.apply([{ kind: 'create', table: 'node', object: aNode(id, { spec: { availability } }) }]);
    join('n2', 'drain');
    await create('agent', { mode: { kind: 'global' } });
    assert.equal((await used()).tasks, 2);
    join('n3', 'active');
    await cluster.run(1);
    assert.deepEqual([(await used()).tasks, cluster.store.count('task')], [3, 2]);
    const task = aTaskSpec({
      placement: { ...aTaskSpec().placement, constraints: ['node.hostname==later'] },
    });
    await assert.rejects(
      create('waiting', { mode: { kind: 'global' }, task }),
      /used 3, wanted 4, allowed 2/,
    );
  });

  it('the large tasks of an update that does not finish', async () => {
    const { cluster, create, update, used } = await setUp({ nanoCpus: 8e9 });
    await create('web', { ...replicated(4), ...sized(2) });
    await cluster.run(1);
    await update('web', sized(0.5, 'stuck'));
    await cluster.run(2);
    assert.equal((await used()).nanoCpus, 8e9);
    await assert.rejects(create('other', sized(6)), /exceeded for CPUs: used 8, wanted 14, allowed 8/);
    await update('web', sized(0.5));
    await cluster.run(20);
    await create('other', sized(6));
  });

  it('the previous spec, while a failure would roll back to it', async () => {
    const { cluster, create, update, used } = await setUp({ tasks: 5 });
    const config = { ...aServiceSpec('').update, failureAction: 'rollback' } as const;
    await create('web', { ...replicated(5), update: config });
    await cluster.run(1);
    await update('web', { ...replicated(1), ...sized(1, 'crash') });
    for (let second = 0; second < 10; second++) {
      await assert.rejects(create('other', replicated(1)), /used 5, wanted 6/);
      await cluster.run(1);
    }
    assert.deepEqual(cluster.service('web').spec.mode, replicated(5).mode);
    await update('web', replicated(2));
    assert.equal((await used()).tasks, 2, 'scaling down frees the room at once');
  });

  it('not the surge of a start-first update', async () => {
    const { cluster, create, update, used } = await setUp({ tasks: 2, nanoCpus: 2e9 });
    await create('web', {
      ...replicated(2),
      ...sized(1),
      update: { ...aServiceSpec('').update, order: 'start-first' },
    });
    await cluster.run(1);
    await update('web', sized(1, 'stuck'));
    await cluster.run(1);
    assert.deepEqual(
      [cluster.store.count('task'), await used()],
      [3, { tasks: 2, nanoCpus: 2e9, memoryBytes: 0 }],
    );
  });
});

describe('admission under quotas', () => {
  it('sums over all matching stacks, and applies every matching quota', async () => {
    const { set, create } = await setUp({ tasks: 5 });
    await set({ tasks: 1 }, '*-test');
    await create('a', replicated(3));
    await assert.rejects(create('b', { ...replicated(3), ...inStack('shop2') }), {
      code: 'FAILED_PRECONDITION',
      message: /^quota shop\* exceeded for tasks: used 3, wanted 6, allowed 5; /,
      details: { reason: 'quota', quota: 'shop*', resource: 'tasks', used: 3, wanted: 6, allowed: 5 },
    });
    await assert.rejects(
      create('b', { ...replicated(2), ...inStack('shop-test') }),
      /quota \*-test exceeded/,
    );
    await create('b', { ...replicated(2), ...inStack('shop2') });
    await create('elsewhere', { ...replicated(50), ...inStack('blog') });
    await create('loose', { ...replicated(50), labels: {} });
  });

  it('refuses scaling, rollbacks, dry runs and a move into the scope', async () => {
    const { cluster, create, update, specOf } = await setUp({ tasks: 4 });
    await create('web', replicated(4));
    await create('loose', { labels: {} });
    await update('web', replicated(1));
    await create('db', replicated(3));
    const exceeded = /exceeded for tasks: used 4/;
    await assert.rejects(update('web', replicated(2)), exceeded);
    await assert.rejects(update('loose', inStack('shop')), exceeded);
    await assert.rejects(
      cluster.call('service.rollback', { ref: 'web', version: cluster.service('web').meta.version }),
      exceeded,
    );
    await assert.rejects(
      cluster.call('service.forecast', { service: null, spec: specOf('new', {}) }),
      exceeded,
    );
    await assert.rejects(
      cluster.call('service.deploy', {
        services: [{ spec: specOf('new', {}), specVersion: null }],
        remove: [],
      }),
      exceeded,
    );
    await cluster.call('service.remove', { ref: 'db' });
    await update('web', replicated(4));
  });

  it('judges a stack as a whole, in its plan too', async () => {
    const { cluster } = await setUp({ tasks: 4 });
    const file = (a: number, b: number) =>
      target(
        `services:\n  a: {image: a, deploy: {replicas: ${a}}}\n  b: {image: b, deploy: {replicas: ${b}}}\n`,
      );
    await assert.rejects(cluster.call('stack.plan', file(3, 2)), /used 0, wanted 5, allowed 4/);
    await assert.rejects(cluster.apply(file(3, 2)), /used 0, wanted 5, allowed 4/);
    assert.equal(cluster.store.count('service'), 0);
    await cluster.apply(file(1, 3));
    await cluster.run(1);
    await cluster.apply(file(3, 1));
  });

  it('refuses the rollback of an atomic deployment whose room was taken', async () => {
    const { cluster, create, used } = await setUp({ tasks: 4 });
    const file = (image: string, replicas: number) =>
      target(`services:\n  a: {image: ${image}, deploy: {replicas: ${replicas}}}\n`);
    await cluster.elect();
    await cluster.apply(file('a', 4));
    await cluster.run(1);
    await cluster.apply(file('stuck', 1), { atomicTimeoutMs: 2_000 });
    await create('other', { ...replicated(3), ...inStack('shop2') });
    await cluster.run(5);
    assert.match(
      cluster.store.get('stack', 'shop')?.atomic?.message ?? '',
      /the rollback failed: quota shop\* exceeded/,
    );
    assert.equal((await used()).tasks, 4);
  });

  it('requires limits of every container, but lets an older service change without growing', async () => {
    const { cluster, set, create, update } = await setUp({ tasks: 9 });
    await create('old', replicated(2));
    assert.equal((await set({ nanoCpus: 9e9 })).servicesWithoutLimits, 1);
    await assert.rejects(
      create('new', {}),
      /requires a CPU limit for service new; set one with deploy.resources.limits.cpus/,
    );
    const { task } = sized(1);
    await assert.rejects(
      create('pod', { task: { ...task, sidecars: [{ name: 'proxy', container: task.container }] } }),
      /its container proxy/,
    );
    await assert.rejects(update('old', replicated(3)), /requires a CPU limit/);
    await update('old', { task: aTaskSpec({ forceUpdate: 1 }) });
    await update('old', sized(1));
    await assert.rejects(update('old', { task: aTaskSpec() }), /requires a CPU limit/);
    assert.equal((await cluster.call('quota.list', {}))[0]?.servicesWithoutLimits, 0);
  });

  it('stops nothing when it is lowered, and passes what does not raise the exceeded resource', async () => {
    const { cluster, set, create, update } = await setUp({ tasks: 9 });
    await create('web', { ...replicated(5), ...sized(1) });
    await set({ tasks: 1, nanoCpus: 20e9 });
    await cluster.run(1);
    assert.equal((await cluster.call('service.inspect', { ref: 'web' })).taskCounts.running, 5);
    await update('web', sized(2, 'web:2'));
    await update('web', replicated(3));
    await assert.rejects(update('web', replicated(4)), /used 3, wanted 4, allowed 1/);
    await cluster.call('quota.remove', { pattern: 'shop*' });
    await update('web', replicated(40));
  });

  it('gives the last room to exactly as many concurrent calls as fit', async () => {
    const { cluster, create, used } = await setUp({ tasks: 7 });
    cluster.log.before = () => setImmediate();
    const results = await Promise.allSettled(Array.from({ length: 20 }, (_, i) => create(`s${i}`, {})));
    assert.deepEqual(
      [results.filter(({ status }) => status === 'fulfilled').length, (await used()).tasks],
      [7, 7],
    );
  });

  it('keeps the room of a cancelled call until its entry has an outcome', async () => {
    const { cluster, create, specOf } = await setUp({ tasks: 1 });
    const [caller, commit] = [new AbortController(), Promise.withResolvers<void>()];
    cluster.log.before = () => {
      caller.abort();
      return commit.promise;
    };
    await assert.rejects(
      runMethod(cluster.context, 'service.create', { spec: specOf('a', {}) }, caller.signal),
      { code: 'OUTCOME_UNKNOWN' },
    );
    await assert.rejects(create('b', {}), /used 1, wanted 2/);
    cluster.log.answers.push({ kind: 'not-leader' });
    commit.resolve();
    await setImmediate();
    await create('b', {});
  });

  it('reads no other service for a change', async (t) => {
    const { cluster, create, used } = await setUp({ tasks: 99 });
    for (let i = 0; i < 30; i++) await create(`s${i}`, {});
    await used();
    const reads = t.mock.method(cluster.store, 'tasksOfService');
    const { id } = await create('last', {});
    assert.deepEqual([...new Set(reads.mock.calls.map((call) => call.arguments[0]))], [id]);
  });

  it('keeps its usage equal to a fresh count, and within the limit, under any changes', async () => {
    const step = fc.record({
      name: fc.constantFrom('a', 'b', 'c'),
      stack: fc.constantFrom('shop', 'shop2', 'blog'),
      replicas: fc.nat(5),
      cpus: fc.constantFrom(1, 2, 3),
      image: fc.constantFrom('ok', 'stuck'),
      removes: fc.nat(6),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
        const { cluster, create, update } = await setUp({ tasks: 6 });
        for (const { name, stack, replicas, cpus, image, removes } of steps) {
          const over = { ...inStack(stack), ...replicated(replicas), ...sized(cpus, image) };
          const exists = cluster.store.byName('service', name) !== undefined;
          const change =
            exists && removes === 0
              ? cluster.call('service.remove', { ref: name })
              : (exists ? update : create)(name, over);
          await change.catch((error: Error) => assert.match(error.message, /^quota shop\* exceeded/));
          await cluster.run(0.5);
          const [quota = assert.fail()] = cluster.store.all('quota');
          const kept = cluster.store.derived(quotaUsage).viewOf(quota);
          assert.deepEqual(kept, new QuotaUsage(cluster.store).viewOf(quota));
          assert.ok(kept.used.tasks <= 6);
        }
      }),
      { numRuns: 30 },
    );
  });
});

describe('quota methods', () => {
  it('refuse bad input', async () => {
    const { cluster, set } = await setUp({ tasks: 1 });
    await assert.rejects(set({}), /needs a limit/);
    for (const tasks of [-1, 1.5, 1e300]) await assert.rejects(set({ tasks }), /whole number of 0 or more/);
    await assert.rejects(set({ tasks: 1 }, 'a b'), /invalid stack pattern/);
    await assert.rejects(cluster.call('quota.remove', { pattern: 'shop' }), { code: 'NOT_FOUND' });
    await assert.rejects(
      new StackCluster(3).call('quota.set', { pattern: 'a', tasks: 1 }),
      /needs feature level 4/,
    );
  });

  it('list for a scoped caller the quotas that can apply to its stacks', async () => {
    const { cluster, set } = await setUp({ tasks: 1 });
    for (const pattern of ['*', 'team-a-web', 'team-b*', '*-test']) await set({ tasks: 1 }, pattern);
    const caller: Caller = { name: 'ci', via: 'token', from: '', role: 'deployer', stacks: ['team-a*'] };
    const listed = (await runMethod(
      { ...cluster.context, caller },
      'quota.list',
      {},
      new AbortController().signal,
    )) as QuotaView[];
    assert.deepEqual(
      listed.map(({ id }) => id),
      ['*', 'team-a-web', '*-test'],
    );
  });

  it('finds that patterns overlap exactly if a name matches both', async () => {
    const names = [''];
    for (const name of names) if (name.length < 8) names.push(`${name}a`, `${name}b`);
    const pattern = fc.string({ unit: fc.constantFrom('a', 'b', '*'), minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(
        pattern,
        pattern,
        (a, b) =>
          patternsOverlap(a, b) === names.some((name) => matchesPattern(a, name) && matchesPattern(b, name)),
      ),
    );
  });
});
