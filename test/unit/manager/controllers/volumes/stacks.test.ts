/** Backups and restores of whole stacks, through the API, with the real planners. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failedPrecondition } from '../../../../../src/base/errors.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { errorFrom } from '../../../../../src/http/socket-channel.ts';
import { put, remove } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { recoveryBackup } from '../../../../../src/manager/controllers/volumes/core/lookup.ts';
import { managedVolumesNamed } from '../../../../../src/manager/state/managed-volumes.ts';
import type { Caller } from '../../../../../src/model/access/caller.ts';
import type { ApiParams } from '../../../../../src/model/api.ts';
import { localVolumes } from '../../../../../src/model/placement/local-volumes.ts';
import { stopped } from '../../../../../src/model/stack/stopped.ts';
import { REVISIONS_MAX } from '../../../../../src/model/stack/limits.ts';
import { holdsPlace } from '../../../../../src/model/task-state.ts';
import type { VolumeOperation } from '../../../../../src/model/volumes/objects.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { N1, N2, N3, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';
import { commandsIn, typeAt } from '../../../../support/fixtures/remedies.ts';

const on = (node: string): string =>
  `deploy: { placement: { constraints: [node.hostname==host-${node}], x-volume-affinity: required } }`;
const deployer = (...stacks: string[]): Caller => ({
  name: 'ci',
  role: 'deployer',
  stacks,
  via: 'socket',
  from: 'test',
});
const OLD = 'db:1=old files:1=old web:1=';
const NEW = 'db:2=new files:2=new web:2=';

class Site extends VolumeRig {
  /** Each task that was placed, with the data that the stack had then. */
  readonly starts = new Map<string, string>();
  filesKeys = '';
  dbKeys = '';

  static async open(keys: Partial<Pick<Site, 'filesKeys' | 'dbKeys'>> = {}): Promise<Site> {
    const site = Object.assign(new Site(), keys);
    site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    for (const id of [N1, N2, N3]) {
      site.join(id);
      site.changeNode(id, ({ description }) => ({
        description: { ...description, featureLevel: LEVEL_0_4 },
      }));
    }
    site.cluster.fate = ({ id, spec: { container } }) => {
      site.starts.getOrInsert(id, `${container.image} ${site.data()}`);
      return container.image.startsWith('migrate') ? 'complete' : 'run';
    };
    await site.release(1, 'old');
    return site;
  }

  async release(version: number, content?: string, stack = 'shop'): Promise<void> {
    const file = `
services:
  db: { image: "db:${version}", volumes: [db:/db], secrets: [key], ${on(N1)}, ${this.dbKeys} }
  files: { image: "files:${version}", volumes: [files:/files], ${on(N2)} }
  migrate: { image: "migrate:${version}", deploy: { mode: replicated-job } }
  web: { image: "web:${version}", depends_on: { migrate: { condition: service_completed_successfully } } }
volumes: { db: {}, files: { ${this.filesKeys} } }
secrets: { key: { environment: KEY } }`;
    await this.call('stack.apply', {
      ...target(file, { KEY: `key ${version}` }, stack),
      prune: true,
      digest: null,
    });
    await this.pass(30_000, 6_000);
    if (content !== undefined) this.write(content);
  }

  override write(content: string): void {
    for (const task of this.view.all('task').filter(holdsPlace))
      for (const { name } of localVolumes(task)) this.nodes.disk(task.nodeId).volumes.set(name, content);
  }

  data(): string {
    return `${this.nodes.disk(N1).volumes.get('shop_db')} ${this.nodes.disk(N2).volumes.get('shop_files')}`;
  }

  running(stack = 'shop'): string {
    return this.view
      .all('task')
      .filter((task) => holdsPlace(task) && task.serviceAnnotations.name.startsWith(stack))
      .map(
        (task) =>
          `${task.spec.container.image}=${localVolumes(task)
            .map(({ name }) => this.nodes.disk(task.nodeId).volumes.get(name))
            .join()}`,
      )
      .sort()
      .join(' ');
  }

  async backUp(): Promise<VolumeOperation> {
    return await this.run((await this.call('stack.backup', { stack: 'shop' })).id);
  }

  async restore(params: Partial<ApiParams<'stack.restore'>> = {}, caller?: Caller): Promise<VolumeOperation> {
    return await this.run((await this.call('stack.restore', { stack: 'shop', ...params }, caller)).id);
  }

  async listed(): Promise<string[]> {
    return (await this.call('stack.backups', { stack: 'shop' })).backups.map(({ id }) => id);
  }

  /** Returns whether that write has come. */
  changeLeaderAtWrite(count: number, then = (): void => {}): () => boolean {
    let left = count;
    this.beforeWrite = () => {
      if (--left !== 0) return;
      this.changeLeader();
      then();
    };
    return () => left <= 0;
  }
}

