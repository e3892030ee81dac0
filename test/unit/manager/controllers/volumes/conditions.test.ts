/** Data at risk, from the rule to alerts, metrics, `doctor` and `whatif`, with a fake clock. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { VolumeAlerter } from '../../../../../src/manager/controllers/volumes/alerter.ts';
import { dataChecks, volumeMetrics } from '../../../../../src/manager/controllers/volumes/core/reports.ts';
import { deriveEvents } from '../../../../../src/manager/records/events/core/derive.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import type { TableName, Tables } from '../../../../../src/model/objects.ts';
import { owedHookWarning } from '../../../../../src/model/status/texts.ts';
import { forecastNotes } from '../../../../../src/presentation/forecast.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { clusterWithTarget, withVolume } from '../../../../support/fixtures/backed-up-stack.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { recordingLogger } from '../../../../support/fixtures/manager.ts';
import { isRecorded } from '../../../../../src/manager/records/history/recorded-tables.ts';
import { withAudit } from '../../../../../src/manager/records/audit/changes.ts';
import { Affected } from '../../../../../src/manager/records/summary/affected.ts';
import { serviceSummary } from '../../../../../src/model/summary/service.ts';
import { planForgetting } from '../../../../../src/manager/controllers/volumes/core/retention.ts';

const [N1, N2] = ['n1' as NodeId, 'n2' as NodeId];
const HOURLY = 'x-backup: { to: offsite, schedule: "@hourly" }';

/** Volume `shop_data` is on n1, and is managed from midnight on. */
async function setUp(t: TestContext, keys: string) {
  const cluster = clusterWithTarget();
  const { log, store } = cluster;
  await cluster.apply(withVolume(keys));
  await cluster.run(2);
  log.nowMs = Date.UTC(2040, 0, 1);
  const clock = new ManualClock(log.nowMs);
  const lead = () => new VolumeAlerter(cluster.context, { clock, log: recordingLogger([]) });
  let alerter = lead();
  t.after(() => alerter.stop());
  const events: HistoryEvent[] = [];
  log.onApplied = (changes) => {
    events.push(...deriveEvents(store, changes, { index: store.index, at: log.nowMs }));
    alerter.changed(changes);
  };
  const put = <T extends TableName>(table: T, id: string, fields: Partial<Tables[T]>): void => {
    const old = store.get(table, id);
    const object = { id, meta: NEW_META, ...old, ...fields };
    const action = { kind: old ? 'update' : 'create', table, object, expect: old?.meta.version };
    assert.equal(log.apply([action as Action]).kind, 'applied');
  };
  put('node', N2, aNode(N2));
  put('managedVolume', 'v', {
    name: 'shop_data',
    stack: 'shop',
    nodeId: N1,
    hostname: 'one',
    epoch: 1,
    copies: [],
    formerNodes: [],
    failures: {},
  });
  const capture = () => ({ snapshot: 's', at: log.nowMs, sizeBytes: 1, operationId: 'o' });
  return {
    cluster,
    events,
    put,
    backUp: (id: string, target = 'offsite') =>
      put('volumeBackup', id, { ...capture(), volumeId: 'v', target }),
    copy: () => put('managedVolume', 'v', { copies: [{ ...capture(), nodeId: N2, epoch: 1 }] }),
    begin: (kind: Tables['volumeOperation']['kind'], toNode = N1) =>
      put('volumeOperation', kind, {
        kind,
        cause: 'policy',
        stack: 'shop',
        volumes: [{ id: 'v', name: 'shop_data' }],
        fromNode: N1,
        toNode,
        phase: 'working',
      }),
    alerts: () => events.filter(({ alert }) => alert === 'data').map(({ action }) => action),
    conditions: async () =>
      (await cluster.call('service.inspect', { ref: 'shop_db' })).conditions
        ?.slice(1)
        .map(({ type, reason }) => `${type} ${reason}`),
    async pass(minutes: number): Promise<void> {
      for (let minute = 0; minute < minutes; minute++) {
        log.nowMs += 60_000;
        clock.advance(60_000);
        await setImmediate();
      }
    },
    async elect(): Promise<void> {
      await alerter.stop();
      alerter = lead();
    },
  };
}

