/** The relative binds of a project whose daemon is remote. The CLI's connection is in memory, whatever the address. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { failedPrecondition } from '../../../../src/base/errors.ts';
import { LEVEL_0_3, LEVEL_0_4, LEVEL_0_5 } from '../../../../src/base/feature-level.ts';
import { pinsOf, reportedInventory, type StackInventory } from '../../../../src/model/stack/project.ts';
import { volumeFates } from '../../../../src/stacks/plan/project/deletion.ts';
import {
  bundleVolume,
  directoryOf,
  directoryVolume,
} from '../../../../src/stacks/plan/project/directory-volumes.ts';
import { bundleOf } from '../../../../src/model/stack/bundle.ts';
import { readBundle } from '../../../../src/worker/runtime/docker/storage/bundles.ts';
import { withoutSecrets } from '../../../../src/manager/api/streams/log-secrets.ts';
import { cleanStatus } from '../../../../src/manager/access/hidden-values.ts';
import { MASK, maskTaskSpec } from '../../../../src/model/access/masks.ts';
import { aCaller } from '../../../support/access/scene.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { makeTask } from '../../../support/fixtures/worker.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { addRevisions } from '../../../../src/manager/records/stacks/revisions.ts';
import type { StateView } from '../../../../src/manager/state/view.ts';
import {
  fileCopiesOf,
  copyPartsOf,
  COPIED_BYTES_MAX,
  withCopiesMounted,
} from '../../../../src/model/stack/file-copies.ts';
import { hostData, immovablePath } from '../../../../src/model/placement/host-paths.ts';
import { runSameTasks } from '../../../../src/model/task-currency.ts';
import { PAYLOADS_BYTES_MAX } from '../../../../src/model/defaults.ts';
import { NEW_META } from '../../../../src/model/meta.ts';

async function project(t: TestContext, initial: Record<string, string> = {}, featureLevel = LEVEL_0_3) {
  const cli = await ManagedCli.start(t);
  const parent = mkdtempSync(join(tmpdir(), 'swarmd-binds-'));
  t.after(() => rmSync(parent, { recursive: true }));
  cli.cwd = join(parent, 'shop');
  const at = (path: string): string => join(cli.cwd, path);
  const write = (files: Record<string, string>): void => {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(at(path)), { recursive: true });
      writeFileSync(at(path), text);
    }
  };
  write(initial);
  const upWith =
    (...flags: string[]) =>
    async (binds: Record<string, unknown[] | object>, exitCode = 0): Promise<string> => {
      const services = Object.entries(binds).map(([name, keys]) => [
        name,
        { image: 'x', ...(Array.isArray(keys) ? { volumes: keys } : keys) },
      ]);
      write({ 'compose.yaml': JSON.stringify({ services: Object.fromEntries(services) }) });
      const result = await cli.run('up', '--no-wait', '--resolve-image', 'never', ...flags);
      assert.equal(result.exitCode, exitCode, result.stderr);
      return result.stdout + result.stderr;
    };
  const { store } = cli.node.log;
  const node = store.get('node', cli.node.nodeId) ?? assert.fail();
  const object = {
    ...node,
    status: { ...node.status, state: 'ready' as const },
    description: { ...node.description, featureLevel },
  };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  const spec = (name: string) =>
    [...store.all('service')].find((one) => one.spec.name === `shop_${name}`)?.spec ?? assert.fail(name);
  /** The content or the source of each path in the container. */
  const seen = (name: string) => {
    const { secrets, mounts } = spec(name).task.container;
    return Object.fromEntries([
      ...secrets
        .filter((one) => bundleOf(one) === null)
        .map(({ id, directory = '/', file }) => [
          join(directory, file.name),
          atob(store.get('secret', id)?.spec.data ?? '?'),
        ]),
      ...mounts.map(({ target, source = '', volume }) => [target, join(source, volume?.subpath ?? '')]),
    ]) as Record<string, string>;
  };
  /** What the service's node unpacks for the mount at `target`. */
  const bundle = (name: string, target: string) => {
    const { secrets, mounts } = spec(name).task.container;
    const parts = secrets.filter(
      (one) => bundleOf(one) === mounts.find((mount) => mount.target === target)?.source,
    );
    return readBundle(parts.map(({ id }) => Buffer.from(store.get('secret', id)?.spec.data ?? '', 'base64')));
  };
  return {
    cli,
    store,
    bundle,
    at,
    write,
    spec,
    seen,
    up: upWith('-H', 'ssh://server'),
    upLocally: upWith(),
    preview: upWith('-H', 'ssh://server', '--dry-run'),
    previewLocally: upWith('--dry-run'),
  };
}

