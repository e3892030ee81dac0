/** The default target's policy, exclusions, and what retention spares. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { withDefault } from '../../../../../src/manager/controllers/backup-targets/default-target.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { dataChecks } from '../../../../../src/manager/controllers/volumes/core/reports.ts';
import { openOperations } from '../../../../../src/manager/state/managed-volumes.ts';
import type { DefaultSettings } from '../../../../../src/model/api/backup-targets.ts';
import { volumeDeleted } from '../../../../../src/model/volumes/checks.ts';
import type { VolumePolicy } from '../../../../../src/model/volumes/policy.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import {
  mountOf,
  N1,
  N2,
  N3,
  type Policy,
  VolumeRig,
} from '../../../../support/fixtures/volume-controller.ts';
import { nodeVolumes, statusText } from '../../../../../src/presentation/volumes.ts';
import { listVolumes } from '../../../../../src/manager/api/volumes/list.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { report, specWith } from '../../../../support/fixtures/volumes.ts';
import { taskState } from '../../../../../src/worker/runtime/docker/state.ts';
import { drainedGroups } from '../../../../../src/manager/planning/volumes/drain.ts';

const DAY_MS = 86_400_000;
const BACKUP = { kind: 'backup', name: 'data' } as const;

async function start(policy?: Policy, upgraded = [N1, N2, N3]): Promise<VolumeRig> {
  const rig = await VolumeRig.start(policy, ['data', 'cache']);
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  for (const id of upgraded)
    rig.changeNode(id, ({ description }) => ({ description: { ...description, featureLevel: LEVEL_0_4 } }));
  return rig;
}

async function setDefault(rig: VolumeRig, settings: DefaultSettings = {}): Promise<void> {
  const { view, cluster } = rig;
  const target = view.get('backupTarget', 'offsite') ?? assert.fail();
  cluster.apply([
    put('backupTarget', withDefault(view, target, { default: true, ...settings }, cluster.nowMs)),
  ]);
  await rig.pass(30_000);
}

function state({ view, cluster }: VolumeRig, ...volumePolicies: VolumePolicy[]): void {
  const service = view.byName('service', 'svc') ?? assert.fail();
  cluster.apply([put('service', { ...service, spec: { ...service.spec, volumePolicies } })]);
}

function findings({ view, cluster }: VolumeRig): string[] {
  return dataChecks(view, cluster.nowMs)
    .filter(({ status }) => status !== 'ok')
    .map(({ message, remedy }) => `${message}; ${remedy}`);
}

function statuses({ view, cluster }: VolumeRig): Record<string, string> {
  const { volumes } = listVolumes(view, LOCAL_ADMIN, { name: null }, cluster.nowMs);
  return Object.fromEntries(nodeVolumes(volumes, String).map((one) => [one.volume.name, statusText(one)]));
}

test('the default backs a group up soon and then daily, and changes no service or task', async () => {
  const rig = await start();
  const workload = () => [rig.view.all('service'), rig.view.all('task'), rig.view.all('volume')];
  await rig.pass(DAY_MS);
  const before = workload();
  assert.equal(rig.view.count('managedVolume'), 0);
  assert.deepEqual(findings(rig), [
    'no backup is scheduled for cache, data; as an admin, run "swarmd backup-target update offsite --default"',
  ]);
  await setDefault(rig);
  assert.equal(rig.backups().length, 1);
  await rig.pass(2 * DAY_MS);
  const captures = (name: string) => rig.backups(name).map(({ operationId }) => operationId);
  assert.equal(captures('data').length, 3);
  assert.deepEqual(captures('cache'), captures('data'));
  assert.deepEqual([findings(rig), workload()], [[], before]);
  await setDefault(rig, { default: false });
  await rig.pass(DAY_MS);
  assert.deepEqual([captures('data').length, findings(rig).length], [3, 1]);
});

test('later data is taken too, also of a global service, with one backup at a time on a node', async () => {
  const rig = await start();
  await setDefault(rig);
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.nodes.before = () => promise;
  for (const name of ['a', 'b']) {
    const task = makeTaskSpec({ container: { mounts: [mountOf(name)] } });
    rig.cluster.create({ name, task, mode: { kind: 'global' } }, name);
  }
  await rig.pass(30_000);
  const working = openOperations(rig.view).filter(({ phase }) => phase === 'working');
  assert.deepEqual(working.map(({ toNode }) => toNode).sort(), [N1, N2, N3]);
  resolve();
  await rig.pass(10_000);
  assert.equal(rig.view.count('volumeBackup'), 2 + 6);
});

test('a cache that empties itself stops no backup, and its earlier backup is kept', async () => {
  const rig = await start();
  await setDefault(rig, { keep: { last: 1 } });
  const [full] = rig.backups('cache');
  rig.nodes.disk(N1).volumes.set('cache', '');
  await rig.pass(3 * DAY_MS);
  assert.ok((rig.backups()[0]?.at ?? 0) > rig.cluster.nowMs - DAY_MS);
  assert.equal(rig.backups('cache')[1]?.id, full?.id);
  assert.ok(rig.volume('cache').refill?.alertedAt);
  assert.deepEqual(findings(rig), []);
});

for (const [what, change, isAlerted] of [
  ['a build creates again', { createdAt: '2', isPrefilled: true, count: 90 }, false],
  ['a person creates again with few files', { createdAt: '2', isPrefilled: true, count: 2 }, true],
  ['its service fills again', { createdAt: '2', count: 90 }, true],
  ['is emptied and filled in place', { isPrefilled: true, count: 90 }, true],
] as const)
  test(`a directory that ${what} raises ${isAlerted ? 'an' : 'no'} alert, and its earlier backup is kept`, async () => {
    const rig = await start();
    rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
    await setDefault(rig, { keep: { last: 1 } });
    const [full] = rig.backups();
    const { count, ...facts } = change;
    Object.assign(rig.nodes.disk(N1), facts, { files: { count, oldestAt: 2, newestAt: 2 } });
    await rig.pass(2 * DAY_MS);
    assert.deepEqual([rig.volume().refill !== undefined, rig.volume().keptBackup], [isAlerted, full?.id]);
  });

test('the default adds no outage to a service whose backups stop it', async () => {
  const rig = await start();
  const backup = { to: 'offsite', schedule: '0 3 29 2 *' };
  state(rig, { source: 'data', backup, capture: { mode: 'stop', maxPauseMs: 1_000 } });
  await setDefault(rig);
  await rig.pass(2 * DAY_MS);
  assert.deepEqual([rig.steps, findings(rig)], [[], []]);
});

test('a volume that opts out is left out without a warning, and its node frees its repository', async () => {
  const rig = await start();
  await setDefault(rig);
  state(rig, { source: 'cache', noBackup: true });
  const { volumes, notes } = await rig.run(BACKUP);
  assert.deepEqual([volumes.map(({ name }) => name), findings(rig)], [['data'], []]);
  assert.doesNotMatch(notes.join(), /leaves out/);
  assert.deepEqual(
    rig.steps.filter((one) => one.startsWith('discard')),
    ['discard n1'],
  );
});

for (const mode of ['pause', 'stop'] as const)
  test(`in the mode ${mode} a backup excludes paths, its restore says so, and a move takes all`, async () => {
    const rig = await start();
    state(rig, {
      source: 'data',
      backup: { to: 'offsite', exclude: ['tmp'] },
      capture: { mode, maxPauseMs: 1 },
    });
    const sent = new Set<string | undefined>();
    rig.nodes.before = (_node, { step, params }) => {
      if (step === 'capture') for (const { exclude } of params.items) sent.add(exclude?.join());
    };
    await rig.run(BACKUP);
    assert.deepEqual([...sent], ['tmp']);
    assert.match((await rig.run({ kind: 'restore', name: 'data' })).notes.join(), /of data excludes tmp/);
    sent.clear();
    await rig.run({ kind: 'move', name: 'data', to: N2 });
    assert.deepEqual([...sent], [undefined]);
  });

test('an older node excludes nothing, and the backup says so', async () => {
  const rig = await start(undefined, []);
  state(rig, { source: 'data', backup: { to: 'offsite', exclude: ['tmp'] } });
  assert.match((await rig.run(BACKUP)).notes.join(), /has all of data; upgrade node/);
  assert.equal(rig.backups()[0]?.excluded, undefined);
});

test('manual backups displace neither each other nor the scheduled one, and expire by name', async () => {
  const rig = await start();
  await setDefault(rig, { keep: { daily: 1 }, schedule: '0 3 29 2 *' });
  for (let round = 0; round < 3; round++) await rig.run(BACKUP);
  const [last, ...others] = rig.backups();
  assert.equal(others.length, 3);
  await rig.pass(31 * DAY_MS);
  const { notes } = await rig.run(BACKUP);
  assert.match(notes.join(), new RegExp(`deleting 3 expired backups of data: ${last?.id.slice(0, 12)} from`));
});

test('the default deletes no backup of a policy that was removed', async () => {
  const rig = await start({ backup: { to: 'offsite', schedule: '@daily' } });
  await rig.pass(3 * DAY_MS);
  const { length } = rig.backups();
  state(rig);
  await setDefault(rig, { keep: { last: 1 } });
  await rig.pass(3 * DAY_MS);
  assert.equal(rig.backups().length, length + 1);
});

test('a pause that is too short is reported at once, is not repeated all day, and ends with the remedy', async () => {
  const rig = await start();
  rig.nodes.before = (_node, { step, params }) => {
    if (step === 'capture' && params.capture.maxPauseMs < 60_000)
      throw new SwarmdError('FAILED_PRECONDITION', 'too long', { details: { isPauseTooShort: true } });
  };
  await setDefault(rig, { schedule: '0 3 29 2 *' });
  assert.match(
    findings(rig).join(),
    /max_pause \(10s\); run .* --volume-policy source=data,max-pause=1m\S* svc"/,
  );
  await rig.pass(DAY_MS);
  assert.equal(rig.steps.length, 3);
  state(rig, { source: 'data', capture: { mode: 'pause', maxPauseMs: 60_000 } });
  await rig.pass(5_000);
  assert.deepEqual([rig.backups('cache').length, findings(rig)], [1, []]);
});

test("eight default backups run at once in the cluster, and a person's does not wait for them", async () => {
  const rig = await start();
  await setDefault(rig);
  for (let n = 4; n <= 10; n++) rig.join(`n${n}`);
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.nodes.before = () => promise;
  rig.cluster.create(specWith({ name: 'all', source: 'logs', mode: { kind: 'global' } }), 'all');
  await rig.pass(30_000);
  const phases = Object.groupBy(openOperations(rig.view), ({ phase }) => phase);
  assert.deepEqual([phases.working?.length, phases.queued?.length], [8, 2]);
  const manual = rig.request(BACKUP);
  await rig.pass(1_000);
  assert.equal(rig.operation(manual).phase, 'working');
  resolve();
  await rig.pass(10_000);
  assert.equal(rig.view.count('volumeBackup'), 2 + 10 + 2);
});

test('a written volume of another driver is unprotected until it opts out', async () => {
  const rig = await start();
  const nfs = { driverOptions: { type: 'nfs' } };
  const mounts = [
    { ...mountOf('nfs'), volume: nfs },
    { ...mountOf('plugin-{{.Task.Slot}}'), volume: { driver: 'ebs' } },
    { ...mountOf('read'), volume: nfs, readOnly: true },
    { ...mountOf('memory'), volume: { driverOptions: { type: 'tmpfs' } } },
    mountOf('external'),
  ];
  await setDefault(rig);
  rig.cluster.create({ name: 'app', task: makeTaskSpec({ container: { mounts } }) }, 'app');
  rig.cluster.settle();
  report(rig.cluster, rig.cluster.up('app')[0].nodeId, { engineId: '', local: [], other: ['external'] });
  const named = () => findings(rig).map((one) => /for (.*?); .* another driver/.exec(one)?.[1]);
  assert.deepEqual([named(), statuses(rig).nfs], [['nfs', 'plugin-1', 'external'], 'unprotected']);
  rig.cluster.update((spec) => ({ ...spec, volumePolicies: [{ source: 'nfs', noBackup: true }] }), 'app');
  assert.deepEqual([named(), statuses(rig).nfs], [['plugin-1', 'external'], 'opted out']);
});

test('what a removed service has left is unprotected until it has a backup', async () => {
  const rig = await start();
  rig.cluster.remove();
  await setDefault(rig);
  for (const name of ['data', 'cache'])
    assert.match(findings(rig).join(), new RegExp(`for ${name}; .*?"swarmd volume backup ${name}"`));
  assert.deepEqual(statuses(rig), { cache: 'unprotected', data: 'unprotected' });
  await rig.run(BACKUP);
  assert.deepEqual([findings(rig), statuses(rig)], [[], { cache: '', data: '' }]);
});

test('each removal of a service is followed by one backup with its last writes, also after an outage', async () => {
  const rig = await start();
  await setDefault(rig);
  for (const count of [2, 3]) {
    rig.write(`last ${count}`);
    rig.cluster.remove();
    rig.nodes.before = () => assert.fail('the target is away');
    await rig.pass(30_000);
    rig.nodes.before = () => {};
    rig.changeLeader();
    await rig.pass(3 * DAY_MS);
    const [{ path, snapshot, operationId }] = rig.backups();
    assert.equal(rig.nodes.remotes.get(`/backups/${path}`)?.get(snapshot), `last ${count}`);
    assert.equal(rig.backups('cache')[0].operationId, operationId);
    assert.deepEqual([rig.backups().length, findings(rig)], [2 * count - 2, []]);
    rig.deploy('svc', ['data', 'cache']);
    await rig.pass(30_000);
  }
});

test('that backup follows the policies that the service had', async () => {
  const rig = await start();
  await setDefault(rig, { keep: { last: 1 } });
  state(
    rig,
    { source: 'data', backup: { exclude: ['tmp'], keep: { last: 5 } } },
    { source: 'cache', noBackup: true },
  );
  await rig.pass(5_000);
  rig.cluster.remove();
  await rig.pass(60_000);
  assert.deepEqual(
    rig.backups().map(({ excluded }) => excluded),
    [['tmp'], undefined],
  );
  assert.equal(rig.backups('cache')[0].operationId, rig.backups()[1].operationId);
});

test('a volume that was deleted by hand is owed no backup', async () => {
  const rig = await start();
  await setDefault(rig);
  rig.cluster.remove();
  rig.nodes.disk(N1).volumes.delete('cache');
  await rig.pass(2 * DAY_MS);
  assert.deepEqual([rig.backups().length, rig.backups('cache').length, findings(rig)], [2, 1, []]);
});

for (const [count, kept] of [
  [1, undefined],
  [2, 2],
])
  test(`when its service returns, a final backup that failed ${count} times ${kept ? 'stays a' : 'is no'} problem`, async () => {
    const rig = await start();
    await setDefault(rig);
    rig.cluster.remove();
    await rig.pass(5_000);
    const backup = { at: rig.cluster.nowMs, message: 'a container started', count };
    rig.cluster.apply([put('managedVolume', { ...rig.volume(), failures: { backup } })]);
    rig.deploy('svc', ['data', 'cache']);
    await rig.pass(5_000);
    assert.equal(rig.volume().failures.backup?.count, kept);
  });

test('data that is deleted after its service gets no final backup, and its neighbour does', async () => {
  const rig = await start();
  await setDefault(rig);
  rig.cluster.remove();
  rig.nodes.before = (_node, { params }) => {
    if (params.items?.some(({ volume }) => volume.name === 'data')) throw volumeDeleted('data', 'it is gone');
  };
  await rig.pass(600_000, 10_000);
  const shown = (name) => [
    rig.volume(name).failures,
    rig.volume(name).finalBackup,
    rig.backups(name)[0].isFinal,
  ];
  assert.deepEqual(
    [shown('data'), shown('cache')],
    [
      [{}, undefined, undefined],
      [{}, undefined, true],
    ],
  );
});

test("a volume is unprotected while an image's VOLUME hides a part of it", async () => {
  const rig = await start();
  await setDefault(rig);
  const target = rig.cluster.service().spec.task.container.mounts[0]?.target;
  const observe = (path: string, given: string[]): string => {
    const task = rig.cluster.up()[0] ?? assert.fail();
    const { container } = taskState(task.id, {
      Id: 'c',
      State: { Running: true, Pid: 1 },
      Config: { Labels: {}, Volumes: { [path]: {} } },
      HostConfig: { Mounts: [target, ...given].map((Target) => ({ Target })) },
      NetworkSettings: {},
      Mounts: [
        { Type: 'volume', Name: 'data', Source: '', Destination: target, RW: true },
        { Type: 'volume', Name: 'a'.repeat(64), Source: '', Destination: path, RW: true },
      ],
    } as never);
    rig.cluster.apply([
      { kind: 'report-task', id: task.id, nodeId: N1, status: { ...task.status, container } },
    ]);
    return findings(rig).join();
  };
  assert.match(
    observe(`${target}/pg`, []),
    /for a part of data; the image's VOLUME .*"swarmd cp \S+\/pg \."/,
  );
  assert.deepEqual(statuses(rig), { cache: '', data: 'unprotected' });
  assert.equal(findings(rig).length, 1);
  assert.equal(observe(`${target}/pg`, [`${target}/pg`]), '');
  assert.match(observe(`${target}-other`, []), /^these anonymous volumes .*: \S+-other of svc; /);
});

for (const keep of [{ last: 1 }, { daily: 7 }])
  test(`with ${JSON.stringify(keep)}, a final backup spares the one before, and its restore names that`, async () => {
    const rig = await start();
    await setDefault(rig, { keep });
    for (const content of ['two', 'good', 'damaged']) {
      if (content !== 'two') rig.deploy('svc', ['data', 'cache']);
      await rig.pass(5_000);
      rig.write(content);
      rig.cluster.remove();
      await rig.pass(30_000);
    }
    assert.deepEqual(
      rig.backups().map(({ path, snapshot }) => rig.nodes.remotes.get(`/backups/${path}`)?.get(snapshot)),
      ['damaged', 'good', 'one'],
    );
    const { notes } = await rig.run({ kind: 'restore', name: 'data' });
    const [, backupId] = /as "down".*"swarmd volume restore data --backup (\w+)"/.exec(notes.join()) ?? [];
    await rig.run({ kind: 'restore', name: 'data', backupId });
    assert.equal(rig.nodes.disk(N1).volumes.get('data'), 'good');
  });

test('the opt-out that a service last stated outlasts it', async () => {
  const rig = await start();
  for (const source of ['data', 'cache']) {
    state(rig, { source, noBackup: true });
    await rig.pass(1_000);
  }
  rig.cluster.remove();
  await rig.pass(5_000);
  assert.deepEqual(statuses(rig), { cache: 'opted out', data: 'unprotected' });
  assert.match(findings(rig).join(), /for data;/);
});

test('what a global service has left is named, and binds no later service', async () => {
  const rig = await start();
  const mounts = [mountOf('logs'), mountOf('tmp'), { ...mountOf('read'), readOnly: true }];
  const task = makeTaskSpec({ container: { mounts } });
  const volumePolicies = [{ source: 'tmp', noBackup: true }] as const;
  for (const id of ['first', 'second']) {
    rig.cluster.create({ name: 'all', task, mode: { kind: 'global' }, volumePolicies }, id);
    await rig.pass(5_000);
    assert.equal(rig.view.count('volume'), 2);
    rig.cluster.remove(id);
    await rig.pass(5_000);
    const { logs, tmp, read } = statuses(rig);
    assert.deepEqual([logs, tmp, read], ['unprotected', 'opted out', '']);
    assert.match(findings(rig).join(), /for logs; data that no service mounts/);
    assert.deepEqual([...drainedGroups(rig.view, rig.cluster.node(N2))], []);
  }
});

test('the restore of an anonymous volume says if its service is gone', async () => {
  const rig = await start();
  await setDefault(rig);
  const name = 'swarmd-anonymous-gone-1-0123456789ab';
  await rig.run({ kind: 'restore', name: 'data', as: name });
  await rig.run({ kind: 'backup', name, target: 'offsite' });
  const notesOf = async (name: string) => (await rig.run({ kind: 'restore', name })).notes.join();
  assert.match(await notesOf(name), /no service will mount .* restore it with --as NAME/);
  assert.doesNotMatch(await notesOf('data'), /no service will mount/);
});

test('an anonymous volume without a service is named only if the next one will mount it', async () => {
  const rig = await start();
  await setDefault(rig);
  const name = 'swarmd-anonymous-next-1-0123456789ab';
  await rig.run({ kind: 'restore', name: 'data', as: name });
  assert.deepEqual(findings(rig), []);
  rig.cluster.apply([put('managedVolume', { ...rig.volume(name), awaitsService: 'db' })]);
  assert.equal(statuses(rig)[name], 'unprotected');
});
