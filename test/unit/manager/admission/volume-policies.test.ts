/** Volume policies through the API: what keeps them, what ends them, and what they refuse. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { composePath } from '../../../../src/presentation/stack-changes.ts';
import { clusterWithTarget, withVolume } from '../../../support/fixtures/backed-up-stack.ts';
import { deriveEvents } from '../../../../src/manager/records/events/core/derive.ts';
import { policyOf } from '../../../../src/manager/state/volume-policy.ts';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { put } from '../../../../src/manager/controllers/volumes/core/records.ts';
import { withDefault } from '../../../../src/manager/controllers/backup-targets/default-target.ts';
import { serviceUses } from '../../../../src/model/settings/levels.ts';

const BACKUP = 'x-backup: { to: offsite, schedule: "@daily" }';
const SINGLE = 'driver: rclone, x-single-writer: true';
const UNDO = '. Deploy your earlier settings again if you did not mean that';
const ENDED = `volume shop_data is no longer backed up (x-backup); its backups stay${UNDO}`;

async function running(keys: string, services?: string) {
  const cluster = clusterWithTarget();
  await cluster.apply(withVolume(keys, services));
  await cluster.run(2);
  return cluster;
}

test('adding, changing and dropping a backup restarts no task, and the diff names the key', async () => {
  const cluster = await running('');
  const tasks = () => Array.from(cluster.store.all('task'), ({ id, status }) => `${id} ${status.state}`);
  const before = tasks();
  await cluster.apply(withVolume(BACKUP));
  await cluster.run(2);
  assert.deepEqual(
    Array.from(cluster.store.all('volume'), ({ required }) => required),
    [true],
  );
  const { changes, warnings } = await cluster.apply(withVolume(BACKUP.replace('daily', 'hourly')));
  assert.deepEqual(
    changes.flatMap(({ fields }) => fields.map(({ path }) => composePath(path))),
    ['volumes.shop_data.x-backup.schedule'],
  );
  assert.deepEqual(warnings, []);
  assert.deepEqual((await cluster.rollBack(1)).warnings, [ENDED]);
  await cluster.run(2);
  assert.deepEqual(tasks(), before);
});

test('a change that will delete backups, or end their consistency, says so', async () => {
  const cluster = await running(BACKUP);
  const longer = BACKUP.replace(' }', ', keep: { last: 10, daily: 30, weekly: 4, monthly: 6, yearly: 5 } }');
  assert.deepEqual((await cluster.apply(withVolume(longer))).warnings, []);
  assert.deepEqual((await cluster.apply(withVolume(BACKUP))).warnings, [
    `volume shop_data keeps fewer backups (daily from 30 to 7, yearly from 5 to 0); its next backup deletes the others${UNDO}`,
  ]);
  assert.deepEqual((await cluster.apply(withVolume(`${BACKUP}, x-capture: { mode: live }`))).warnings, [
    `volume shop_data is now captured while its writers run, so its backups and copies may be inconsistent${UNDO}`,
  ]);
});

test('a rollback of the service and pruning say what they end, unless another service has the policy', async () => {
  const cluster = await running(BACKUP);
  await cluster.apply(withVolume(`${BACKUP}, x-copies: {}`));
  const { warnings } = await cluster.call('service.rollback', {
    ref: 'shop_db',
    version: cluster.service('shop_db').meta.version,
  });
  assert.deepEqual(warnings, [`volume shop_data no longer has standby copies (x-copies)${UNDO}`]);
  const renamed = withVolume(BACKUP, 'pg: { image: db, volumes: [data:/d] }');
  assert.deepEqual((await cluster.apply(renamed, { prune: true })).warnings, []);
  assert.deepEqual((await cluster.apply(withVolume('', 'web: { image: a }'), { prune: true })).warnings, [
    ENDED,
  ]);
});

test('an update that omits the policies keeps them; an empty list or dropping the mount ends them', async () => {
  const cluster = await running(BACKUP);
  const { spec } = cluster.service('shop_db');
  const { volumePolicies: _unknown, ...older } = spec;
  const { volumeAffinity: _alsoUnknown, ...placement } = spec.task.placement;
  await cluster.update('shop_db', () => ({ ...older, task: { ...spec.task, placement } }));
  assert.deepEqual(cluster.service('shop_db').spec, spec);
  const unmounted = { task: { ...spec.task, container: { ...spec.task.container, mounts: [] } } };
  const left = 'shop_db no longer has volume shop_data at /data. If it needs that data, mount it there again';
  for (const change of [{ volumePolicies: [] }, unmounted]) {
    const { version } = cluster.service('shop_db').meta;
    const updated = await cluster.call('service.update', {
      ref: 'shop_db',
      version,
      spec: { ...spec, ...change },
    });
    const warnings = change === unmounted ? [ENDED, left] : [ENDED];
    assert.deepEqual([updated.spec.volumePolicies, updated.warnings], [undefined, warnings]);
    await cluster.update('shop_db', () => spec);
  }
  await assert.rejects(
    cluster.update('shop_db', () => ({ ...spec, volumePolicies: [{ source: 'typo' }] })),
    /typo is not a named volume/,
  );
});

test('a deployment by the CLI of 0.2.0 keeps the policies, and one of a file without them does not', async () => {
  const cluster = await running(`${BACKUP}, x-single-writer: true`);
  const { spec } = cluster.service('shop_db');
  const older = (services?: string) => {
    const sent = withVolume('', services);
    const origins = { 'service/shop_db': 'compose.yml:1: services.db' };
    return cluster.apply({ ...sent, definition: sent.definition && { ...sent.definition, origins } });
  };
  await older();
  assert.deepEqual(cluster.service('shop_db').spec, spec);
  await assert.rejects(
    older('db: { image: db, volumes: [data:/data], deploy: { replicas: 2 } }'),
    /single writer/,
  );
  assert.equal((await cluster.apply(withVolume(''))).warnings[0], ENDED);
});

test('the policy of a name with the slot applies to the volume of each slot', async () => {
  const { store } = await running(
    `name: "d-{{.Task.Slot}}", ${BACKUP}`,
    'db: { image: db, volumes: [data:/d], deploy: { replicas: 2 } }',
  );
  assert.deepEqual(
    ['d-1', 'd-2', 'd-x'].map((name) => policyOf(store, { name })?.backup?.to),
    ['offsite', 'offsite', undefined],
  );
});

test('an unknown target, a contradiction and an unfenced writer are refused', async () => {
  const cluster = await running(`${BACKUP}, x-copies: { failover: { after: 1m, max_loss: 1h } }`);
  await assert.rejects(
    cluster.apply(withVolume('x-backup: { to: nowhere }')),
    /backup target nowhere not found/,
  );
  const other = (keys: string) =>
    cluster.apply(withVolume(`name: shop_data, external: true, ${keys}`, undefined, 'blog'));
  await assert.rejects(
    other('x-backup: { to: offsite }'),
    /blog_db and another stack's service disagree on its backup/,
  );
  await assert.rejects(other(''), /blog_db writes it, and automatic failover needs/);
});

test('a single writer gets no second replica or service', async () => {
  const cluster = await running(SINGLE);
  await assert.rejects(
    cluster.update('shop_db', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 2 } })),
    /2 replicas would write it/,
  );
  const other = (mode: string) =>
    cluster.apply(
      withVolume('name: shop_data, external: true', `web: { image: a, volumes: [data:/d:${mode}] }`, 'blog'),
    );
  await assert.rejects(other('rw'), /single writer/);
  await other('ro');
});

test('of two single writers that are created at once, one is refused', async () => {
  const cluster = clusterWithTarget();
  const spec = withVolume(SINGLE).definition?.services[0] ?? assert.fail();
  const results = await Promise.allSettled(
    ['a', 'b'].map((name) =>
      cluster.call('service.create', { spec: { ...spec, name, task: { ...spec.task, networks: [] } } }),
    ),
  );
  assert.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
});

test('the single writer changes only once the former one has stopped, or under its claim', async () => {
  const cluster = await running(SINGLE);
  const next = 'pg: { image: db, volumes: [data:/d] }';
  await assert.rejects(
    cluster.apply(withVolume(SINGLE, `db: { image: db }, ${next}`)),
    /former writer may still run/,
  );
  await cluster.apply(withVolume(SINGLE, next), { prune: true });
  await cluster.run(0.25);
  const states = () =>
    Array.from(cluster.store.tasksOfService(cluster.service('shop_pg').id), ({ status }) => status.state);
  assert.ok(!states().includes('running'));
  await cluster.run(3);
  assert.deepEqual(states(), ['running']);
});

for (const isAtomic of [false, true])
  test(`the automatic rollback of a ${isAtomic ? 'stack' : 'service'} says what it ends, in its status and its alert`, async () => {
    const cluster = await running('');
    await cluster.elect();
    const { log, store } = cluster;
    const [{ onApplied }, alerts] = [log, [] as string[]];
    log.onApplied = (changes) => {
      for (const { alert, message } of deriveEvents(store, changes, { index: store.index, at: log.nowMs }))
        if (alert === 'update-failed') alerts.push(message);
      onApplied?.(changes);
    };
    const update = `update_config: { failure_action: ${isAtomic ? 'pause' : 'rollback'} }`;
    const failing = withVolume(BACKUP, `db: { image: crash, volumes: [data:/data], deploy: { ${update} } }`);
    await cluster.apply(failing, isAtomic ? { atomicTimeoutMs: 20_000 } : {});
    await cluster.run(30);
    const { atomic } = await cluster.call('stack.inspect', { stack: 'shop' });
    const { conditions } = await cluster.call('service.inspect', { ref: 'shop_db' });
    const status = atomic ?? conditions?.find(({ type }) => type === 'UpdateInterrupted');
    for (const text of [status?.message ?? '', alerts.join()])
      assert.ok(text.includes(`; warning: ${ENDED}`), text);
  });

test('a deployment says that a bind mount rules copies out', async () => {
  const { warnings } = await clusterWithTarget().apply(
    withVolume('x-copies: {}', 'db: { image: db, volumes: [data:/data, "/srv/conf:/conf:ro"] }'),
  );
  assert.match(warnings.join(), /shop_data gets no standby copy while shop_db also uses .srv.conf/);
});

test('a policy without a target needs the default, and changes under the default say what they end', async () => {
  const cluster = await running(BACKUP);
  const warningsOf = async (keys: string) => (await cluster.apply(withVolume(keys))).warnings;
  cluster.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  await assert.rejects(warningsOf('x-backup: true'), /none is the default/);
  const target = cluster.store.get('backupTarget', 'offsite') ?? assert.fail();
  cluster.log.apply([put('backupTarget', withDefault(cluster.store, target, { default: true }, 0))]);
  assert.deepEqual(await warningsOf('x-backup: { exclude: [tmp] }'), []);
  assert.deepEqual(await warningsOf(''), [
    `volume shop_data falls back to the default policy of offsite; its backups stay${UNDO}`,
  ]);
  assert.deepEqual(await warningsOf('x-backup: false'), [ENDED]);
  assert.equal(policyOf(cluster.store, { name: 'shop_data' })?.backup, undefined);
  assert.ok(
    serviceUses.some((use) => use.level === LEVEL_0_4 && use.isUsed(cluster.service('shop_db').spec)),
  );
  await cluster.rollBack(3);
  assert.equal(policyOf(cluster.store, { name: 'shop_data' })?.backup?.to, 'offsite');
});