test('files travel as secrets, follow edits and roll back', async (t) => {
  const { cli, store, at, write, spec, seen, up, preview } = await project(t, {
    'run.sh': 'hunter2',
    'html/a b/ü.html': 'one',
    'html/empty': '',
  });
  chmodSync(at('run.sh'), 0o700);
  const binds = { web: ['./html:/www/:ro', './run.sh:/run.sh:ro'], other: ['./run.sh:/x:ro'] };
  const output = (await preview(binds)) + (await up(binds));
  assert.match(output, /note: \.\/\S+, \.\/\S+: sent as a read-only copy\n/);
  assert.doesNotMatch(output, /hunter2/);
  const first = { '/www/a b/ü.html': 'one', '/www/empty': '', '/run.sh': 'hunter2' };
  assert.deepEqual(seen('web'), first);
  const other = spec('other');
  assert.equal(other.task.container.secrets[0]?.file.mode, 0o700);
  await up(binds);
  assert.deepEqual([[...store.all('secret')].length, [...store.all('config')].length], [3, 0]);
  write({ 'html/a b/ü.html': 'two' });
  rmSync(at('html/empty'));
  await up(binds);
  assert.deepEqual(seen('web'), { '/www/a b/ü.html': 'two', '/run.sh': 'hunter2' });
  assert.deepEqual(spec('other'), other);
  await cli.run('stack', 'rollback', '--detach', 'shop');
  assert.deepEqual(seen('web'), first);
});

/** A deployed project with a writable bind, and a way to say what its node reports. */
async function writable(t: TestContext, featureLevel = LEVEL_0_3) {
  const scene = await project(t, { 'app/main': 'one' }, featureLevel);
  const { cli, store } = scene;
  const up = () => scene.up({ app: ['./app:/app'] });
  const started = (state: 'running' | 'failed', message = ''): Task => {
    const { id: serviceId, spec, specVersion } = store.byName('service', 'shop_app') ?? assert.fail();
    const task = makeTask({
      serviceId,
      specVersion,
      serviceAnnotations: spec,
      spec: spec.task,
      container: spec.task.container,
      desiredState: 'running',
    });
    const status = { ...task.status, state, message, container: { containerId: 'c', pid: 1 } };
    return { ...task, status };
  };
  const report = (...tasks: Task[]): void =>
    void cli.interceptors.set('task.list', () => {
      report(...tasks);
      return Promise.resolve(tasks);
    });
  return { ...scene, first: await up(), up, upOf: scene.up, started, report };
}

test('up repeats a conflict, also without waiting, or says that it cannot know yet', async (t) => {
  const { first, write, up, started, report } = await writable(t);
  assert.doesNotMatch(first, /To check/);
  report(started('running', 'started (warning: no file was updated)'));
  const again = await up();
  assert.match(again, /warning: no file was updated/i);
  assert.doesNotMatch(again, /To check/);
  write({ 'app/main': 'two' });
  assert.match(await up(), /To check: swarmd -H ssh:\/\/server stack ps/);
});

for (const command of ['stack rollback --detach shop', 'service rollback --detach shop_app'])
  test(`${command} names a service that stays on the undone files`, async (t) => {
    const { cli, write, up, started, report } = await writable(t);
    const stays = /shop_app kept running.*service update --force shop_app/;
    const old = started('running');
    write({ 'app/main': 'two' });
    await up();
    report(old, started('failed'));
    assert.doesNotMatch(await up(), stays);
    assert.match((await cli.run(...command.split(' '))).stderr, stays);
    write({ 'app/main': 'one' });
    report(old);
    assert.match(await up(), stays);
    report(old, started('running'));
    assert.doesNotMatch(await up(), stays);
  });

test('a rollback does not name a service whose new files still waited for a migration', async (t) => {
  const { cli, write, upOf, started, report } = await writable(t, LEVEL_0_4);
  report(started('running'));
  write({ 'app/main': 'two' });
  await upOf({
    migrate: {},
    app: {
      volumes: ['./app:/app'],
      depends_on: { migrate: { condition: 'service_completed_successfully' } },
    },
  });
  const { exitCode, stderr } = await cli.run('stack', 'rollback', '--detach', 'shop');
  assert.equal(exitCode, 0, stderr);
  assert.doesNotMatch(stderr, /kept running/);
});

test('edited and renamed files do not pile up, and the kept revisions still restore theirs', async (t) => {
  const { cli, store, write, at, seen, up } = await project(t);
  const binds = { web: { volumes: ['./html:/www:ro'], deploy: { replicas: 0 } } };
  for (let number = 1; number <= 13; number++) {
    rmSync(at('html'), { recursive: true, force: true });
    write({ 'html/index': `${number}`, [`html/${number}`]: 'x' });
    await up(binds);
  }
  assert.match(await up(binds), /is up to date/);
  const retained = [...store.all('part')].filter(({ spec }) => 'data' in spec);
  assert.deepEqual([[...store.all('secret')].length, retained.length], [2 * 3, 2 * 7]);
  await cli.run('stack', 'rollback', '--detach', '--to', '4', 'shop');
  assert.deepEqual(seen('web'), { '/www/index': '4', '/www/4': 'x' });
});

test('large files shorten the history', async (t) => {
  const { store, write, up } = await project(t);
  for (const big of '1234') {
    write({ big });
    await up({ web: ['./big:/big:ro'] });
  }
  // Sending 30 MiB each time would take seconds.
  const data = 'A'.repeat(40 * 2 ** 20);
  const get = (table: 'secret', id: string): unknown => {
    const object = store.get(table, id);
    return object?.spec?.data === undefined ? object : { ...object, spec: { ...object.spec, data } };
  };
  const view = { get, count: store.count.bind(store), derived: store.derived.bind(store) } as StateView;
  const deleted = addRevisions(view, 'shop', [], [], () => '').flatMap((action) =>
    action.kind === 'delete' && action.table === 'revision' ? action.id : [],
  );
  assert.deepEqual(deleted, ['shop/1', 'shop/2']);
});