test('a backup that never happens raises one alert across leaders, and another after a success', async (t) => {
  const { pass, conditions, alerts, elect, backUp, events } = await setUp(t, HOURLY);
  await pass(119);
  assert.deepEqual([await conditions(), alerts()], [[], []]);
  await pass(1);
  assert.deepEqual([await conditions(), alerts()], [['BackupOverdue Missing'], ['backup-overdue']]);
  await elect();
  backUp('elsewhere', 'other');
  await pass(60);
  assert.deepEqual([await conditions(), alerts()], [['BackupOverdue Missing'], ['backup-overdue']]);
  backUp('b');
  await pass(119);
  assert.deepEqual([await conditions(), events.at(-1)?.action], [[], 'resolved']);
  await elect();
  await pass(1);
  assert.deepEqual([await conditions(), alerts().length], [['BackupOverdue TooOld'], 2]);
  assert.match(events.at(-1)?.message ?? '', /shop_data on one at offsite is 2 h old/);
});

test('forgetting the backups of a removed volume raises one alert, which says where they stay', async (t) => {
  const { alerts, backUp, put, events, cluster } = await setUp(t, HOURLY);
  for (const id of ['a', 'b']) backUp(id);
  put('managedVolume', 'v', { removed: true });
  for (const limit of [1, 0]) cluster.log.apply(planForgetting(cluster.store, limit));
  assert.deepEqual([cluster.store.count('volumeBackup'), alerts()], [0, ['backups-forgotten']]);
  assert.match(events.at(-1)?.message ?? '', /at offsite below volumes\/shop_data\//);
});

test('a damaged backup does not count, in doctor and metrics either', async (t) => {
  const {
    pass,
    alerts,
    backUp,
    put,
    cluster: { store, log },
  } = await setUp(t, HOURLY);
  const first = log.nowMs;
  backUp('a');
  await pass(60);
  backUp('b');
  await pass(70);
  const findings = () => dataChecks(store, log.nowMs).map(({ status }) => status);
  assert.deepEqual(findings(), ['ok']);
  put('volumeBackup', 'b', { verified: { at: log.nowMs, error: 'a damaged pack' } });
  await pass(1);
  assert.deepEqual([findings(), alerts()], [['fault'], ['backup-damaged', 'backup-overdue']]);
  const metrics = volumeMetrics(store, log.nowMs);
  const labels = ['shop_data', 'one', N1];
  assert.deepEqual(metrics.swarmd_volume_last_backup_timestamp_seconds, [[first / 1_000, ...labels]]);
  assert.deepEqual(metrics.swarmd_volume_condition, [
    [1, ...labels, 'BackupOverdue'],
    [0, ...labels, 'CopyStale'],
    [0, ...labels, 'VolumeLost'],
    [0, ...labels, 'BackupHookFailed'],
  ]);
});

test("the cluster's backup becomes overdue too, but none that is only on demand", async (t) => {
  const { pass, alerts, put, events, cluster } = await setUp(t, 'x-backup: { to: offsite }');
  put('backupTarget', 'offsite', {
    cluster: { schedule: '@hourly', keep: { last: 1 } },
    clusterBackup: { at: cluster.log.nowMs, index: 1, snapshot: 's' },
  });
  await pass(119);
  assert.deepEqual(alerts(), []);
  await pass(600);
  assert.deepEqual([alerts(), events.at(-1)?.kind], [['backup-overdue'], 'backup-target']);
});

test("a failed verification of the cluster's backups is one alert and a finding, until one passes", async (t) => {
  const { pass, alerts, put, events, elect, cluster } = await setUp(
    t,
    'x-backup: { to: offsite, schedule: "@yearly" }',
  );
  const verify = async (error: string) => {
    const at = cluster.log.nowMs;
    put('backupTarget', 'offsite', {
      cluster: { schedule: '@daily', keep: { last: 1 } },
      clusterBackup: { at, index: 1, snapshot: 's' },
      clusterVerified: { at, error },
    });
    await pass(1);
    return [alerts(), dataChecks(cluster.store, at).map(({ status }) => status)];
  };
  assert.deepEqual(await verify(''), [[], ['ok']]);
  assert.deepEqual(await verify('private'), [['backup-overdue'], ['fault']]);
  assert.match(events.at(-1)?.message ?? '', /cluster at offsite are damaged.*backup-target save offsite/);
  await elect();
  assert.deepEqual(await verify('private'), [['backup-overdue'], ['fault']]);
  assert.deepEqual(await verify(''), [['backup-overdue'], ['ok']]);
  assert.equal(events.at(-1)?.action, 'resolved');
  assert.doesNotMatch(JSON.stringify(events), /private/);
});

test('the first copy has an hour before its alert, and a later one two intervals', async (t) => {
  const { pass, alerts, begin, copy, conditions } = await setUp(t, 'x-copies: { every: 5m }');
  begin('copy');
  await pass(59);
  assert.deepEqual([await conditions(), alerts()], [['CopyStale Missing'], []]);
  await pass(1);
  copy();
  await pass(9);
  assert.deepEqual([await conditions(), alerts()], [[], ['copy-stale']]);
  await pass(1);
  assert.deepEqual([await conditions(), alerts().length], [['CopyStale TooOld'], 2]);
});

test('whatif tells of an automatic failover while a copy qualifies', async (t) => {
  const { pass, copy, cluster } = await setUp(t, 'x-copies: { failover: { after: 2m, max_loss: 10m } }');
  const whatIf = async () =>
    forecastNotes(await cluster.call('node.forecast', { lose: [N1], drain: [] })).join();
  copy();
  assert.match(await whatIf(), /fail over to the copy after 2 min/);
  await pass(11);
  assert.doesNotMatch(await whatIf(), /fail over/);
});

test('whatif names what would be left, and so does the alert of a loss, until the data is given up', async (t) => {
  const { pass, alerts, backUp, copy, conditions, cluster, put, events } = await setUp(
    t,
    `${HOURLY}, x-copies: {}`,
  );
  backUp('b');
  await pass(4);
  copy();
  await pass(3);
  const whatIf = async (...lose: string[]) =>
    forecastNotes(await cluster.call('node.forecast', { lose, drain: [] })).join('\n');
  assert.match(
    await whatIf(N1),
    /volume shop_data on .* leaving a copy that is 3 min old and a backup that is 7 min old$/m,
  );
  assert.match(await whatIf(N1, N2), /leaving no copy and a backup/);
  assert.equal(await whatIf(N2), '');
  put('node', N1, { status: { ...aNode(N1).status, state: 'down' } });
  await pass(200);
  assert.deepEqual([await conditions(), alerts()], [['VolumeLost NodeDown'], ['lost']]);
  assert.match(
    events.at(-1)?.message ?? '',
    /copy that is 4 min old and lose newer writes, run "swarmd volume failover shop_data"/,
  );
  await cluster.call('volume.abandon', { name: 'shop_data', node: null });
  assert.deepEqual(await conditions(), []);
});

test('the alert of a loss without a backup names the newest kept data on a node that is up', async (t) => {
  const { pass, put, events } = await setUp(t, HOURLY);
  const having = (id: NodeId, ...days: number[]) => ({
    ...aNode(id).description,
    volumes: { local: days.map((day) => `shop_data.kept-2039010${day}-000000`), other: [], engineId: id },
  });
  put('node', N2, { description: having(N2, 2, 1) });
  put('node', N1, { description: having(N1, 3), status: { ...aNode(N1).status, state: 'down' } });
  await pass(200);
  assert.match(events.at(-1)?.message ?? '', /mount volume shop_data\.kept-20390102-000000/);
});

for (const isLost of [false, true])
  test(`removing the node with the copy of a volume that is ${isLost ? 'lost needs force' : 'intact warns'}`, async (t) => {
    const { copy, cluster, put } = await setUp(t, 'x-copies: {}');
    copy();
    for (const id of isLost ? [N1, N2] : [N2])
      put('node', id, { status: { ...aNode(id).status, state: 'down' } });
    const remove = (force: boolean) => cluster.call('node.remove', { ref: N2, force });
    if (isLost) await assert.rejects(remove(false), /newest standby copy of lost volume shop_data/);
    assert.match(String((await remove(isLost))?.warnings), /standby copy of volume shop_data .* is lost/);
  });

test('operations are events without their errors, and an automatic failover is an alert', async (t) => {
  const { begin, put, events, alerts } = await setUp(t, HOURLY);
  begin('backup');
  put('volumeOperation', 'backup', { phase: 'failed', error: 'private', notes: [] });
  for (const kind of ['copy', 'failover'] as const) {
    begin(kind, N2);
    put('volumeOperation', kind, { phase: 'done', notes: [] });
  }
  assert.deepEqual(
    events.filter(({ kind, stack }) => kind === 'volume' && stack === 'shop').map(({ action }) => action),
    ['backup-started', 'backup-failed', 'failover-started', 'failover-completed'],
  );
  assert.deepEqual(alerts(), ['failover-completed']);
  assert.doesNotMatch(JSON.stringify(events), /private/);
});

test('a webhook of 0.2.0 for all alerts gets the new kind, but not one that lists the others', async (t) => {
  const { cluster, put } = await setUp(t, '');
  const alerts = ['update-failed', 'node-lost', 'crash-loop', 'certificate'] as const;
  const url = 'http://127.0.0.1/';
  await cluster.call('webhook.create', { name: 'listed', url, alerts });
  put('webhook', 'old', { url, alerts, queue: [] });
  assert.deepEqual(
    (await cluster.call('webhook.list', {})).map((one) => one.alerts.includes('data')),
    [false, true],
  );
});

test("a target's credentials reach no read, event, audit record or history", async (t) => {
  const { cluster, events } = await setUp(t, HOURLY);
  const { store, context } = cluster;
  const before = store.get('backupTarget', 'offsite') ?? assert.fail();
  const after = {
    ...before,
    credentials: { AWS_SECRET_ACCESS_KEY: 'sesame' },
    clusterFailure: { at: 1, message: 'denied' },
  };
  await withAudit(context, 'backup-target.update').proposer.propose(
    [{ kind: 'update', table: 'backupTarget', object: after, expect: before.meta.version }],
    t.signal,
  );
  const audit = JSON.stringify([...store.all('audit')]);
  assert.match(audit, /backup-target\.update.*credentials/);
  const reads = [
    await cluster.call('backup-target.list', {}),
    await cluster.call('backup-target.inspect', { name: 'offsite' }),
  ];
  assert.doesNotMatch(JSON.stringify([audit, events, reads]), /sesame/);
  assert.equal(isRecorded({ table: 'backupTarget', id: 'offsite', before, after }), false);
});

test("a service's row in the dashboard follows the conditions of its volume", async (t) => {
  const { cluster, pass, backUp } = await setUp(t, HOURLY);
  const row = async () =>
    serviceSummary(await cluster.call('service.inspect', { ref: 'shop_db' }), [], [], 0);
  const before = cluster.store.get('managedVolume', 'v') ?? null;
  await pass(120);
  const { id, severity, problems } = await row();
  assert.deepEqual(
    [severity, ...problems.map(({ why }) => why)],
    ['troubled', 'volume shop_data on one has no good backup at offsite'],
  );
  const after = cluster.store.get('managedVolume', 'v') ?? null;
  assert.deepEqual(
    [...new Affected(cluster.store, [{ table: 'managedVolume', id: 'v', before, after }]).services],
    [id],
  );
  backUp('b');
  assert.equal((await row()).severity, 'fine');
});

test('a post_backup that has not passed is a condition, an alert and a fault', async (t) => {
  const { pass, conditions, alerts, put, cluster } = await setUp(t, HOURLY);
  const warn = async (...volumes: string[]) => {
    put('node', N1, {
      description: { ...aNode(N1).description, warnings: [owedHookWarning('t', 'shop_db', volumes)] },
    });
    await pass(1);
    return [await conditions(), alerts(), dataChecks(cluster.store, cluster.log.nowMs)[0]?.status];
  };
  assert.deepEqual(await warn('wal', 'shop_data'), [['BackupHookFailed Retrying'], ['hook-failed'], 'fault']);
  assert.deepEqual(await warn('shop_data2'), [[], ['hook-failed'], 'ok']);
});

test('a refill is one alert, which names the earlier data', async (t) => {
  const { alerts, put, events } = await setUp(t, HOURLY);
  for (const at of [1, 2]) put('managedVolume', 'v', { refill: { at, alertedAt: 1, keptAs: 'old' } });
  assert.deepEqual(alerts(), ['refilled']);
  assert.match(events.at(-1)?.message ?? '', /kept as volume old; .* normal work$/);
});

test('a volume on a flapping node is lost once', async (t) => {
  const { cluster, put, pass, alerts } = await setUp(t, HOURLY);
  const { status } = aNode(N1);
  for (let flap = 0; flap < 3; flap++) {
    put('node', N1, { status: { ...status, state: 'down', since: cluster.log.nowMs } });
    await pass(1);
    put('node', N1, { status, returnedAt: cluster.log.nowMs });
    await pass(1);
  }
  assert.deepEqual(alerts(), ['lost']);
});
