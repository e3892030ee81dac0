/** The record of a change: committed with it, once, without secrets, and bounded. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { recordingRollbacks } from '../../../../../src/manager/records/audit/changes.ts';
import { DIFFERENCE_LENGTH_MAX, differenceOf } from '../../../../../src/manager/records/audit/difference.ts';
import { tableRules } from '../../../../../src/manager/records/audit/tables.ts';
import { isLeaderMethod } from '../../../../../src/manager/api/methods.ts';
import { BATCH_BYTES_MAX } from '../../../../../src/manager/state/actions.ts';
import { encodeBatch } from '../../../../../src/manager/state/codec.ts';
import { automaticRollback } from '../../../../../src/manager/planning/update/start.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { contracts } from '../../../../../src/model/access/permissions.ts';
import { defaultContainerSpec } from '../../../../../src/model/defaults.ts';
import { tableNames } from '../../../../../src/model/objects.ts';
import { aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { object as document, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { makeTask } from '../../../../support/fixtures/planner.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { TeamCluster } from '../../../../support/fixtures/team-cluster.ts';

const KEY = 'key-of-this-deployment';
const records = async (cluster: StackCluster) => (await cluster.call('audit.list', {})).records;
const container = (over = {}) => ({ ...defaultContainerSpec, image: 'web:1', ...over });
const web = (over = {}, task = {}) =>
  aServiceSpec('web', { task: aTaskSpec({ container: container(over), ...task }) });

it('states who changed which field of what, in the entry of the change', async () => {
  const cluster = new StackCluster(4);
  await cluster.apply(target('services: {web: {image: "web:1", environment: {A: one}}}'));
  await cluster.update('shop_web', (spec) => ({
    ...spec,
    labels: { ...spec.labels, env: 'prod' },
    task: { ...spec.task, container: { ...spec.task.container, image: 'web:2', env: ['A=two'] } },
  }));
  const { id, meta } = cluster.service('shop_web');
  const { cursor, ...record } = (await records(cluster)).at(-1);
  assert.ok(cursor.startsWith(`${meta.version}-`));
  assert.deepEqual(record, {
    kind: 'change',
    at: cluster.log.nowMs,
    caller: { name: 'local', role: 'admin', via: 'socket', from: 'unix socket' },
    operation: 'service.update',
    outcome: 'succeeded',
    stack: 'shop',
    objects: [
      {
        kind: 'service',
        id,
        name: 'shop_web',
        action: 'update',
        fields: [
          { path: ['labels', 'env'], new: 'prod' },
          { path: ['task', 'container', 'image'], old: 'web:1', new: 'web:2' },
          { path: ['task', 'container', 'env', 'A'], masked: true },
        ],
      },
    ],
  });
});

it('records nothing below feature level 4, and says why', async () => {
  const cluster = new StackCluster(3);
  await cluster.call('service.create', { spec: web() });
  assert.equal(cluster.store.count('audit'), 0);
  await assert.rejects(records(cluster), /the audit log needs feature level 4/);
});

it('a change and its one record are both there or both absent, wherever the leader is lost', async () => {
  const property = fc.property(fc.nat(3), fc.nat(3), fc.boolean(), async (count, stop, isCommitted) => {
    const cluster = new StackCluster(4);
    const small = target('services: {web: {image: new}}');
    const configs = Array.from({ length: count }, (_, at) => ({
      name: `c${at}`,
      labels: {},
      data: 'QUJD'.repeat(200_000),
    }));
    const apply = () =>
      cluster.apply({ ...small, definition: { ...small.definition, configs } }, { once: KEY });
    const propose = cluster.log.propose.bind(cluster.log);
    let proposals = 0;
    cluster.log.propose = async (actions, signal, once) => {
      if (proposals++ !== stop) return await propose(actions, signal, once);
      if (isCommitted) await propose(actions, signal, once);
      return { kind: 'unknown', reason: 'the leader died' };
    };
    await apply().catch((error) => assert.equal(error.code, 'OUTCOME_UNKNOWN'));
    assert.equal(cluster.store.count('audit'), cluster.store.count('service'));
    // The first retry may be the proposal that is lost.
    await apply().catch(apply);
    const [record, ...others] = await records(cluster);
    assert.deepEqual(others, []);
    assert.equal(record.objects.filter(({ kind }) => kind === 'config').length, count);
    assert.equal(cluster.store.outcome(KEY)?.table, 'stack');
  });
  await fc.assert(property, { numRuns: 25 });
});

it('a change that just fits a log entry still does with its record', async () => {
  const spec = (length: number) =>
    web({ args: Array.from({ length: 20 }, (_, at) => 'a'.repeat(at === 0 ? length : 73_000)) });
  const older = new StackCluster(3);
  await older.call('service.create', { spec: spec(70_000) });
  const room =
    BATCH_BYTES_MAX - encodeBatch({ at: older.log.nowMs, actions: older.log.batches.at(-1) }).length;
  const cluster = new StackCluster(4);
  await cluster.call('service.create', { spec: spec(70_000 + room) });
  assert.ok(encodeBatch({ at: 0, actions: cluster.log.batches.at(-1) }).length > BATCH_BYTES_MAX);
  assert.equal(cluster.store.count('audit'), 1);
});

it('bounds the record of a large change', async () => {
  const cluster = new StackCluster(4);
  const services = Array.from(
    { length: 200 },
    (_, at) => `s${at}: {image: a, command: ${'x'.repeat(2_000)}}`,
  );
  await cluster.apply(target(`services: {${services.join()}}`));
  const [record] = await records(cluster);
  assert.deepEqual([record.truncated, record.stack], [true, 'shop']);
  assert.ok(JSON.stringify(record).length < 2.3 * DIFFERENCE_LENGTH_MAX);
});

it("records swarmd's own rollbacks, and no task churn", async () => {
  const cluster = new StackCluster(4);
  await cluster.elect();
  await cluster.apply(target('services: {web: {image: good}}'));
  await cluster.run(8);
  await cluster.apply(target('services: {web: {image: crash}}'), { atomicTimeoutMs: 20_000 });
  await cluster.run(30);
  await cluster.update('shop_web', (spec) => ({ ...spec, labels: { ...spec.labels, new: 'label' } }));
  const service = cluster.service('shop_web');
  const proposer = recordingRollbacks(cluster.context);
  for (const object of [automaticRollback(service, 't', 1), null]) {
    const current = cluster.service('shop_web');
    const action = {
      kind: 'update',
      table: 'service',
      object: object ?? current,
      expect: current.meta.version,
    };
    await proposer.propose([action], new AbortController().signal);
  }
  assert.deepEqual(
    (await records(cluster)).map(({ caller, operation }) => `${caller.name} ${operation}`),
    [
      'local stack.apply',
      'local stack.apply',
      'atomic-rollback stack.apply',
      'local service.update',
      'updater service.rollback',
    ],
  );
});

it('masks every field that a table does not list, with the keys inside it', () => {
  const { store } = new StackCluster(4);
  for (const table of tableNames) {
    const object = {
      id: 'x',
      spec: { name: 'x', labels: {} },
      name: 'x',
      pushedAs: 'x',
      volumes: [{ name: 'x' }],
      description: { hostname: 'x' },
    };
    const fields = {
      ...object,
      later: { PLANTED: 'PLANTED' },
      hash: 'PLANTED',
      url: 'PLANTED',
      clientSecret: 'PLANTED',
    };
    const { objects } = differenceOf(store, [{ kind: 'create', table, object: fields }]);
    assert.equal(objects.length, tableRules[table] === null ? 0 : 1);
    assert.doesNotMatch(JSON.stringify(objects), /PLANTED/, table);
  }
});

/** Methods that change the state, but need more than a cluster in memory. Those with secrets are in following.test.ts and sign-in.test.ts;
 * canary-stacks.test.ts has the promotion, and ../frameworks/access.test.ts the calls of frameworks.
 * project-data.test.ts deletes volumes, and integration/backup-targets.test.ts has the targets. `task.remove` and
 * `kubernetes.write` are below, and e2e/stacks/application.test.ts has `task.control`.
 * volumes/stacks.test.ts has the backups of stacks, and kubernetes/evictions.test.ts the evictions. */