test('files that only a service of an inactive profile writes are in a volume from the start', async (t) => {
  const { seen, up } = await project(t, { 'src/a': 'a' });
  await up({ web: ['./src:/src:ro'], tool: { profiles: ['tools'], volumes: ['./src:/src'] } });
  assert.deepEqual(seen('web'), { '/src': 'shop_files.src/files' });
});

test('what may be written is sent into one volume, wherever up runs, and rolls back', async (t) => {
  const { cli, write, spec, seen, bundle, up, upLocally, preview } = await project(t, {
    'app/main': 'one',
    'app/pub/a': 'a',
    'app/node_modules/x': 'x',
    'acme.json': '',
  });
  const binds = {
    app: { user: '70', volumes: ['./app:/app', '/app/node_modules'] },
    web: ['./app/pub:/www:ro', './acme.json:/acme.json'],
  };
  const sent = async () =>
    (await bundle('app', '/app')).map(({ name, data, uid }) =>
      name === 'main' ? `${data} of ${uid}` : name,
    );
  assert.match(await preview(binds), /note: \.\/app, .*: sent into a volume on the node/);
  await up(binds);
  assert.deepEqual(seen('web'), {
    '/www': 'shop_files.app/files/pub',
    '/acme.json': 'shop_files.acme_2e_json/files',
  });
  assert.deepEqual(await sent(), ['', 'one of 70', 'node_modules', 'pub', 'pub/a']);
  assert.deepEqual(await bundle('web', '/www'), await bundle('app', '/app'));
  assert.deepEqual(new Set((await bundle('web', '/www')).map(({ uid }) => uid)), new Set([70]));
  const first = spec('app');
  await upLocally(binds);
  assert.deepEqual(spec('app'), first);
  write({ 'app/main': 'two' });
  await up(binds);
  assert.equal((await sent())[1], 'two of 70');
  await cli.run('stack', 'rollback', '--detach', 'shop');
  assert.equal((await sent())[1], 'one of 70');
  assert.match(await up({ app: ['./app:/app:ro'] }), /warning: .*shop_files\.app stays on the node/);
});

test('data is marked to be copied once', async (t) => {
  const { bundle, up } = await project(t, {
    main: 'm',
    'data/rows': 'r',
    'pg/PG_VERSION': '17',
    'pg/1': '',
    state: 'SQLite format 3\0',
  });
  const output = await up({ app: ['.:/app'], db: ['./data:/d'] });
  assert.match(output, /warning: \.\/data: treated as data/);
  assert.match(output, /only the first "up" copies the data in data, pg, state/);
  const updated = (await bundle('app', '/app')).flatMap(({ name, isSeed }) => (isSeed ? [] : name));
  assert.deepEqual(updated, ['', 'compose.yaml', 'main']);
});

test('large files, links and empty directories reach a volume of each task', async (t) => {
  const { at, spec, bundle, up } = await project(t, { 'www/ü': '' });
  const large = randomBytes(1_200_000);
  writeFileSync(at('www/ü'), large);
  symlinkSync(at('www/ü'), at('www/link'));
  mkdirSync(at('www/empty'));
  await up({ web: ['./www:/www:ro'] });
  const [, empty, link, file] = await bundle('web', '/www');
  assert.deepEqual([empty?.type, link?.type], ['directory', 'symlink']);
  assert.equal(Buffer.from(link?.data ?? '', 'latin1').toString(), 'ü');
  assert.ok(large.equals(Buffer.from(file?.data ?? '', 'latin1')));
  assert.equal(spec('web').task.container.mounts[0]?.volume?.scope, 'task');
  assert.deepEqual(pinsOf(spec('web')), []);
});

test('an older node gets only read-only copies', async (t) => {
  const { seen, up } = await project(t, { 'html/a': 'a', 'data/rows': 'r', 'acme.json': '' }, LEVEL_0_3 - 1);
  assert.match(await up({ web: ['./html:/www'] }), /warning: \.\/html: .*writing to it fails/);
  for (const bind of ['./data:/x', './acme.json:/x'])
    assert.match(await up({ web: [bind] }, 1), /cannot be sent until all nodes are upgraded/);
  assert.deepEqual(seen('web'), { '/www/a': 'a' });
});

test('no new volume replaces a directory in which the removed project wrote', async (t) => {
  const { cli, store, seen, up } = await project(t);
  const upAgain: typeof up = (...args) => {
    cli.interceptors.set('volume.inventory', async (call) => {
      const found = (await call()) as StackInventory;
      return { ...found, nodes: found.nodes.map((node) => ({ ...node, boundPaths: ['/srv/shop/data'] })) };
    });
    return up(...args);
  };
  for (const bind of ['./data:/d', '.:/app'])
    assert.match(
      await upAgain({ db: [bind] }, 1),
      /would start without the files in \/srv\/shop\/data on node/,
    );
  assert.deepEqual([...store.all('service')], []);
  await upAgain({ db: ['/srv/shop/data:/d', './other:/o'] });
  assert.deepEqual(seen('db'), { '/d': '/srv/shop/data', '/o': 'shop_bind.other' });
});