async function afterBadRelease(keys?: Parameters<typeof Site.open>[0]): Promise<Site> {
  const site = await Site.open(keys);
  assert.equal((await site.backUp()).error, '');
  await site.release(2, 'new');
  assert.equal(site.running(), NEW);
  return site;
}

test('a restore of the state at down says so, and its command brings back the state before', async () => {
  const site = await Site.open();
  const settings = { schedule: '0 3 29 2 *', keep: { last: 1 }, since: site.cluster.nowMs };
  site.cluster.apply([put('backupTarget', { ...site.view.all('backupTarget')[0], default: settings })]);
  await site.pass(60_000, 6_000);
  site.write('bad');
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(60_000, 6_000);
  const { notes } = await site.restore();
  assert.equal(site.data(), 'bad bad');
  const [, at = ''] = /as "down".*"swarmd stack restore shop --at (\S+)"/.exec(notes.join()) ?? [];
  assert.doesNotMatch((await site.restore({ until: Date.parse(at) })).notes.join(), /as "down"/);
  assert.equal(site.data(), 'old old');
});

test('only the old code starts, only on the old data, and no migration runs, whenever the leader changes', async () => {
  for (let write = 1, isReached = true; isReached; write++) {
    const site = await afterBadRelease();
    const [earlier, hasChanged] = [site.starts.size, site.changeLeaderAtWrite(write)];
    const atSwitch = new Set<string>();
    site.nodes.before = (_node, { step }) => {
      if (step === 'activate') atSwitch.add(site.running());
    };
    assert.equal((await site.restore()).error, '');
    assert.deepEqual([...atSwitch], ['']);
    assert.deepEqual([...site.starts.values()].slice(earlier).sort(), [
      'db:1 old old',
      'files:1 old old',
      'web:1 old old',
    ]);
    assert.equal(site.view.byName('service', 'shop_db')?.previousSpec, undefined);
    isReached = hasChanged();
  }
});

for (const filesKeys of ['', 'x-capture: { mode: stop }'])
  test(`a node waits for a slow one (${filesKeys || 'pause'})`, async () => {
    const site = await Site.open({ filesKeys });
    const slow = Promise.withResolvers<void>();
    site.nodes.before = (node) => (node === N2 ? slow.promise : undefined);
    const { id } = await site.call('stack.backup', { stack: 'shop' });
    await site.pass(5_000);
    site.write('later');
    slow.resolve();
    await site.run(id);
    site.write('last');
    await site.restore({ backup: id.slice(0, 8) });
    assert.equal(site.data(), 'later later');
  });

test('a backup is of one moment whenever the leader changes', async () => {
  for (let write = 1, isReached = true; isReached; write++) {
    const site = await Site.open();
    const hasChanged = site.changeLeaderAtWrite(write, () => site.write('later'));
    assert.equal((await site.backUp()).error, '');
    isReached = hasChanged();
    site.beforeWrite = () => {};
    site.write('last');
    await site.restore();
    assert.match(site.data(), /^(old old|later later)$/);
  }
});

test('a node that needs a second pause makes all pause again', async () => {
  const site = await Site.open();
  site.nodes.after = async (node, { step, params }) => {
    if (node !== N2 || step !== 'capture' || !params.moment?.mayClone) return;
    site.write('later');
    await params.moment.reach?.('ready');
  };
  assert.equal((await site.backUp()).whole?.repeats, 1);
  await site.restore();
  assert.equal(site.data(), 'later later');
});

test('a failed backup is not listed, and a failed download stops nothing', async () => {
  const site = await afterBadRelease();
  const [listed, revisions, starts] = [await site.listed(), site.view.count('revision'), site.starts.size];
  site.nodes.before = (node, { step }) => {
    if (node === N2 && step !== 'discard') throw failedPrecondition('disk full');
  };
  assert.match((await site.backUp()).error, /shop_files: .*disk full/);
  assert.match((await site.restore()).error, /shop_files: .*disk full; no data was replaced/);
  assert.deepEqual(
    [await site.listed(), site.view.count('revision'), site.starts.size],
    [listed, revisions, starts],
  );
  assert.equal(site.running(), NEW);
});