const ELSEWHERE =
  /^stack\.(backup|restore|cancel)$|^(?:task\.(?:remove|control)|kubernetes\.(?:write|evict)|source\.|backup-target\.|framework\.|image\.|oidc\.|trust\.|network\.(?:dis)?connect$|volume\.(?!abandon)|webhook\.test$|service\.promote$|certificate\.retry$)/;

it('records the removal of a task, once', async () => {
  const cluster = new StackCluster(8);
  const { id } = await cluster.call('service.create', { spec: web() });
  const task = makeTask('t1', { service: id, serviceAnnotations: { name: 'web', labels: {} } });
  cluster.log.apply([{ kind: 'create', table: 'task', object: task }]);
  for (const ref of ['web.1', 't1']) await cluster.call('task.remove', { ref });
  const removals = (await records(cluster)).filter(({ operation }) => operation === 'task.remove');
  assert.deepEqual(
    removals.map(({ objects }) => objects),
    [[{ kind: 'task', id: 't1', name: 'web.1', action: 'remove' }]],
  );
});

it('records each write of a Kubernetes object, once, without its values', async () => {
  const cluster = new KubernetesCluster();
  const objects = (value: string) => [
    document('Secret', 'login', { stringData: { password: value } }),
    document('ConfigMap', 'settings', { data: { url: value } }),
    workload('Deployment', 'web', {}, podSpec({ env: [{ name: 'A', value }], args: ['--password', value] })),
  ];
  const [first, second] = [objects('planted-first'), objects('planted-second')];
  for (const one of [...first, ...second]) await cluster.put(one);
  for (const one of second.toReversed()) await cluster.delete(one);
  const all = await records(cluster);
  assert.deepEqual(
    all.map(({ operation }) => operation),
    Array(9).fill('kubernetes.write'),
  );
  assert.doesNotMatch(JSON.stringify(all), /planted|cGxhbnRlZC/);
});