test('up says once which directories start anew and where, and which nodes it could not ask', async (t) => {
  const { cli, up } = await project(t, { 'conf/a': 'a', 'html/a': 'a' });
  const upWith = (isCurrent: boolean, db: string[], alone: string[] = []): Promise<string> => {
    cli.interceptors.set('volume.inventory', async (call) => {
      const found = (await call()) as StackInventory;
      const one = { ...found.nodes[0], hostname: 'one', isCurrent: true };
      return { ...found, nodes: [one, { ...one, nodeId: 'other', hostname: 'two', isCurrent }] };
    });
    return up({ db, web: ['./out:/o'], alone });
  };
  const binds = ['./data:/d', './out:/o', './conf:/c', './html:/h:ro'];
  assert.match(
    await upWith(true, binds),
    /^\.\/conf will start with only the sent files on node one\n\.\/data, \.\/out will start empty on node one$/m,
  );
  assert.doesNotMatch(await upWith(false, binds), /will start/);
  assert.match(
    await upWith(false, binds, ['./more:/m']),
    /^warning: \.\/more will start empty on the node that gets the task\. Could not ask two for earlier data/m,
  );
});

test('up ends by naming the replaced files that a service wrote', async (t) => {
  const { cli, up } = await project(t, { 'conf/a': 'a' });
  cli.interceptors.set('volume.inventory', (first) => {
    cli.interceptors.set('volume.inventory', async (call) => {
      const found = (await call()) as StackInventory;
      return { ...found, nodes: found.nodes.map((node) => ({ ...node, lateWrites: ['/v/replaced/a'] })) };
    });
    return first();
  });
  assert.match(await up({ web: ['./conf:/c'] }), /warning: a service wrote to sent .*: \/v\/replaced\/a\n/);
});

test('an empty directory becomes one volume, and stays it when it fills or up runs on the node', async (t) => {
  const { cli, at, write, spec, seen, up, upLocally, preview } = await project(t, { 'out/.gitkeep': '' });
  const binds = { db: { user: '70', volumes: ['./data:/d', './out:/o'] }, web: ['./data/pub:/p:ro'] };
  const expected = [{ '/d': 'shop_bind.data', '/o': 'shop_bind.out' }, { '/p': 'shop_bind.data/pub' }];
  assert.match(await preview(binds), /\.\/data, .*: empty or missing here, so kept on the node/);
  await up(binds);
  assert.equal(existsSync(at('data')), false);
  assert.deepEqual([seen('db'), seen('web')], expected);
  assert.deepEqual([spec('db'), spec('web')].flatMap(pinsOf), [cli.node.nodeId, cli.node.nodeId]);
  assert.equal(spec('db').task.container.mounts[0]?.volume?.uid, 70);
  write({ 'data/pub/rows': 'mine' });
  for (const again of [up, upLocally]) {
    assert.match(await again(binds), /warning: \.\/data.*: kept on the node.* the files here are not used/);
    assert.deepEqual([seen('db'), seen('web')], expected);
  }
});