for (const remedy of ['restore', 'cancel'])
  test(`a partly restored stack stays stopped until a ${remedy}`, async () => {
    const site = await afterBadRelease();
    site.nodes.isInUse = (node) => node === N2;
    assert.match((await site.restore()).error, /already restored: shop_db; stack shop stays stopped/);
    site.nodes.isInUse = () => false;
    await site.pass(600_000, 60_000);
    assert.equal(site.running(), '');
    await assert.rejects(site.release(3), /only partly restored/);
    const commands = commandsIn(await site.release(3).catch(String));
    await typeAt(site, commands.find((one) => one.includes(remedy)) ?? assert.fail());
    await site.pass(5_000);
    assert.equal(site.running(), remedy === 'restore' ? OLD : 'db:2=old files:2=new web:2=');
  });

test('the revision and its secrets outlast the history and the stack, and go with the backup', async () => {
  const site = await afterBadRelease();
  for (let version = 3; version < REVISIONS_MAX + 3; version++) await site.release(version);
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(5_000);
  assert.equal((await site.restore()).error, '');
  assert.equal(site.running(), OLD);
  assert.deepEqual(
    site.view.all('secret').map(({ spec }) => atob(spec.data)),
    ['key 1'],
  );
  await site.call('stack.remove', { stack: 'shop' });
  site.cluster.apply(site.view.all('volumeBackup').map((one) => remove('volumeBackup', one)));
  await site.pass(120_000, 60_000);
  assert.equal(site.view.count('revision') + site.view.count('part'), 0);
});

