/** A project's directory is a bind at home, and a volume anywhere else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { ProposedState } from '../../../../../src/manager/admission/proposed-state.ts';
import { ServiceNeeds } from '../../../../../src/manager/admission/service-needs.ts';
import { admitDirectory } from '../../../../../src/manager/admission/volume-access.ts';
import { assignedTask } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { dataOfStack } from '../../../../../src/manager/controllers/volumes/stacks/data.ts';
import { startUpdate } from '../../../../../src/manager/planning/update/start.ts';
import { dataNamed, listData } from '../../../../../src/manager/state/data-list.ts';
import { serviceVolumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { STACK_LABEL } from '../../../../../src/model/meta.ts';
import { hostVolume } from '../../../../../src/model/placement/host-paths.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { directoryVolume } from '../../../../../src/stacks/plan/project/directory-volumes.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { systemRandom } from '../../../../../src/base/random.ts';
import { readableBackup } from '../../../../../src/manager/api/volumes/files.ts';
import { admit } from '../../../../../src/manager/admission/admission.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import { listVolumes } from '../../../../../src/manager/api/volumes/list.ts';
import { maskTaskSpec } from '../../../../../src/model/access/masks.ts';
import { requestedSpec, serviceOf } from '../../../../../src/manager/calls/service-specs.ts';
import { isBindName, isHostName, NO_HOME } from '../../../../../src/model/volumes/directories.ts';
import { redactedOperation } from '../../../../../src/manager/api/volumes/views.ts';
import { CallerScope } from '../../../../../src/manager/access/caller-scope.ts';
import { optOuts, upcomingData } from '../../../../../src/projects/upcoming-data.ts';
import { operationEvents } from '../../../../../src/manager/records/events/core/volumes.ts';
import { nodeVolumes, pathText } from '../../../../../src/presentation/volumes.ts';
import { Site } from '../backup-targets/site.ts';

const name = 'shop_bind.data';
const labels = { [STACK_LABEL]: 'shop', [PROJECT_LABEL]: 'true' };
const at = (nodeId: string, path = '/srv/shop/data') => ({
  name,
  path,
  home: { nodeId, hostname: `host-${nodeId}`, engineId: '' },
});

function taskOf(directory?: ReturnType<typeof at>, source = directory?.path ?? '/srv/shop/data') {
  return makeTaskSpec({
    container: { mounts: [{ type: 'bind', source, target: '/data', readOnly: false }] },
    placement: {
      constraints: [`node.id==${directory?.home.nodeId ?? N1}`],
      ...(directory && { directories: [directory] }),
    },
  });
}

async function change(rig: VolumeRig, task: ReturnType<typeof taskOf>): Promise<void> {
  const service = rig.cluster.service();
  rig.cluster.apply([put('service', startUpdate(service, { ...service.spec, task }, rig.cluster.nowMs))]);
  await rig.pass(20_000);
}

async function started(task = taskOf(at(N1))): Promise<VolumeRig> {
  const rig = new VolumeRig();
  rig.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  for (const id of [N1, N2, N3]) {
    rig.join(id);
    rig.changeNode(id, ({ description }) => ({ description: { ...description, featureLevel: LEVEL_0_4 } }));
  }
  rig.cluster.create({ name: 'shop_db', labels, task }, 'svc');
  await rig.pass(3_000);
  rig.write('one');
  return rig;
}

const mounted = ({ cluster, view }: VolumeRig): string =>
  cluster
    .up()
    .map((task) => `${task.nodeId} ${assignedTask(view, task).spec.container.mounts[0].source}`)
    .join();
const listed = ({ view }: VolumeRig): string[] =>
  listData(view, 'shop').map((one) => `${one.name} ${one.kind} ${one.isDefault}`);

test('a bind of 0.3.0 is listed, and becomes a directory without a new task', async () => {
  const rig = await started(taskOf());
  const [{ id }] = rig.cluster.up();
  assert.deepEqual(listed(rig), ['shop_host.srv.shop.data host false']);
  await change(rig, taskOf(at(N1)));
  assert.deepEqual(listed(rig), [`${name} directory true`]);
  assert.deepEqual(dataNamed(rig.view, name), listData(rig.view));
  await change(rig, taskOf());
  assert.deepEqual(listed(rig), [`${name} directory true`]);
  assert.equal(rig.cluster.up()[0].id, id);
});

test('it moves and returns, no earlier spec brings the outdated files back, and only its home is told the path', async () => {
  const rig = await started();
  const told = new Set<string>();
  rig.nodes.before = (nodeId, { params }) => {
    if (JSON.stringify(params).includes('/srv/shop')) told.add(nodeId);
  };
  assert.equal((await rig.run({ kind: 'move', name, to: N2 })).error, '');
  rig.write('two');
  for (const earlier of [
    taskOf(),
    taskOf(at(N1)),
    taskOf(at(N2, '/srv/other/data')),
    taskOf(at(N1, '/srv/first/data')),
  ]) {
    await change(rig, earlier);
    assert.deepEqual([mounted(rig), rig.seen()], [`n2 ${name}`, 'n2 two']);
  }
  await change(rig, taskOf(at(N1)));
  assert.equal((await rig.run({ kind: 'move', name, to: N1 })).error, '');
  assert.deepEqual([mounted(rig), rig.seen(), [...told]], ['n1 /srv/shop/data', 'n1 two', [N1]]);
});

test('a move leads the previous spec to the data, whichever checkout or name it had', async () => {
  const inner = { ...at(N1, '/srv/shop/data/db'), name: `${name}.db` };
  for (const first of [
    taskOf(undefined, '/srv/first/data'),
    taskOf(at(N1, '/srv/first/data')),
    taskOf(inner),
  ]) {
    const rig = await started(first);
    await change(rig, taskOf(at(N1)));
    assert.equal((await rig.run({ kind: 'move', name, to: N2 })).error, '');
    await change(rig, rig.cluster.service().previousSpec.task);
    assert.equal(mounted(rig), `n2 ${name}`);
    assert.deepEqual(rig.cluster.service().spec.task.placement.directories, [at(N1)]);
  }
});

test('until it has moved, another checkout replaces it, and does not displace its backups', async () => {
  for (const other of [at(N2), at(N1, '/srv/other/data')]) {
    const rig = await started();
    await rig.run({ kind: 'backup', name, target: 'offsite' });
    const { id } = rig.volume(name);
    await change(rig, taskOf(other));
    assert.equal(mounted(rig), `${other.home.nodeId} ${other.path}`);
    await rig.run({ kind: 'backup', name, target: 'offsite' });
    assert.deepEqual(rig.volume(name).directory, other);
    assert.equal(rig.view.get('managedVolume', id)?.removed, true);
    const { notes } = await rig.run({ kind: 'restore', name });
    assert.equal(/was in another directory before/.test(notes.join()), other.path === '/srv/other/data');
  }
});

test('if it is lost after a move of its checkout, the advice names the backup from the former path', async () => {
  const rig = await started();
  await rig.run({ kind: 'backup', name, target: 'offsite' });
  await change(rig, taskOf(at(N1, '/srv/other/data')));
  const lost = [{ name, path: '/srv/other/data', loss: 'deleted' }];
  rig.changeNode(N1, ({ description }) => ({
    description: { ...description, volumes: { ...description.volumes, lost } },
  }));
  const [{ hint }] = serviceVolumeConditions(rig.view, rig.cluster.service(), rig.cluster.nowMs);
  assert.match(hint, /"swarmd volume restore shop_bind.data/);
  assert.equal((await rig.run({ kind: 'restore', name })).error, '');
});

test('it stays while another service binds its parent, and a host path always does', async () => {
  const rig = await started();
  rig.cluster.create({ name: 'shop_web', labels, task: taskOf(undefined, '/srv/shop') }, 'web');
  await rig.pass(3_000);
  assert.match(rig.refusal({ kind: 'move', name, to: N2 }), /shop_web also uses \/srv\/shop,/);
  assert.match(rig.refusal({ kind: 'move', name: 'shop_host.srv.shop', to: N2 }), /is a path of its node/);
});

test('a path of the system is backed up on request, and never replaced', async () => {
  const [rig, host] = [await started(taskOf(undefined, '/etc/app')), 'shop_host.etc.app'];
  rig.nodes.disk(N1).volumes.set(host, 'one');
  assert.equal((await rig.run({ kind: 'backup', name: host, target: 'offsite' })).error, '');
  assert.match(rig.refusal({ kind: 'restore', name: host }), /never replaced/);
  assert.equal(rig.refusal({ kind: 'restore', name: host, as: 'shop_copy' }), '');
});

test('a deployer needs grants for the path and the name that a spec states, and for operations', async () => {
  const rig = await started(taskOf({ ...at(N1, '/srv/shop'), name: 'bank_bind.data' }, '/srv/shop/data'));
  const state = new ProposedState(rig.view);
  const needs = new ServiceNeeds(state, true)
    .ofService(rig.cluster.service())
    .map(({ grant }) => String(grant?.value));
  assert.deepEqual(needs.sort(), ['/srv/shop', '/srv/shop/data', 'bank_bind.data']);
  const caller = { name: 'dana', role: 'deployer', stacks: ['shop'] };
  for (const isWrite of [true, false])
    assert.throws(
      () => admitDirectory(state, caller, 'shop', { name, stack: 'shop', directory: at(N1) }, isWrite),
      /needs bind=\/srv\/shop\/data/,
    );
});

test("reading a backup's files takes the role, the stack and the grant of its path", async () => {
  const rig = await started();
  const [target] = rig.view.all('backupTarget');
  assert.equal((await rig.run({ kind: 'backup', name, target: target.id })).error, '');
  const read = (role: string, stacks: string[] | null) => () =>
    readableBackup(
      {
        view: rig.view,
        caller: { name: 'dana', role, stacks },
        nowMs: () => rig.cluster.nowMs,
        random: systemRandom(),
      },
      name,
      { path: '' },
    );
  assert.equal(read('admin', null)().volume.name, name);
  assert.throws(read('viewer', null), /needs the role deployer/);
  assert.throws(read('deployer', ['bank']), /no grant volume=/);
  for (const denied of [read('deployer', ['shop']), read('operator', null)])
    assert.throws(denied, /needs bind=\/srv\/shop\/data/);
});

test('the volumes into which its files were moved or set aside need the grant of its path', async () => {
  const rig = await started();
  await rig.run({ kind: 'move', name, to: N2 });
  const service = rig.cluster.service();
  for (const source of [name, `${name}.kept-20270101-000000`, `${name}.kept-20270101-00000{{.Task.Slot}}`]) {
    const task = makeTaskSpec({
      container: { mounts: [{ type: 'volume', source, target: '/a', readOnly: true }] },
    });
    const needs = new ServiceNeeds(new ProposedState(rig.view), true).ofService({
      ...service,
      spec: { ...service.spec, task },
    });
    assert.ok(
      needs.some(({ grant }) => grant?.value === '/srv/shop/data'),
      source,
    );
  }
});

const byName = makeTaskSpec({
  container: { mounts: [{ type: 'volume', source: name, target: '/data', readOnly: false }] },
});

function deploy({ view, cluster }: VolumeRig, task: ReturnType<typeof taskOf>, stack = 'shop'): void {
  const service = cluster.service();
  const spec = { ...service.spec, name: `${stack}_db`, labels: { [STACK_LABEL]: stack }, task };
  const next = stack === 'shop' ? { ...service, spec } : serviceOf('new', spec, 0);
  admit({ view, caller: OWN_CALLER }, [put('service', next)]);
}

test('neither a renamed project nor a client without directories starts on the wrong files', async () => {
  const rig = await started();
  const renamed = taskOf({ ...at(N1), name: 'store_bind.data' });
  const elsewhere = taskOf(undefined, '/opt/ci/data');
  deploy(rig, renamed, 'store');
  deploy(rig, elsewhere);
  await rig.run({ kind: 'move', name, to: N2 });
  for (const task of [renamed, taskOf(undefined, '/srv/shop/data/db')])
    assert.throws(() => deploy(rig, task, 'store'), /would have outdated files/);
  assert.throws(() => deploy(rig, elsewhere), /moved into volume shop_bind.data/);
  for (const task of [taskOf(), taskOf(at(N1)), taskOf(undefined, '/srv/shop/fresh')]) deploy(rig, task);
  deploy(rig, taskOf({ ...at(N3), name: 'store_bind.data' }), 'store');
  await rig.run({ kind: 'move', name, to: N1 });
  deploy(rig, renamed, 'store');
  const { spec } = rig.cluster.service();
  rig.cluster.apply([put('service', { ...rig.cluster.service(), pendingDelete: true })]);
  await rig.pass(20_000);
  const again = serviceOf('new', { ...spec, labels: { [STACK_LABEL]: 'shop' }, task: elsewhere }, 0);
  assert.throws(() => admit({ view: rig.view, caller: OWN_CALLER }, [put('service', again)]), /would lack/);
});

test('no task mounts its name at home, where that volume is empty', async () => {
  const rig = await started();
  assert.throws(() => deploy(rig, byName, 'other'), /would be empty/);
  await rig.run({ kind: 'move', name, to: N2 });
  deploy(rig, byName);
  await change(rig, byName);
  assert.match(rig.refusal({ kind: 'move', name, to: N1 }), /would be empty on node/);
  await change(rig, taskOf(at(N1)));
  assert.equal((await rig.run({ kind: 'move', name, to: N1 })).error, '');
  assert.throws(() => deploy(rig, byName), /would be empty/);
});

test('a restored twin from the same checkout does not hold it back', async () => {
  const rig = await started();
  const { placement, ...task } = taskOf();
  const directories = [{ ...at(N1), name: 'twin_bind.data', home: NO_HOME }];
  rig.cluster.create(
    { name: 'twin_db', task: { ...task, placement: { ...placement, directories } } },
    'twin',
  );
  await rig.pass(3_000);
  assert.equal(rig.refusal({ kind: 'move', name, to: N2 }), '');
});

test('a program that states its own placement drops neither directories nor copies', async () => {
  const { spec } = (await started()).cluster.service();
  const copies = [{ source: '/srv/a', target: '/a', home: at(N1).home, parts: [{ id: 'a', name: 'a' }] }];
  const current = { ...spec, task: { ...spec.task, placement: { ...spec.task.placement, copies } } };
  for (const placement of [{ constraints: [] }, undefined]) {
    const kept = requestedSpec({ ...spec, task: { ...spec.task, placement } }, current).task.placement;
    assert.deepEqual([kept.directories, kept.copies], [[at(N1)], copies]);
  }
});

test('a viewer gets a path only where its mount shows it', async () => {
  const plain = taskOf(at(N1, '/srv/hunter2/data'));
  const driverOptions = { type: 'none', o: 'bind', device: '/srv/hunter2/data' };
  const bound = { mounts: [{ ...byName.container.mounts[0], volume: { driverOptions } }] };
  const viewer = { name: 'vic', role: 'viewer', stacks: null };
  for (const [container, isShown] of [
    [{}, true],
    [{ env: ['KEY=hunter2'] }, false],
    [bound, false],
  ]) {
    const task = { ...plain, container: { ...plain.container, ...container } };
    const { view } = await started(task);
    const list = (caller: object) => listVolumes(view, caller, { name: null }, 0);
    const operation = { kind: 'restore', error: '', volumes: [], notes: ['/srv/hunter2/data stays'] };
    const restore = redactedOperation(new CallerScope(viewer, view), operation);
    assert.deepEqual(
      [maskTaskSpec(task), list(viewer), list(OWN_CALLER), restore].map((one) =>
        JSON.stringify(one).includes('hunter2'),
      ),
      [isShown, isShown, true, false],
    );
  }
});

test("a stack's restore does not count a move as a change of the service", async () => {
  const named = makeTaskSpec({
    container: { mounts: [{ type: 'volume', source: 'shop_data', target: '/data', readOnly: false }] },
    placement: { constraints: [`node.id==${N1}`], volumeAffinity: 'required' },
  });
  for (const [volume, task] of [
    ['shop_data', named],
    [name, taskOf(at(N1))],
  ] as const) {
    const rig = await started(task);
    await rig.run((await rig.call('stack.backup', { stack: 'shop' })).id);
    await rig.run({ kind: 'move', name: volume, to: N2 });
    await rig.pass(20_000);
    rig.write('two');
    const { notes } = await rig.call('stack.restore', { stack: 'shop', dryRun: true });
    assert.doesNotMatch(notes.join(), /updates shop_db/, volume);
    await rig.run((await rig.call('stack.restore', { stack: 'shop' })).id);
    await rig.pass(20_000);
    assert.equal(rig.seen(), 'n2 one');
  }
});

test("a stack's restore follows it after a move, and gives another stack no host path", async () => {
  const rig = await started();
  const restore = async (params: object, caller?: object): Promise<string> =>
    (await rig.run((await rig.call('stack.restore', { stack: 'shop', ...params }, caller)).id)).error;
  assert.equal((await rig.run((await rig.call('stack.backup', { stack: 'shop' })).id)).error, '');
  await rig.run({ kind: 'move', name, to: N2 });
  rig.write('two');
  const dana = { name: 'dana', role: 'deployer', stacks: ['shop', 'twin'], via: 'socket', from: 'test' };
  for (const params of [{}, { into: 'shop' }, { into: 'twin' }])
    await assert.rejects(restore(params, dana), /bind=\/srv\/shop\/data/);
  assert.equal(await restore({ into: 'twin' }), '');
  assert.deepEqual([rig.volume('twin_bind.data').directory.home, rig.seen()], [NO_HOME, 'n2 two']);
  assert.throws(() => deploy(rig, taskOf(undefined, '/srv/twin/data'), 'twin'), /would lack its data/);
  assert.equal(await restore({}), '');
  await rig.pass(20_000);
  assert.deepEqual([mounted(rig), rig.seen()], [`n2 ${name}`, 'n2 one']);
});

test('a name is of one kind, whatever its path is called', () => {
  const names = [directoryVolume('shop', 'my_host/db'), hostVolume('shop', '/srv/dns_bind/zones')];
  assert.deepEqual(names.map(isBindName), [true, false]);
  assert.deepEqual(names.map(isHostName), [false, true]);
});

test('a directory with a backup target is not taken by default, also after its service has gone', async () => {
  const rig = await started();
  const taken = (): boolean[] => dataOfStack(rig.view, 'shop').map(({ isDefault }) => isDefault);
  const [target] = rig.view.all('backupTarget');
  rig.cluster.apply([put('backupTarget', { ...target, url: '/srv/shop/data/backups' })]);
  await rig.pass(3_000);
  assert.deepEqual(taken(), [false]);
  rig.cluster.apply([put('service', { ...rig.cluster.service(), pendingDelete: true })]);
  await rig.pass(3_000);
  assert.deepEqual(taken(), [false]);
});

test('"up --backup" takes a bind of 0.3.0 as its directory, and refuses what it cannot take', async () => {
  const rig = await started(taskOf());
  rig.nodes.disk(N1).volumes.set(name, 'one');
  const upcomingOf = (directory = at(N1), isVacant = false) =>
    upcomingData([{ ...rig.cluster.service().spec, task: taskOf(directory) }], {
      nodes: [],
      isVacant: () => isVacant,
    }).data;
  const backUp = async (upcoming: object[], caller?: object) =>
    await rig.call('stack.backup', { stack: 'shop', upcoming }, caller);
  assert.deepEqual(upcomingOf(at(N1), true), []);
  const dana = { name: 'dana', role: 'deployer', stacks: ['shop'], via: 'socket', from: 'test' };
  await assert.rejects(backUp(upcomingOf(), dana), /needs bind=/);
  await assert.rejects(backUp([{ name: 'bank_db', nodeId: N1 }], dana), /no grant volume=/);
  const { error, notes } = await rig.run((await backUp(upcomingOf())).id);
  assert.doesNotMatch(notes.join(), /leaves out/);
  await change(rig, taskOf(at(N1)));
  assert.deepEqual([error, rig.backups(name).length, rig.volume(name).directory], ['', 1, at(N1)]);
  for (const upcoming of [upcomingOf(at(N1, '/srv/other/data')), [{ name: 'shop_host.etc.app' }]])
    await assert.rejects(backUp(upcoming), /up --no-start/);
});

test('"up --backup" takes a volume that no service has mounted, under the default retention', async () => {
  const rig = await started();
  const [target] = rig.view.all('backupTarget');
  rig.cluster.apply([
    put('backupTarget', { ...target, default: { schedule: '0 3 * * *', keep: { last: 2 }, since: 0 } }),
  ]);
  rig.nodes.disk(N2).volumes.set('blog_db', 'one');
  await rig.pass(3_000);
  const upcoming = [{ name: 'blog_db', nodeId: N2 }];
  const { notes } = await rig.run((await rig.call('stack.backup', { stack: 'blog', upcoming })).id);
  assert.doesNotMatch(notes.join(), /never expire/);
  assert.equal(rig.backups('blog_db')[0].hasDefaultKeep, true);
});

test('data that leaves a lost home names the project that stays on its files', async () => {
  const rig = await started();
  rig.cluster.create({ name: 'store_db', task: taskOf({ ...at(N1), name: 'store_bind.data' }) }, 'other');
  await rig.run({ kind: 'backup', name, target: 'offsite' });
  rig.setState(N1, 'down');
  const done = await rig.run({ kind: 'restore', name, to: N2 });
  assert.equal(done.error, '');
  assert.match(done.notes.join(), /store_db binds the files of shop_bind.data too/);
  const alerts = (changes: object): string[] => {
    const entry = { view: rig.view, index: 1, at: 0, events: [] };
    operationEvents(entry, { ...done, phase: 'holding' }, { ...done, ...changes });
    return entry.events.flatMap((one) => (one.action === 'files-outdated' ? `${one.name} ${one.alert}` : []));
  };
  assert.deepEqual([{}, { phase: 'failed' }, { toNode: N1 }].map(alerts), [['store_db data'], [], []]);
});

test('"up --backup" omits what only the new files exclude', async () => {
  const rig = await started();
  const sent: string[] = [];
  rig.nodes.before = (_node, { params }) => void sent.push(JSON.stringify(params));
  const backUp = async (exclude: string[], directory = at(N1)) => {
    const volumePolicies = [{ source: directory.name, backup: { to: 'offsite', exclude } }];
    const spec = { ...rig.cluster.service().spec, task: taskOf(directory), volumePolicies };
    const upcoming = upcomingData([spec], { nodes: [], isVacant: () => false }).data;
    await rig.run((await rig.call('stack.backup', { stack: 'shop', upcoming })).id);
    return rig.backups(name)[0].excluded;
  };
  assert.deepEqual(await backUp(['keys']), ['keys']);
  assert.match(sent.join(), /"exclude":\["keys"\]/);
  assert.deepEqual(await backUp(['keys'], { ...at(N1, '/srv/shop/data/db'), name: `${name}.db` }), [
    'db/keys',
  ]);
  assert.equal(await backUp([]), undefined);
  await assert.rejects(backUp(['../other']), /cannot exclude/);
});

test('"up --backup" omits a directory, or its part, that the old or the new files opt out', async () => {
  const rig = await started();
  const specOf = (directory: ReturnType<typeof at>, noBackup: boolean) => ({
    ...rig.cluster.service().spec,
    task: taskOf(directory),
    volumePolicies: noBackup ? [{ source: directory.name, noBackup }] : [],
  });
  const backUp = async (...next: Parameters<typeof specOf>) => {
    const specs = [specOf(...next)];
    const upcoming = upcomingData(specs, { nodes: [], isVacant: () => false }).data;
    return await rig.run(
      (await rig.call('stack.backup', { stack: 'shop', upcoming, optedOut: optOuts(specs) })).id,
    );
  };
  const nothing = { details: { reason: 'no-data' }, message: /shop\/data, which has "x-backup: false"/ };
  const outer = { ...at(N1, '/srv/shop'), name: 'shop_bind.all' };
  for (const directory of [at(N1), outer]) await assert.rejects(backUp(directory, true), nothing);
  const { notes } = await backUp({ ...at(N1, '/srv/shop/data/db'), name: `${name}.db` }, true);
  assert.match(notes.join(), /leaves out db in shop_bind.data/);
  assert.deepEqual(rig.backups(name)[0].excluded, ['db']);

  rig.cluster.apply([put('service', { ...rig.cluster.service(), spec: specOf(at(N1), true) })]);
  await assert.rejects(backUp(at(N1), false), nothing);
  rig.nodes.disk(N1).volumes.set(outer.name, 'one');
  await backUp(outer, false);
  assert.deepEqual(rig.backups(outer.name)[0].excluded, ['data']);
});

test('"up --backup" omits a volume that only the new files opt out', async () => {
  const site = new Site(['n1']);
  await site.add('shop_db', ['shop_cache', 'shop_data'], { labels });
  const { id } = await site.call('stack.backup', { stack: 'shop', optedOut: [{ source: 'shop_cache' }] });
  assert.match((await site.run(id)).notes.join(), /taking shop_data on host-n1,this leaves out shop_cache/);
});

test('its path is shown only while the data is there', async () => {
  const site = new Site();
  site.cluster.create({ name: 'shop_db', labels, task: taskOf(at(N1)) }, 'svc');
  await site.protect();
  const shown = (): string[] =>
    nodeVolumes(listVolumes(site.view, OWN_CALLER, { name }, 0).volumes, String).map(
      (one) => `${one.nodeId}:${pathText(one)}`,
    );
  await site.run({ kind: 'move', name, to: N2 });
  assert.deepEqual(shown(), ['n2:']);
  await site.run({ kind: 'move', name, to: N1 });
  assert.deepEqual(shown(), ['n1:/srv/shop/data']);
  site.recover();
  await site.wait();
  assert.deepEqual(shown(), ['a:']);
});

test("after down, an opt-out holds for the stack's backup and a recovery, unless new files end it", async () => {
  const site = new Site(['n1']);
  const [sources, volumePolicies] = [['shop_cache', 'shop_data'], [{ source: 'shop_cache', noBackup: true }]];
  await site.add('shop_db', sources, { labels, volumePolicies });
  site.cluster.remove('shop_db');
  await site.pass(5_000);
  const backUp = async (upcoming: object[]): Promise<string> =>
    (await site.run((await site.call('stack.backup', { stack: 'shop', upcoming })).id)).notes.join();
  assert.match(await backUp([]), /taking shop_data on host-n1,this leaves out shop_cache/);
  assert.match(await backUp([{ name: 'shop_cache', nodeId: N1 }]), /taking shop_cache/);
  assert.deepEqual(site.recover(), ['volume shop_cache opted out of backups, and starts empty']);
  await site.wait();
  site.deploy('shop_db', sources);
  await site.wait();
  assert.equal(site.running('shop_db'), 'a:empty:n1');
});

test('a recovery does not wait for what a removed global service had opted out', async () => {
  const site = new Site(['n1']);
  const volumePolicies = [{ source: 'tmp', noBackup: true }];
  await site.add('all', ['tmp'], { mode: { kind: 'global' }, volumePolicies });
  site.cluster.remove('all');
  await site.pass(5_000);
  assert.deepEqual(site.recover(), ['volume tmp opted out of backups, and starts empty']);
});

test('"up --backup" stops if it would leave out all data, and nobody has opted out', async () => {
  const site = new Site(['n1']);
  await site.add('blog_db', ['blog_data'], { labels: { 'com.docker.stack.namespace': 'blog' } });
  await site.add('shop_db', ['blog_data'], { labels });
  await assert.rejects(site.call('stack.backup', { stack: 'shop' }), {
    message: /another stack uses/,
    details: {},
  });
});