test('a volume that is left on a node is found again, and down -v keeps it', async (t) => {
  const { cli, store, seen, up } = await project(t, { 'data/rows': 'mine' });
  const name = 'shop_bind.data';
  const node = store.get('node', cli.node.nodeId) ?? assert.fail();
  const object = { ...node, description: { ...node.description, volumes: { local: [name], other: [] } } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  await up({ db: ['./data:/d'] });
  assert.deepEqual(seen('db'), { '/d': name });
  const deployed = Array.from(store.all('service'), ({ spec }) => spec);
  const nodes = [reportedInventory(object, [name])];
  const [fate] = volumeFates('shop', null, deployed, { nodes, searched: [], records: [], shared: [] });
  assert.match(fate?.keptBecause ?? '', /stands for a bind/);
  const kept = 'shop_db.kept-20260101-000000';
  const later = { ...node, description: { ...node.description, volumes: { local: [kept], other: [] } } };
  const inventory = { nodes: [reportedInventory(later, [kept])], searched: [], records: [], shared: [] };
  assert.match(volumeFates('shop', null, deployed, inventory)[0]?.keptBecause ?? '', /set aside/);
});

test('a parent directory shows the volumes below it, and omits what other mounts cover', async (t) => {
  const { seen, up } = await project(t, {
    'app/main': 'm',
    'app/lib/x': 'x',
    'app/.git/HEAD': 'h',
    'app/c': 'old',
    c: 'new',
  });
  const output = await up({ web: ['./app:/app:ro', '/app/lib', './c:/app/c:ro'], db: ['./app/state:/s'] });
  assert.match(output, /it lacks \.git/);
  assert.deepEqual(seen('web'), {
    '/app/main': 'm',
    '/app/c': 'new',
    '/app/lib': '.',
    '/app/state': 'shop_bind.app.state',
  });
});

test('a directory that nobody writes is sent once it has files, and is missed when it is gone', async (t) => {
  const { at, write, spec, seen, up } = await project(t);
  const binds = { web: ['./dist:/www:ro'] };
  assert.match(await up(binds), /warning: .*gets an empty directory/);
  assert.deepEqual(spec('web').task.container.mounts, [{ type: 'tmpfs', target: '/www', readOnly: true }]);
  write({ 'dist/a': 'a' });
  await up(binds);
  rmSync(at('dist'), { recursive: true });
  assert.match(await up(binds, 1), /does not exist here, but the deployed service has files/);
  assert.deepEqual(seen('web'), { '/www/a': 'a' });
});

test('a real bind that may have been written is not replaced unasked', async (t) => {
  const { at, seen, up, upLocally } = await project(t, { 'html/a': 'a' });
  await upLocally({ db: ['./data:/d', './html:/h'] });
  for (const binds of [{ db: ['./other:/d'] }, { renamed: ['./data:/e'] }, { db: ['./html:/h'] }])
    assert.match(await up(binds, 1), /is deployed as \/.* on the node/);
  assert.match(await up({ db: [`${at('data')}:/d`, './html:/h:ro'] }), /html stays on the node/);
  assert.deepEqual(seen('db'), { '/d': at('data'), '/h/a': 'a' });
  assert.match(await up({ db: ['./data:/d'] }), /note: \.\/data is not used: its data is in \//);
  assert.deepEqual(seen('db'), { '/d': at('data') });
});

test('a data file that was deleted does not become a directory', async (t) => {
  const { at, write, upLocally } = await project(t, { 'app.db': 'rows' }, LEVEL_0_5);
  const binds = { db: ['./app.db:/app.db'] };
  await upLocally(binds);
  rmSync(at('app.db'));
  assert.match(await upLocally(binds, 1), /the file \S+app.db was deleted; .*volume restore/);
  assert.ok(!existsSync(at('app.db')));
  write({ 'app.db': '' });
  await upLocally(binds);
});

test('what cannot be sent is refused, and nothing is stored', async (t) => {
  const { store, at, up } = await project(t, {
    '../key': 'k',
    'big/f': '',
    'www/a': 'a',
    'sum/a': '',
    'sum/b': '',
    'a.conf': 'c',
  });
  truncateSync(at('big/f'), 5 * 2 ** 30);
  mkdirSync(at('many'));
  for (let index = 0; index <= 20_000; index++) linkSync(at('a.conf'), at(`many/${index}`));
  for (const path of ['sum/a', 'sum/b']) truncateSync(at(path), 33 * 2 ** 20);
  symlinkSync('..', at('out'));
  symlinkSync('../a.conf', at('www/link'));
  symlinkSync('loop', at('loop'));
  const cases: [unknown, RegExp][] = [
    ['./big:/x', /compose\.yaml:1: services\.web\.volumes\[0\]: \.\/big is too large .* 64 MiB/],
    ['./many:/x', /too large .* 20000 files/],
    ['./sum:/x', /too large .* 64 MiB/],
    ['../key:/x', /outside the project's directory/],
    ['./out/key:/x', /is a link to .*, outside/],
    ['./out/missing:/x', /is a link to .*, outside/],
    ['./www:/x', /www\/link is a link to .*, outside/],
    [`./${'я'.repeat(50)}:/x`, /too long for the name of a volume/],
    ['./loop:/x', /ELOOP/],
    [{ type: 'bind', source: './none', target: '/x' }, /does not exist/],
  ];
  for (const [bind, message] of cases) assert.match(await up({ web: [bind] }, 1), message);
  assert.match(await up({ a: ['./a.conf:/x:ro'], b: { volumes_from: ['a'] } }, 1), /cannot be passed on/);
  assert.deepEqual([...store.all('service'), ...store.all('secret')], []);
});

test('compose run gets the same copies and volumes', async (t) => {
  const { cli, seen, up } = await project(t, { 'html/a': 'a' });
  await up({ web: ['./html:/www:ro', './data:/d'] });
  cli.interceptors.set('service.create', async (call) => {
    await call();
    throw failedPrecondition('no task runs here');
  });
  const { stderr } = await cli.run('compose', 'run', '-H', 'ssh://server', 'web');
  assert.match(stderr, /no task runs here/);
  assert.deepEqual(seen('web-run-1'), { '/www/a': 'a', '/d': 'shop_bind.data' });
});

test('a deployer sends files without a grant, and gets no path of a node', async (t) => {
  const { cli, at, seen, up } = await project(t, { 'a.conf': 'c' });
  cli.node.caller = aCaller('deployer');
  await up({ web: ['./a.conf:/a', './data:/d'] });
  assert.match(await up({ web: [`${at('a.conf')}:/a`] }, 1), /grant/);
  assert.deepEqual(seen('web'), { '/a': 'shop_files.a_2e_conf/files', '/d': 'shop_bind.data' });
});

test("a volume's name gives its directory back", () => {
  for (const path of ['a/b', 'a.b', 'a_2e_b', '.x/ü 😀']) {
    assert.match(directoryVolume('shop', path), /^[\w.-]+$/);
    assert.equal(directoryOf('shop', directoryVolume('shop', path)), path);
    assert.equal(directoryOf('shop', bundleVolume('shop', path)), path);
  }
  for (const name of ['shop_data', 'bank_bind.a', 'shop_bind.', 'shop_bind.a.kept-20260131-120000'])
    assert.equal(directoryOf('shop', name), null);
});

for (const verb of ['up --no-wait --resolve-image never', 'run'])
  test(`compose ${verb} names the services whose restart would undo an edit`, async (t) => {
    const { cli, write, up } = await project(t, { 'app/main': 'one', 'own/a': 'a' });
    const binds = { web: ['./app:/app'], queue: ['./app:/app'], other: ['./own:/own'] };
    const onlyWeb = async (): Promise<string> => {
      cli.interceptors.set('service.create', () => Promise.reject(failedPrecondition('no task runs here')));
      return (await cli.run('compose', ...verb.split(' '), '-H', 'ssh://server', 'web')).stderr;
    };
    await up(binds);
    assert.doesNotMatch(await onlyWeb(), /a restart of/);
    write({ 'app/main': 'two', 'own/a': 'b' });
    const names = /a restart of (.*) puts/.exec(await onlyWeb())?.[1];
    assert.equal(names, verb === 'run' ? 'shop_queue, shop_web' : 'shop_queue');
    assert.doesNotMatch(await up(binds), /a restart of/);
  });

test('a service cannot lose a part of its bundle', async (t) => {
  const { cli, spec, up } = await project(t, { 'app/a': 'a'.repeat(2 ** 20), 'app/d': 'd' });
  await up({ web: ['./app:/app'] });
  const { secrets } = spec('web').task.container;
  assert.equal(secrets.length, 2);
  for (const { name } of secrets) {
    const { stderr } = await cli.run('service', 'update', '--detach', '--secret-rm', name, 'shop_web');
    assert.match(stderr, /a part of the files/);
  }
  assert.deepEqual(spec('web').task.container.secrets, secrets);
});

test('a status hides the sent files of the tasks whose volumes it mounts', async (t) => {
  const { cli, store, up } = await project(t, { 'etc/a.conf': 'motto swordfish' });
  await up({ web: ['./etc:/c'] });
  cli.node.plan();
  const provider = store.all('task')[0] ?? assert.fail();
  const shown = (kind: 'volumes' | 'pid', taskId: string): string => {
    const { spec, ...rest } = makeTask();
    const service = 'shop_web';
    const task = {
      ...rest,
      spec: { ...spec, shares: [{ kind, service }] },
      providers: [{ service, taskId }],
    } as Task;
    return cleanStatus(store, task, { ...task.status, error: 'unhealthy container: bad swordfish' }).error;
  };
  assert.equal(shown('volumes', provider.id), `unhealthy container: bad ${MASK}`);
  assert.equal(shown('volumes', 'gone'), `unhealthy container: ${MASK}`);
  assert.equal(shown('pid', 'gone'), 'unhealthy container: bad swordfish');
});

for (const [access, size] of [
  ['ro', 1],
  ['rw', 1],
  ['ro', 2 ** 19],
  ['rw', 3 * 2 ** 20],
] as const)
  test(`a status hides each word of a sent file (${access}) after ${size} bytes`, async (t) => {
    const { cli, store, up } = await project(t, {
      'etc/a.conf': `${' '.repeat(size)}motto swordfish\nx=ü!7\n# by me\n`,
    });
    await up({ web: [`./etc:/c:${access}`] });
    cli.node.plan();
    const [task] = store.all('task');
    assert.ok(task);
    const shown = size > 2 ** 21 ? MASK : 'bad # # # # # on 6379'.replaceAll('#', MASK);
    for (const lead of [
      'unhealthy container',
      'startup probe failed',
      'post-start hook failed',
      'sidecar a: not ready',
    ]) {
      const text = `${lead}: bad swordfish -pSwordfish swordf... ü!7 ${MASK} on 6379`;
      const { message, error } = cleanStatus(store, task, { ...task.status, message: text, error: text });
      assert.deepEqual([message, error], [`${lead}: ${shown}`, `${lead}: ${shown}`]);
    }
  });

for (const access of ['ro', 'rw'])
  test(`logs hide the credentials in sent files (${access}), and keep the rest readable`, async (t) => {
    const { cli, store, up } = await project(t, {
      'etc/nginx.conf': 'lisen 80;\nproxy_pass http://backend/v1;\nssl_certificate_key /c/site.pem;\n',
      'etc/site.pem': '-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYD\nK2VwBCIEIA\n-----END PRIVATE KEY-----\n',
      'etc/redis.conf': 'port 6379\nrequirepass swordfish\n',
      'etc/app.json': '{"user":"alice","password":"grüße 22","url":"pg://u:hunter22@h"}',
      'etc/auth.js': 'const token = require("express");\nconst apiKey = "abcd1234";\n',
      'etc/.htpasswd': 'bob:rqXexS6ZhobKA\neve:x\n',
      'etc/a.yml':
        'seed: q7Zp2LmX9vRt4KwB\nhook: https://h/in/9f86d081884c7d65\ndb: pg://u:p%40ss-word@h\nlib: /usr/lib/x86_64-linux-gnu ECDHE-RSA-AES128-GCM-SHA256 getElementsByTagName\n',
      phrase: 'correct horse\n',
    });
    await up({ web: [`./etc:/c:${access}`, `./phrase:/db-password:${access}`] });
    cli.node.plan();
    const [task] = store.all('task');
    const readable = [
      '/usr/lib/x86_64-linux-gnu ECDHE-RSA-AES128-GCM-SHA256 getElementsByTagName',
      'unknown directive in "lisen 80;", "proxy_pass http://backend/v1;"',
      'cannot load /c/site.pem for alice: require("express")',
    ];
    const hidden = [
      'K2VwBCIEIA',
      'q7Zp2LmX9vRt4KwB',
      '9f86d081884c7d65',
      'p@ss-word',
      'swordfish',
      'grüße 22',
      'hunter22',
      'abcd1234',
      'rqXexS6ZhobKA',
      'correct horse',
    ];
    const records = [...readable, ...hidden.map((one) => `got ${one}!`)].map((line) => ({ line }));
    const batches = [{ kind: 'lines', taskId: task?.id, records }];
    const shown = await Array.fromAsync(withoutSecrets(batches as never, { store }, { role: 'deployer' }));
    assert.deepEqual(
      shown.flatMap((one) => (one.kind === 'lines' ? one.records.map(({ line }) => line) : [])),
      [...readable, ...hidden.map(() => `got ${MASK}!`)],
    );
  });

async function localProject(t: TestContext, files: Record<string, string>) {
  const bed = await project(t, files, LEVEL_0_4);
  bed.cli.node.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  /** The files that another node gets for the service's only bind. */
  const copied = async (name: string): Promise<string[]> => {
    const { secrets } = withCopiesMounted(bed.spec(name).task, undefined).container;
    const parts = secrets.map(({ id }) =>
      Buffer.from(bed.store.get('secret', id)?.spec.data ?? '', 'base64'),
    );
    return (await readBundle(parts)).flatMap(({ type, data }) => (type === 'file' ? data : []));
  };
  return { ...bed, copied };
}

test('a local up keeps read-only binds, and stores copies that follow edits and roll back', async (t) => {
  const { cli, store, at, write, spec, seen, copied, upLocally, previewLocally } = await localProject(t, {
    'conf/a': 'one',
    'init.sql': 'sql',
  });
  const binds = {
    web: ['./conf:/conf:ro'],
    other: ['./conf:/etc/x:ro'],
    db: ['./init.sql:/docker-entrypoint-initdb.d/1.sql'],
  };
  assert.doesNotMatch(await previewLocally(binds), /stays on this node/);
  await upLocally(binds);
  assert.deepEqual(seen('web'), { '/conf': at('conf') });
  assert.equal(store.count('secret'), 2);
  for (const one of Object.keys(binds).map(spec))
    assert.deepEqual([pinsOf(one), immovablePath(one), hostData(one, one.task)], [[], undefined, []]);
  const first = spec('web');
  await upLocally(binds);
  assert.equal(spec('web'), first);
  write({ 'conf/a': 'two' });
  await upLocally(binds);
  assert.ok(runSameTasks(first, spec('web')));
  assert.deepEqual([await copied('web'), await copied('db')], [['two'], ['sql']]);
  assert.equal((await cli.run('secret', 'rm', copyPartsOf(spec('web').task)[0]?.name ?? '')).exitCode, 1);
  await cli.run('stack', 'rollback', '--detach', 'shop');
  assert.deepEqual(await copied('web'), ['one']);
});

test('a bind that cannot travel fails no local up, keeps its node and is listed', async (t) => {
  const files = [
    'big/a',
    'link/a',
    'repo/.git/HEAD',
    'certs/fullchain.pem',
    'db/app.sqlite',
    'empty/.keep',
    'parent/in/a',
  ];
  const { at, spec, upLocally, previewLocally } = await localProject(
    t,
    Object.fromEntries([...files, 'redis.conf', 'small'].map((one) => [one, 'x'])),
  );
  truncateSync(at('big/a'), COPIED_BYTES_MAX);
  symlinkSync('../redis.conf', at('link/out'));
  const tied = [...files.map((one) => one.replace(/\/.*/, '')), 'missing'];
  const binds = {
    ...Object.fromEntries(tied.map((name) => [name, [`./${name}:/x:ro`]])),
    whole: ['.:/x:ro'],
    writer: ['./parent/in:/x', './redis.conf:/etc/redis.conf'],
    small: ['./small:/x:ro'],
    proxy: { volumes: ['./small:/x:ro'], ports: [{ target: 80, published: 80, mode: 'host' }] },
  };
  assert.match(await previewLocally(binds), /no copy of \.\/big, which exceeds/);
  assert.doesNotMatch(await upLocally(binds), /^note:/m);
  for (const one of [...tied, 'whole'].map(spec))
    assert.deepEqual(
      [fileCopiesOf(one.task), pinsOf(one).length, hostData(one, one.task).length],
      [[], 1, 1],
      one.name,
    );
  assert.equal(spec('writer').task.placement.directories?.length, 2);
  assert.equal(pinsOf(spec('proxy')).length, 1);
  assert.equal(fileCopiesOf(spec('small').task).length, 1);
});

test('the first copies replace no task, repeat no job and spread no global service', async (t) => {
  const { cli, store, spec, upLocally } = await project(t, { a: 'x' });
  const volumes = ['./a:/a:ro'];
  const binds = {
    web: volumes,
    job: { volumes, deploy: { mode: 'replicated-job' } },
    agent: { volumes, deploy: { mode: 'global' } },
  };
  await upLocally(binds);
  const [web, job] = [spec('web'), store.byName('service', 'shop_job')];
  assert.deepEqual(fileCopiesOf(web.task), []);
  const node = store.get('node', cli.node.nodeId) ?? assert.fail();
  const object = { ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } };
  cli.node.log.apply([
    { kind: 'update', table: 'node', object, expect: node.meta.version },
    { kind: 'raise-level', level: LEVEL_0_4 },
  ]);
  await upLocally(binds);
  assert.ok(runSameTasks(web, spec('web')));
  assert.equal(store.byName('service', 'shop_job')?.jobIteration, job?.jobIteration);
  assert.deepEqual(
    Object.keys(binds).map((name) => pinsOf(spec(name)).length),
    [0, 1, 1],
  );
});

test('a full cluster keeps the copies that it has, and fails no up for new ones', async (t) => {
  const { cli, write, spec, copied, upLocally } = await localProject(t, { a: 'one' });
  const binds = { web: ['./a:/a:ro'] };
  await upLocally(binds);
  const first = spec('web');
  const large = {
    id: 'large',
    meta: NEW_META,
    spec: { name: 'large', labels: {} },
    bytes: 2 * PAYLOADS_BYTES_MAX,
  };
  cli.node.log.apply([{ kind: 'create', table: 'config', object: large }]);
  assert.doesNotMatch(await upLocally(binds), /no room/);
  assert.deepEqual(await copied('web'), ['one']);
  write({ a: 'two' });
  assert.match(await upLocally(binds), /no room for more secrets/);
  assert.deepEqual([fileCopiesOf(spec('web').task), pinsOf(spec('web')).length], [[], 1]);
  assert.ok(runSameTasks(first, spec('web')));
});

test('a project with a long name gets copies', async (t) => {
  const name = 'n'.repeat(60);
  const { store, write, upLocally } = await localProject(t, { '.env': `COMPOSE_PROJECT_NAME=${name}` });
  for (const a of ['one', 'two']) {
    write({ a });
    await upLocally({ web: ['./a:/a:ro'] });
  }
  const { task } = store.byName('service', `${name}_web`)?.spec ?? assert.fail();
  assert.match(copyPartsOf(task)[0]?.name ?? '', /\.v2$/);
});

test('a copy shows a viewer no more of its path than the mount does', async (t) => {
  const { spec, upLocally } = await localProject(t, { hunter2: 'x' });
  await upLocally({ web: { volumes: ['./hunter2:/a:ro'], environment: ['KEY=hunter2'] } });
  const masked = maskTaskSpec(spec('web').task);
  assert.equal(fileCopiesOf(masked).length, 1);
  assert.doesNotMatch(JSON.stringify(masked), /hunter2/);
});

test('up names outdated files that only their note gives away', async (t) => {
  const files = { 'data/db/a': 'x', 'data.MOVED.txt': '', conf: 'x', 'conf.MOVED.txt': '' };
  const { upLocally } = await localProject(t, files);
  const output = await upLocally({ db: ['./data/db:/db', './conf:/conf:ro'] });
  assert.deepEqual(output.match(/\w+\.MOVED/g), ['data.MOVED']);
});

for (const command of ['stack rollback --detach shop', 'service rollback --detach shop_web'])
  test(`${command} names the edited bind that it cannot restore`, async (t) => {
    const { cli, write, upLocally } = await localProject(t, { 'a.conf': 'one', 'b.conf': 'one' });
    const volumes = ['./a.conf:/etc/a.conf:ro', './b.conf:/etc/b.conf:ro'];
    await upLocally({ web: { volumes } });
    await upLocally({ web: { volumes, image: 'y' } });
    assert.doesNotMatch((await cli.run(...command.split(' '))).stderr, /does not restore/);
    write({ 'a.conf': 'two' });
    await upLocally({ web: { volumes, image: 'y' } });
    const { stderr } = await cli.run(...command.split(' '));
    assert.match(stderr, /does not restore \/etc\/a\.conf of shop_web on node vm,/);
    assert.doesNotMatch(stderr, /b\.conf/);
  });

test('up --atomic names the replaced file that a service does not get', async (t) => {
  const { cli, store, at, write, upLocally } = await localProject(t, { 'a.conf': 'one', 'b.conf': 'one' });
  const volumes = ['./a.conf:/etc/a.conf:ro', './b.conf:/etc/b.conf:ro'];
  await upLocally({ web: { volumes, image: `x@sha256:${'1'.repeat(64)}` } });
  cli.node.plan();
  const [{ id, nodeId, status } = assert.fail()] = store.all('task');
  const container = { containerId: 'c', pid: 1, exitCode: null };
  cli.node.log.apply([
    { kind: 'report-task', id, nodeId, status: { ...status, state: 'running', container } },
  ]);
  write({ 'a.conf': 'two' });
  cli.interceptors.set('volume.inventory', async (call) => {
    const inventory = (await call()) as StackInventory;
    return { ...inventory, nodes: inventory.nodes.map((one) => ({ ...one, outdatedContainers: ['c'] })) };
  });
  const { stderr } = await cli.run('up', '--no-wait', '--resolve-image', 'never', '--atomic');
  assert.ok(stderr.includes(`shop_web does not get your edit of ${at('a.conf')}, because`), stderr);
});