it('every method leaves a record, and none has a secret that was sent or made', async () => {
  const root = await createCertificateAuthority({ clusterId: 'cluster', nowMs: 1_000 });
  const word = fc.stringMatching(/^[a-z]{12}$/);
  await fc.assert(
    fc.property(word, async (planted) => {
      const cluster = new StackCluster(4);
      const [stored] = cluster.store.all('cluster');
      const object = { ...stored, rootCertificatePem: root.certificatePem, rootKeyPem: root.privateKeyPem };
      object.joinSecrets = { manager: 'm'.repeat(25), worker: 'w'.repeat(25) };
      cluster.log.apply([{ kind: 'update', table: 'cluster', object, expect: stored.meta.version }]);
      const data = Buffer.from(planted).toString('base64');
      const auth = Buffer.from(JSON.stringify({ username: 'u', password: planted })).toString('base64url');
      // The last test of this file has this method, which needs a higher level.
      const called = new Set<string>(['stack.deleteLogs']);
      const call = async (method, params) => {
        const before = cluster.store.count('audit');
        const result = await cluster.call(method, params);
        assert.equal(cluster.store.count('audit'), before + 1, method);
        called.add(method);
        return result;
      };
      const lost = { id: 'data-1', meta: stored.meta, nodeId: 'gone' };
      cluster.log.apply([{ kind: 'create', table: 'volume', object: lost }]);
      await call('volume.abandon', { name: 'data-1' });
      const version = (table, name) =>
        (cluster.store.byName(table, name) ?? cluster.store.get(table, name)).meta.version;
      const secretive = (suffix: string) => {
        const value = planted + suffix;
        const volume = { driver: 'nfs', driverOptions: { anything: value } };
        const own = {
          env: [`PLAIN=${value}`],
          args: ['--password', value],
          labels: { link: `https://${value}@host/path?sig=${value}`, 'api-token': value },
          mounts: [{ type: 'volume', source: 'vol', target: '/v', readOnly: false, volume }],
          probes: { readiness: { action: { kind: 'http', port: 80, headers: { 'X-Any': value } } } },
        };
        const sidecars = [{ name: 'labels', container: container({ env: own.env }) }];
        const spec = web(own, { sidecars, logDriver: { name: 'splunk', options: { any: value } } });
        return { ...spec, dockerEcho: JSON.stringify({ value }) };
      };
      await call('service.create', { spec: secretive('1'), registryAuth: auth });
      await call('service.update', { ref: 'web', version: version('service', 'web'), spec: secretive('2') });
      await call('service.rollback', { ref: 'web', version: version('service', 'web') });
      await call('service.remove', { ref: 'web' });
      const job = {
        ...secretive('3'),
        mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 },
      };
      const plain = {
        ...job,
        task: {
          ...aTaskSpec({ container: container({ env: [`A=${planted}`] }) }),
          restart: { ...job.task.restart, condition: 'none' },
        },
      };
      await call('service.deploy', {
        services: [{ spec: plain, specVersion: null, registryAuth: auth }],
        remove: [],
      });
      await call('service.run', { ref: 'web', replace: true });
      for (const kind of ['secret', 'config']) {
        await call(`${kind}.create`, { spec: { name: 'file', labels: {}, data } });
        await call(`${kind}.update`, {
          ref: 'file',
          version: version(kind, 'file'),
          labels: { a: 'b' },
          data,
        });
        await call(`${kind}.remove`, { ref: 'file' });
      }
      await call('network.create', {
        spec: { name: 'net', driver: 'bridge', driverOptions: { any: planted } },
      });
      await call('network.remove', { ref: 'net' });
      const file =
        'services: {db: {image: a, secrets: [s], environment: {B: "${S}"}}}\nsecrets: {s: {environment: S}}';
      await call('stack.apply', {
        ...target(file, { S: planted }),
        digest: null,
        registryAuth: { shop_db: auth },
      });
      await call('stack.remove', { stack: 'shop' });
      const { spec } = cluster.store.get('node', 'n1');
      await call('node.update', {
        ref: 'n1',
        version: version('node', 'n1'),
        spec: { ...spec, availability: 'drain' },
      });
      const settings = { ...cluster.store.get('cluster', 'cluster').spec, autolock: true };
      await call('cluster.update', { version: version('cluster', 'cluster'), spec: settings });
      const { unlockKey } = await call('cluster.unlock-key', { rotate: true });
      const { token } = await call('identity.create', { name: 'ci', role: 'viewer' });
      const [{ hash }] = cluster.store.all('identity');
      await call('identity.remove', { ref: 'ci' });
      await call('identity.revoke-legacy', { serial: 'ab12'.repeat(8) });
      const { secret } = await call('webhook.create', {
        name: 'hook',
        url: `https://hooks.invalid/${planted}`,
      });
      await call('webhook.remove', { name: 'hook' });
      const join = await call('join-token.issue', { role: 'worker', name: 'rack' });
      const [{ hash: joinHash }] = cluster.store.all('joinToken');
      await call('join-token.revoke', { name: 'rack' });
      await call('quota.set', { pattern: 'a*', tasks: 1 });
      await call('quota.remove', { pattern: 'a*' });
      await call('grant.add', { stack: 'a', allows: ['privileged'] });
      await call('grant.remove', { stack: 'a', allows: ['privileged'] });
      await call('cluster.tokens', { rotate: 'worker' });
      await call('cluster.rotate-root', {});
      const absent = cluster.store.get('node', 'n1');
      const down = { ...absent, status: { ...absent.status, state: 'down' } };
      cluster.log.apply([{ kind: 'update', table: 'node', object: down, expect: absent.meta.version }]);
      await call('node.readmit', { ref: 'n1' });
      await call('node.remove', { ref: 'n1', force: true });
      const [{ joinSecrets }] = cluster.store.all('cluster');

      const text = JSON.stringify(cluster.store.all('audit'));
      for (const value of [
        planted,
        data,
        auth,
        unlockKey,
        token,
        hash,
        secret,
        join.token,
        joinHash,
        joinSecrets.worker,
      ])
        assert.ok(value.length >= 12 && !text.includes(value), value);
      assert.doesNotMatch(text, /PRIVATE KEY/);
      const changes = Object.entries(contracts).filter(
        ([name, { effect }]) => effect === 'change' && isLeaderMethod(name),
      );
      assert.deepEqual(
        changes.map(([name]) => name).filter((name) => !called.has(name) && !ELSEWHERE.test(name)),
        [],
      );
    }),
    { numRuns: 5 },
  );
});

it('records a deletion of kept logs, which a deployer may ask for its own stacks', async () => {
  const cluster = new TeamCluster(LEVEL_0_5);
  const deployer = { ...LOCAL_ADMIN, role: 'deployer', stacks: ['shop'] } as const;
  await assert.rejects(cluster.as(deployer, 'stack.deleteLogs', { stack: 'blog' }), {
    code: 'PERMISSION_DENIED',
  });
  const before = cluster.store.count('audit');
  await cluster.call('stack.deleteLogs', { stack: 'blog' });
  await cluster.as(deployer, 'stack.deleteLogs', { stack: 'shop', services: ['shop_web'] });
  assert.equal(cluster.store.count('audit'), before + 2);
  const [{ logDeletions }] = cluster.store.all('cluster');
  assert.partialDeepStrictEqual(logDeletions, [{ stack: 'blog' }, { stack: 'shop', service: 'shop_web' }]);
});