test('backups of single volumes come from one revision, and bring it back', async () => {
  const site = await Site.open();
  for (const name of ['shop_db', 'shop_files']) await site.run({ kind: 'backup', name, target: 'offsite' });
  await site.release(2, 'new');
  await site.run({ kind: 'backup', name: 'shop_db', target: 'offsite' });
  assert.deepEqual(await site.listed(), ['']);
  assert.match((await site.restore()).notes.join(), /each volume's own backup.*returning to revision 1/);
  assert.equal(site.running(), OLD);
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(5_000);
  await site.release(3, 'newest');
  await assert.rejects(site.restore(), /--into shop"/);
  await site.restore({ into: 'shop' });
  assert.equal(site.running(), 'db:3=new files:3=old web:3=');
});

test('another stack gets the data alone, before or after its deployment', async () => {
  const site = await afterBadRelease();
  await site.restore({ into: 'staging' });
  await site.release(5, undefined, 'staging');
  assert.equal(site.running('staging'), 'db:5=old files:5=old web:5=');
  site.write('new');
  await site.restore({ into: 'staging' }, deployer('shop', 'staging'));
  assert.deepEqual([site.running(), site.running('staging')], [NEW, 'db:5=old files:5=old web:5=']);
});

test('a volume that both stacks share is not touched', async () => {
  const site = await afterBadRelease();
  site.filesKeys = 'name: shop_files, external: true';
  await site.release(5, undefined, 'staging');
  assert.match((await site.restore({ into: 'staging' })).notes.join(), /shop_files is shared by both stacks/);
  assert.deepEqual([site.running(), site.running('staging')], [NEW, 'db:5=old files:5=new web:5=']);
});

test('a deployer needs both stacks, and restores no locked service', async () => {
  const site = await afterBadRelease({ dbKeys: 'cap_add: [SYS_ADMIN]' });
  const denied = { code: 'PERMISSION_DENIED' };
  for (const own of ['shop', 'staging'])
    await assert.rejects(site.restore({ into: 'staging' }, deployer(own)), denied);
  for (const params of [{}, { into: 'shop' }])
    await assert.rejects(site.restore(params, deployer('shop')), denied);
  for (const method of ['stack.backup', 'stack.backups', 'stack.cancel'] as const)
    await assert.rejects(site.call(method, { stack: 'shop' }, deployer('staging')), denied);
});

test("a deployer's backup and restore are audited, and a dry run writes nothing", async () => {
  const site = await Site.open();
  await site.run((await site.call('stack.backup', { stack: 'shop' }, deployer('shop'))).id);
  await site.release(2, 'new');
  const { index } = site.view;
  const { volumes } = await site.call('stack.restore', { stack: 'shop', dryRun: true });
  assert.deepEqual([volumes, site.view.index], [['shop_db', 'shop_files'], index]);
  await site.restore({}, deployer('shop'));
  assert.equal(site.running(), OLD);
  assert.match(
    site.view
      .all('audit')
      .map(({ packed }) => packed)
      .join(),
    /"ci".*"stack.backup".*"ci".*"stack.restore"/,
  );
});

test('a backup goes to the volume at the same path, whatever the other stack calls it and its service', async () => {
  const site = await afterBadRelease();
  const file = `
services: { other: { image: "db:5", volumes: [own:/db] } }
volumes: { own: { name: "staging_data-{{.Task.Slot}}" } }`;
  await site.call('stack.apply', { ...target(file, {}, 'staging'), digest: null });
  await site.pass(5_000);
  await site.restore({ into: 'staging' });
  assert.equal(site.running('staging'), 'db:5=old');
});

test('the data of a removed node is restored on another', async () => {
  const site = await afterBadRelease();
  site.setState(N2, 'down');
  await assert.rejects(site.backUp(), /host-n2 is down/);
  await site.call('node.remove', { ref: N2, force: true });
  site.changeNode(N3, ({ description }) => ({ description: { ...description, hostname: 'host-n2' } }));
  await site.pass(5_000);
  assert.equal((await site.restore()).error, '');
  assert.equal(site.running(), OLD);
});

test("a chart's stack gets Helm's record back, and its reach after a removal", async () => {
  const site = await Site.open();
  const write = (verb: 'create' | 'update', kind: string, name: string, rest: object, labels = {}) => {
    const document = { apiVersion: 'v1', kind, metadata: { name, namespace: 'lab', labels }, ...rest };
    return site.call('kubernetes.write', { verb, kind, namespace: 'lab', name, document, dryRun: false });
  };
  const record = (verb: 'create' | 'update', version: number, status: string) =>
    write(verb, 'Secret', `sh.helm.release.v1.a.v${version}`, {}, { status });
  const document = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'lab' } };
  await site.call('kubernetes.write', {
    verb: 'create',
    kind: 'Namespace',
    namespace: '',
    name: 'lab',
    document,
    dryRun: false,
  });
  await write('create', 'PersistentVolumeClaim', 'data', {
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  const containers = [{ name: 'db', image: 'db:1', volumeMounts: [{ name: 'data', mountPath: '/db' }] }];
  await write('create', 'Pod', 'db', {
    spec: { containers, volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] },
  });
  await record('create', 1, 'deployed');
  await site.pass(5_000);
  const state = (): unknown => [
    site.view.all('kubernetesObject').flatMap(({ kind, json }) => (kind === 'Secret' ? json : [])),
    site.view.get('grant', 'lab')?.allows,
    site.running('lab'),
  ];
  const before = state();
  await site.run((await site.call('stack.backup', { stack: 'lab' })).id);
  await record('update', 1, 'superseded');
  await record('create', 2, 'deployed');
  await write('create', 'Service', 'db', { spec: { selector: { app: 'db' }, ports: [{ port: 80 }] } });
  const notes = JSON.stringify(await site.call('stack.restore', { stack: 'lab', dryRun: true }));
  assert.deepEqual(notes.match(/this \w+ what kubectl[^"]*/g), [
    'this removes what kubectl wrote: Service db',
  ]);
  await site.restore({ stack: 'lab' });
  assert.deepEqual(state(), before);
  await site.call('stack.remove', { stack: 'lab' });
  await site.pass(5_000);
  await site.restore({ stack: 'lab' });
  assert.deepEqual(state(), before);
});

test('a backup of what kubectl wrote outlives the pages of its revision, and writes go on after its restore', async () => {
  const site = await Site.open();
  const write = (verb: 'create' | 'update', kind: string, rest: object) => {
    const document = { apiVersion: 'v1', kind, metadata: { name: 'db' }, ...rest };
    return site.call('kubernetes.write', {
      verb,
      kind,
      namespace: 'lab',
      name: 'db',
      document,
      dryRun: false,
    });
  };
  const volumes = [
    { name: 'data', persistentVolumeClaim: { claimName: 'db' } },
    { name: 'key', secret: { secretName: 'db' } },
  ];
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  await write('create', 'PersistentVolumeClaim', { spec: {} });
  await write('create', 'Secret', { stringData: { key: 'first' } });
  await write('create', 'Pod', {
    spec: { containers: [{ name: 'db', image: 'db:1', volumeMounts }], volumes },
  });
  await site.pass(5_000);
  site.write('old');
  assert.ok(site.view.get('revision', 'lab/3')?.pages);
  await site.run((await site.call('stack.backup', { stack: 'lab' })).id);
  for (const round of ['second', 'third']) {
    for (let n = 0; n <= REVISIONS_MAX; n++)
      await write('update', 'Secret', { stringData: { key: round + n } });
    site.write('new');
    assert.equal((await site.restore({ stack: 'lab' })).error, '');
    const id = site.view.byName('service', 'lab_db')?.spec.task.container.secrets[0]?.id ?? '';
    assert.deepEqual(
      [site.running('lab'), site.view.get('secret', id)?.spec.data],
      ['db:1=old', btoa('first')],
    );
  }
});

test('a revision that cannot be deployed is refused at once, and its data stays within reach', async () => {
  const site = await afterBadRelease();
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(5_000);
  site.deploy('shop_web', []);
  await assert.rejects(site.restore(), /does not belong to this stack.*--into shop$/s);
  await typeAt(site, commandsIn(await site.restore().catch(String))[0]);
  assert.equal(site.data(), 'old old');
});

test('a client shows the refusal of a revision without escaped line feeds', async () => {
  const site = await afterBadRelease();
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(5_000);
  for (const name of ['shop_web', 'shop_files']) {
    site.deploy(name, []);
    const { message } = errorFrom(await site.restore().catch((error: unknown) => error));
    assert.doesNotMatch(message, /u000a/);
    assert.ok(message.includes(`service ${name} already exists`), message);
    assert.match(message, /restore the data alone: .*--into shop$/);
  }
});

test('the command that a busy stack names frees it', async () => {
  const site = await afterBadRelease();
  site.nodes.before = () => new Promise(() => {});
  await site.call('stack.restore', { stack: 'shop' });
  await site.pass(2_000);
  await typeAt(site, commandsIn(await site.release(3).catch(String))[0]);
  await site.pass(2_000);
  await site.release(3);
});

test('the command that a stack without a target names backs it up', async () => {
  const site = await Site.open();
  const object = { ...site.view.all('backupTarget')[0], id: 'other', url: '/other' };
  site.cluster.apply([{ kind: 'create', table: 'backupTarget', object }]);
  await typeAt(site, commandsIn(await site.backUp().catch(String))[0]);
  assert.equal((await site.listed()).length, 1);
});

test("one volume is restored by the id of its stack's backup", async () => {
  const site = await afterBadRelease();
  await typeAt(site, `swarmd volume restore shop_db --backup ${(await site.listed())[0].slice(0, 12)}`);
  assert.equal(site.data(), 'old new');
});

test('a restore names a damaged backup, and all that a service has of its host', async () => {
  const site = await Site.open({ dbKeys: 'devices: [/dev/sda, /dev/sdb]' });
  await site.backUp();
  const verified = { at: 1, error: 'a pack is missing' };
  site.cluster.apply(site.view.all('volumeBackup').map((one) => put('volumeBackup', { ...one, verified })));
  const { notes } = await site.call('stack.restore', { stack: 'shop', dryRun: true });
  assert.match(String(notes), /shop_db: its repository was found damaged/);
  assert.match(String(notes), /stay as they are: \/dev\/sda, \/dev\/sdb/);
});

test("a volume that got another's data is backed up once, soon, and keeps its scheduled backup", async () => {
  const site = await afterBadRelease();
  const { view, cluster } = site;
  await site.release(5, 'own', 'staging');
  const settings = { schedule: '0 3 29 2 *', keep: { last: 1 }, since: cluster.nowMs };
  const [backup] = await site.listed();
  cluster.apply([put('backupTarget', { ...view.all('backupTarget')[0], default: settings })]);
  await site.pass(90_000, 6_000);
  const ids = () => site.backups('staging_db').map(({ id }) => id);
  const [scheduled = assert.fail()] = ids();
  for (let round = 0; round < 2; round++) {
    const [before] = ids();
    await site.restore({ into: 'staging', backup });
    site.changeLeader();
    await site.pass(60_000, 6_000);
    const [newest] = ids();
    assert.notEqual(newest, before);
    await site.pass(120_000, 6_000);
    assert.deepEqual(ids(), [newest, scheduled]);
    assert.equal(
      recoveryBackup(view, managedVolumesNamed(view, 'staging_db')[0] ?? assert.fail())?.id,
      newest,
    );
  }
  const kept = ids();
  await site.run({ kind: 'restore', name: 'staging_db', backupId: scheduled });
  await site.pass(60_000, 6_000);
  assert.deepEqual([ids(), site.running('staging')], [kept, 'db:5=own files:5=old web:5=']);
});

test("a restore says that it rewinds another stack's service too", async () => {
  const site = await afterBadRelease();
  const notes = async (): Promise<string[]> =>
    (await site.restore()).notes.filter((one) => one.includes('outside stack'));
  assert.deepEqual(await notes(), []);
  const file = `{services: {db: {image: db, volumes: [db:/db], ${on(N1)}}}, volumes: {db: {name: shop_db}}}`;
  await site.call('stack.apply', { ...target(file, {}, 'store'), prune: true, digest: null });
  await site.pass(30_000, 6_000);
  assert.match((await notes()).join(), /^a service outside stack shop uses shop_db too[^,]*,[^,]*$/);
});

test('a revision is refused if its server would wait for the one that took over its data', async () => {
  const site = await afterBadRelease();
  await site.call('stack.remove', { stack: 'shop' });
  const file = `{services: {db: {image: db, volumes: [db:/db], ${on(N1)}}}, volumes: {db: {name: shop_db}}}`;
  await site.call('stack.apply', { ...target(file, {}, 'store'), prune: true, digest: null });
  await site.pass(30_000, 6_000);
  await assert.rejects(site.restore(), /another stack has taken over shop_db.*--into shop"$/);
  assert.equal((await site.restore({ into: 'shop' })).error, '');
  assert.equal(site.running('store'), 'db=old');
});

test('a revision is refused if its constraint excludes the node to which the data has moved', async () => {
  const site = await afterBadRelease();
  const file = '{services: {db: {image: db, volumes: [db:/db]}}, volumes: {db: {}}}';
  await site.call('stack.apply', { ...target(file), prune: false, digest: null });
  await site.pass(30_000, 6_000);
  assert.equal((await site.run({ kind: 'move', name: 'shop_db', to: N3 })).error, '');
  await assert.rejects(site.restore(), /does not let shop_db run on host-n3.*--into shop"$/);
});

test('services on different nodes may have volumes of one name', async () => {
  const site = await Site.open();
  const deploy = async (image: string): Promise<void> => {
    const one = (node: string): string => `{image: ${image}, volumes: [data:/d], ${on(node)}}`;
    const file = `{services: {a: ${one(N1)}, b: ${one(N2)}}, volumes: {data: {}}}`;
    await site.call('stack.apply', { ...target(file), prune: true, digest: null });
    await site.pass(30_000, 6_000);
    site.write(image);
  };
  await deploy('old');
  await site.backUp();
  await deploy('new');
  assert.equal((await site.restore()).error, '');
  assert.equal(site.running(), 'old=old old=old');
});

for (const [how, stop] of Object.entries({
  stopped,
  'scaled to 0': (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 0 } }),
}))
  test(`a database that was ${how} for its backup runs after the restore`, async () => {
    const site = await Site.open();
    const db = () => site.view.byName('service', 'shop_db');
    const change = async (next): Promise<void> => {
      site.cluster.update(next, db().id);
      await site.pass(30_000, 6_000);
    };
    const { spec } = db();
    await change(stop);
    await site.backUp();
    await change(() => spec);
    site.write('new');
    assert.equal((await site.restore()).error, '');
    assert.deepEqual([site.running(), site.data()], [OLD, 'old old']);
  });

test('a backup stops no service while another must first finish its work', async () => {
  const site = await Site.open();
  const file = `
services:
  db: { image: "db:1", volumes: [db:/db], ${on(N1)} }
  files: { image: "files:1", volumes: [files:/files], ${on(N2)} }
  web: { image: "web:1", depends_on: { files: { condition: service_completed_successfully } } }
volumes: { db: { x-capture: { mode: stop } }, files: { x-capture: { mode: stop } } }`;
  await site.call('stack.apply', { ...target(file), prune: true, digest: null });
  await site.pass(30_000, 6_000);
  const running = site.running();
  assert.match(running, /db:1.*files:1/);
  await site.call('stack.backup', { stack: 'shop' });
  await site.pass(30_000, 6_000);
  assert.equal(site.running(), running);
});

for (const isRemoved of [false, true])
  test(`a backup after a failed migration brings back the version that served${isRemoved ? ', also to a removed stack' : ''}`, async () => {
    const site = await Site.open();
    site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
    const { fate } = site.cluster;
    site.cluster.fate = (task) => (task.spec.container.image === 'migrate:2' ? 'rejected' : fate(task));
    await site.release(2, 'new');
    assert.equal(site.running(), 'db:2=new files:2=new web:1=');
    assert.match((await site.backUp()).notes.join(), /shop_web has failed, so this backup has its previous/);
    site.write('newer');
    if (isRemoved) await site.call('stack.remove', { stack: 'shop' });
    await site.pass(30_000, 6_000);
    assert.equal((await site.restore()).error, '');
    await site.pass(30_000, 6_000);
    assert.equal(site.running(), 'db:2=new files:2=new web:1=');
  });

test('a backup stops no service while the budget of another allows no stop', async () => {
  const site = await Site.open();
  const file = `
services:
  db: { image: "db:1", volumes: [db:/db], ${on(N1)} }
  files:
    image: "files:1"
    volumes: [files:/files]
    deploy: { placement: { constraints: [node.hostname==host-${N2}] }, x-disruption-budget: { min_available: 1 } }
volumes: { db: { x-capture: { mode: stop } }, files: { x-capture: { mode: stop } } }`;
  await site.call('stack.apply', { ...target(file), prune: true, digest: null });
  await site.pass(30_000, 6_000);
  const [running, starts] = [site.running(), site.starts.size];
  const { id } = await site.call('stack.backup', { stack: 'shop' });
  await site.pass(30_000, 6_000);
  assert.equal(site.running(), running);
  await site.pass(660_000, 60_000);
  assert.match(site.view.get('volumeOperation', id).error, /budget of service shop_files allows no stop/);
  assert.equal(site.starts.size, starts);
});

for (const [allowed, error] of [
  [1, /budget of service lab_db allows no stop/],
  [2, /^$/],
] as const)
  test(`a backup stops both replicas or none if the budget allows ${allowed}`, async () => {
    const site = await Site.open();
    const file = `
services:
  db:
    image: "db:1"
    volumes: [db:/db]
    deploy: { replicas: 2, placement: { max_replicas_per_node: 1 }, x-disruption-budget: { max_unavailable: ${allowed} } }
volumes: { db: { x-capture: { mode: stop } } }`;
    await site.call('stack.apply', { ...target(file, {}, 'lab'), prune: true, digest: null });
    await site.pass(30_000, 6_000);
    site.write('old');
    const starts = site.starts.size;
    const { id } = await site.call('stack.backup', { stack: 'lab' });
    await site.pass(720_000, 6_000);
    assert.match(site.view.get('volumeOperation', id).error, error);
    assert.deepEqual(
      [site.running('lab'), site.starts.size - starts],
      ['db:1=old db:1=old', allowed === 2 ? 2 : 0],
    );
  });

test('a restore keeps the rollback target of a service whose version it leaves', async () => {
  const site = await Site.open();
  await site.release(2, 'new');
  await site.backUp();
  await typeAt(site, 'swarmd service update --detach --image db:3 --no-resolve-image shop_db');
  assert.equal((await site.restore()).error, '');
  await assert.rejects(typeAt(site, 'swarmd service rollback --detach shop_db'), /previous spec/);
  await typeAt(site, 'swarmd service rollback --detach shop_web');
  await site.pass(30_000, 6_000);
  assert.equal(site.running(), 'db:2=new files:2=new web:1=');
});

test('a service that was scaled to 0 for its backup runs after the restore of a removed stack', async () => {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  for (const counts of ['shop_web=2', 'shop_web=0 shop_db=0']) {
    await typeAt(site, `swarmd service scale --detach ${counts}`);
    await site.pass(30_000, 6_000);
  }
  assert.equal((await site.backUp()).error, '');
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(30_000, 6_000);
  assert.equal((await site.restore()).error, '');
  assert.equal(site.running(), `${OLD} web:1=`);
});

test('a service that its file gives no replica has none after a restore', async () => {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  const file = '{services: {web: {image: "web:1", deploy: {replicas: 0}}}}';
  await site.call('stack.apply', { ...target(file), prune: false, digest: null });
  await site.backUp();
  await site.call('stack.remove', { stack: 'shop' });
  await site.pass(30_000, 6_000);
  await site.restore();
  assert.equal(site.running(), 'db:1=old files:1=old');
});

/** The migration of release 2 has failed, so `web:1` still serves. */
async function afterFailedMigration(): Promise<Site> {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  const { fate } = site.cluster;
  site.cluster.fate = (task) => (task.spec.container.image === 'migrate:2' ? 'rejected' : fate(task));
  await site.release(2, 'new');
  return site;
}

async function backUpOnSchedule(site: Site): Promise<void> {
  const settings = { schedule: '0 3 29 2 *', keep: { last: 1 }, since: site.cluster.nowMs };
  site.cluster.apply([put('backupTarget', { ...site.view.all('backupTarget')[0], default: settings })]);
  await site.pass(60_000, 6_000);
  assert.deepEqual(await site.listed(), ['']);
}

for (const isReplaced of [false, true])
  test(`scheduled backups after a failed migration bring back the version that served${isReplaced ? ', also after a later release' : ''}`, async () => {
    const site = await afterFailedMigration();
    await backUpOnSchedule(site);
    if (isReplaced) await site.release(3);
    site.write('newer');
    assert.equal((await site.restore()).error, '');
    await site.pass(30_000, 6_000);
    assert.equal(site.running(), 'db:2=new files:2=new web:1=');
  });

test('scheduled backups bring back the version to which a service was rolled back', async () => {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  await site.release(2, 'new');
  await typeAt(site, 'swarmd service rollback --detach shop_web');
  await site.pass(30_000, 6_000);
  await backUpOnSchedule(site);
  assert.match((await site.restore()).notes.join(), /the services restart as they are/);
  await site.release(3, 'newer');
  await site.restore();
  assert.equal(site.running(), 'db:2=new files:2=new web:1=');
});

test('the services of scheduled backups go with the backups, or with the stack', async () => {
  for (const isRemoved of [false, true]) {
    const site = await afterFailedMigration();
    await backUpOnSchedule(site);
    const saved = (): number => site.view.all('revision').filter(({ backup }) => backup).length;
    assert.equal(saved(), 2);
    if (isRemoved) await site.call('stack.remove', { stack: 'shop' });
    else
      site.cluster.apply([
        put('backupTarget', { ...site.view.all('backupTarget')[0], default: undefined }),
        ...site.view.all('volumeBackup').map((one) => remove('volumeBackup', one)),
      ]);
    await site.pass(120_000, 60_000);
    assert.equal(saved(), 0);
  }
});

test('scheduled backups during a paused update bring back the version that served, whenever the leader changes', async () => {
  for (let write = 1, isReached = true; isReached; write++) {
    const site = await Site.open();
    site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
    const { fate } = site.cluster;
    site.cluster.fate = (task) => (task.spec.container.image === 'web:2' ? 'rejected' : fate(task));
    for (const image of ['web:1', 'web:2']) {
      const file = `{services: {web: {image: "${image}", deploy: {replicas: 2}}}}`;
      await site.call('stack.apply', { ...target(file), prune: false, digest: null });
      await site.pass(30_000, 6_000);
    }
    const hasChanged = site.changeLeaderAtWrite(write);
    await backUpOnSchedule(site);
    isReached = hasChanged();
    site.beforeWrite = () => {};
    await site.release(3, 'new');
    assert.equal((await site.restore()).error, '');
    await site.pass(30_000, 6_000);
    assert.equal(site.running(), `${OLD} web:1=`);
  }
});

test('a restore keeps the database whose last backup was taken at its removal', async () => {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  await backUpOnSchedule(site);
  await typeAt(site, 'swarmd service update --detach --env-add DEBUG=1 shop_web');
  await site.pass(30_000, 6_000);
  await typeAt(site, 'swarmd service rm shop_db');
  await site.pass(60_000, 6_000);
  await site.release(1, 'bad');
  await site.restore();
  await site.pass(30_000, 6_000);
  assert.equal(site.running(), OLD);
});

test('scheduled backups bring back a service that was updated and scaled to 0 by hand', async () => {
  const site = await Site.open();
  site.cluster.apply([{ kind: 'raise-level', level: LEVEL_0_5 }]);
  await typeAt(site, 'swarmd service update --detach --env-add DEBUG=1 shop_web');
  await typeAt(site, 'swarmd service scale --detach shop_web=0');
  await site.pass(30_000, 6_000);
  await backUpOnSchedule(site);
  await typeAt(site, 'swarmd service rm shop_web');
  await site.call('stack.apply', { ...target('services: {x: {image: "x:1"}}'), prune: false, digest: null });
  await site.pass(30_000, 6_000);
  await site.restore();
  await site.pass(30_000, 6_000);
  assert.equal(site.running(), OLD);
});

test('a release that was rolled back is no rollback target after a restore from before it', async () => {
  const site = await Site.open();
  await site.backUp();
  await site.release(2, 'new');
  await site.call('stack.apply', { stack: 'shop', definition: null, revision: 1, prune: true, digest: null });
  await site.pass(30_000, 6_000);
  await site.restore();
  assert.equal(site.view.byName('service', 'shop_db').previousSpec, undefined);
});
