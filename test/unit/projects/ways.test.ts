/** A project means the same by every way in, and a change of the way keeps its data. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { bundleOf } from '../../../src/model/stack/bundle.ts';
import { HOME_LABEL, pinsOf, SENT_OWNER_LABEL } from '../../../src/model/stack/project.ts';
import { BLANK_LABEL, blankVolumes } from '../../../src/model/stack/sent-files.ts';
import { stopped } from '../../../src/model/stack/stopped.ts';
import { readBundle } from '../../../src/worker/runtime/docker/storage/bundles.ts';
import { type Files, startSite, WAYS, writeFiles } from '../../support/fixtures/project-ways.ts';

type Site = Awaited<ReturnType<typeof startSite>>;

const numRuns = Number(process.env['WAYS_RUNS'] ?? 4);

/** What the services write is below /w, and the project's files are below /f. */
const DATA = [
  './data:/w/data',
  './var/state:/w/state',
  './data/sub:/w/sub',
  'named:/w/named',
  '/srv/ways-media:/w/media',
];
const SENT = ['./html:/f/html', './conf:/f/conf:ro', './nginx.conf:/f/nginx.conf', './app.ini:/f/app.ini:ro'];
const ENV_FILES = ['.env', 'app.env', { path: 'absent.env', required: false }];
const BUILD = { context: 'app', args: { TAG: '${TAG}' } };
const FULL = { env_file: ENV_FILES, secrets: ['password', 'tag'], build: BUILD };

function projectOf(services: readonly object[], more: Files = {}, version = 'one'): Files {
  const named = services.map((one, at) => [`s${at}`, 'build' in one ? one : { image: 'app:${TAG}', ...one }]);
  const secrets = { password: { file: 'password' }, tag: { environment: 'TAG' } };
  return {
    'compose.yaml': JSON.stringify({ services: Object.fromEntries(named), volumes: { named: {} }, secrets }),
    '.env': 'TAG=1\n',
    'app.env': '\uFEFFURL="db/${TAG}"\r\n',
    password: 'hunter2',
    'app/Dockerfile': 'FROM scratch',
    'app/.dockerignore': '*.log',
    'app/src/main': 'source:main',
    'app/debug.log': 'source:log',
    ...Object.fromEntries(
      ['html/index.html', 'html/css/a.css', 'conf/a', 'nginx.conf', 'app.ini'].map((name) => [name, version]),
    ),
    ...more,
  };
}

const services = fc.array(
  fc.record(
    {
      volumes: fc.subarray([...DATA, ...SENT]),
      restart: fc.constantFrom('always', 'no', 'on-failure:2'),
      env_file: fc.subarray(ENV_FILES),
      secrets: fc.subarray(['password', 'tag']),
      build: fc.constantFrom('app', BUILD),
      user: fc.constantFrom('70', 'app'),
      deploy: fc.constant({ replicas: 2 }),
      extra_hosts: fc.constant(['host:host-gateway']),
    },
    { requiredKeys: ['volumes'] },
  ),
  { minLength: 1, maxLength: 3 },
);
const extras = fc
  .subarray([
    ['data/.gitkeep', ''],
    ['production.env', 'TAG=2\n'],
    ['var/state/.gitignore', '*\n'],
    ['compose.override.yaml', 'services: { s0: { environment: { A: "${TAG}" } } }'],
  ])
  .map((pairs) => Object.fromEntries(pairs));

/** The project's files that a container finds, however they reach it. */
async function filesIn({ store }: Site, { task }: ServiceSpec): Promise<Files> {
  const { secrets, mounts } = task.container;
  const content = ({ id }): Buffer => Buffer.from(store.get('secret', id)?.spec.data ?? '', 'base64');
  const found: Record<string, string> = {};
  for (const one of secrets)
    if (bundleOf(one) === null) found[join(one.directory ?? '/', one.file.name)] = content(one).toString();
  for (const { type, source = '', target } of mounts.filter((one) => one.target.startsWith('/f/'))) {
    if (type === 'bind') {
      for (const path of [source, ...globSync(`${source}/**`)].filter((one) => statSync(one).isFile()))
        found[target + path.slice(source.length)] = readFileSync(path, 'utf8');
      continue;
    }
    for (const entry of await readBundle(secrets.filter((one) => bundleOf(one) === source).map(content)))
      if (entry.type === 'file') found[join(target, entry.name)] = entry.data;
  }
  return found;
}

/** Where the data is. A path means something only with its node. */
function dataOf(site: Site) {
  return site
    .specs()
    .flatMap((spec) =>
      spec.task.container.mounts
        .filter(({ target }) => target.startsWith('/w/'))
        .map((mount) => ({ ...mount, nodes: mount.type === 'bind' ? pinsOf(spec) : [] })),
    );
}

function changeSpecs({ cli, store }: Site, change: (spec: ServiceSpec) => ServiceSpec): void {
  for (const service of Array.from(store.all('service'))) {
    const object = { ...service, spec: change(service.spec) };
    cli.node.log.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  }
}

function writeRows(site: Site): void {
  for (const { source = '' } of dataOf(site))
    if (source.startsWith(site.root)) writeFiles(source, { rows: '1' });
}

/** On a node, files are bound and not sent, which shows in the mounts, the secrets and the placement. */
async function meaningOf(site: Site, spec: ServiceSpec) {
  const { mounts, secrets, ...container } = spec.task.container;
  const { placement, networks, ...task } = spec.task;
  const { [SENT_OWNER_LABEL]: _owner, [HOME_LABEL]: _home, [BLANK_LABEL]: blank, ...labels } = spec.labels;
  const written = mounts.map(({ target }) => target).filter((target) => target.startsWith('/w/'));
  return {
    common: {
      ...spec,
      labels,
      task: { ...task, container },
      written,
      networks: networks.map(({ aliases }) => aliases),
      files: await filesIn(site, spec),
    },
    sent: { blank, mounts, placement, secrets: secrets.map(({ name, file }) => ({ name, file })) },
  };
}

test('every way gives the same services, whichever manager leads', async () => {
  const property = fc.property(services, extras, fc.nat(1), async (list, more, leader) => {
    const results = [];
    for (const way of WAYS) {
      await using site = await startSite();
      await site.deploy(way, projectOf(list, more), way === 'git' || way === 'dashboard' ? leader : 0);
      results.push(await Promise.all(site.specs().map((spec) => meaningOf(site, spec))));
    }
    const [node, laptop, git, dashboard] = results;
    assert.equal(node.length, list.length);
    assert.deepEqual(
      node.map(({ common }) => common),
      laptop.map(({ common }) => common),
    );
    assert.deepEqual(git, laptop);
    assert.deepEqual(dashboard, laptop);
  });
  await fc.assert(property, {
    numRuns,
    examples: [[[{ ...FULL, volumes: [...DATA, ...SENT] }], { 'production.env': 'TAG=2' }, 1]],
  });
});

test('a sequence of ways keeps the data, brings each edit, and replaces no task needlessly', async () => {
  const step = fc.record({ way: fc.constantFrom(...WAYS), manager: fc.nat(1), edits: fc.boolean() });
  const steps = fc.array(step, { minLength: 2, maxLength: 5 });
  const property = fc.property(services, extras, steps, async (list, more, sequence) => {
    await using site = await startSite({ guardsTakeover: true });
    let [version, last] = [0, undefined];
    for (const { way, manager, edits } of sequence) {
      const [before, data] = [site.specs(), dataOf(site)];
      // An edit that a node's own writable files lack looks like a write of the service.
      const isEdited = edits && (last !== 'node' || way === 'node');
      if (isEdited) version++;
      await site.deploy(way, projectOf(list, more, `v${version}`), way === 'node' ? 0 : manager);
      if (last !== undefined) assert.deepEqual(dataOf(site), data);
      for (const [at, spec] of site.specs().entries()) {
        const hasFiles = list[at].volumes.some((one) => SENT.includes(one));
        assert.deepEqual(
          new Set(
            Object.entries(await filesIn(site, spec)).flatMap(([path, text]) =>
              path.startsWith('/f/') ? text : [],
            ),
          ),
          new Set(hasFiles ? [`v${version}`] : []),
        );
        const isSameKind = (last === 'node') === (way === 'node');
        if (last !== undefined && !isEdited && isSameKind) assert.deepEqual(spec, before[at]);
        if (last !== undefined && !hasFiles) assert.deepEqual(spec.task.container, before[at].task.container);
      }
      writeRows(site);
      last = way;
    }
  });
  // Every ordered pair of ways, from a node's own directories.
  const tour = [0, 2, 0, 1, 2, 1, 3, 2, 3, 0, 3, 1, 0].map((at) => ({
    way: WAYS[at],
    manager: 1,
    edits: false,
  }));
  await fc.assert(property, {
    numRuns,
    examples: [[[{ ...FULL, volumes: DATA }, { volumes: SENT }], {}, tour]],
  });
});

test("a new clone on another manager, and a laptop's own database, leave the service as it is", async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./pg:/w/pg', '../shared:/w/shared'] }]);
  await site.deploy('node', files);
  writeRows(site);
  const before = site.specs();
  await site.deploy('node', files, 1);
  assert.deepEqual(site.specs(), before);
  assert.equal(existsSync(join(site.cli.cwd, 'pg')), false);
  await site.deploy('laptop', { ...files, 'pg/PG_VERSION': '16' }, 1);
  assert.deepEqual(site.specs(), before);
});

test('committed files do not replace a directory in which a service has written', async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./html:/f/html'] }]);
  await site.deploy('node', files);
  writeFiles(site.cli.cwd, { 'html/upload.png': 'x' });
  await assert.rejects(
    site.deploy('git', files),
    /\.\/html is deployed as .* where a service may have written/,
  );
});

for (const directory of ['html', 'data'])
  test(`edits of a checkout's ./${directory} arrive from elsewhere, unless a service has written there`, async () => {
    const version = (page) =>
      projectOf([{ volumes: [`./${directory}:/f/site`] }], { [`${directory}/page`]: page });
    const commit = 'git -c user.name=a -c user.email=a@example.com commit -qam x';
    const push = 'git update-ref refs/remotes/origin/main HEAD';
    for (const [written, then] of [
      [{}, ''],
      [{}, 'git pack-refs --all'],
      [{ page: 'edited' }, ''],
      [{ page: 'edited' }, 'git add -A'],
      [{ page: 'edited' }, commit],
      [{ upload: 'x' }, ''],
      [{ upload: 'x' }, `git add -A; ${commit}; ${push}`],
    ]) {
      await using site = await startSite();
      await site.deploy('node', version('one'));
      execFileSync('sh', ['-c', `git init -qb main; git add -A; ${commit}; ${push}`], { cwd: site.cli.cwd });
      writeFiles(join(site.cli.cwd, directory), written);
      execFileSync('sh', ['-ec', then], { cwd: site.cli.cwd });
      const before = site.specs()[0].task.container.mounts;
      const deployed = site.deploy('git', version('two'));
      if (Object.keys(written).length === 0) {
        await deployed;
        assert.equal((await filesIn(site, site.specs()[0]))['/f/site/page'], 'two');
        continue;
      }
      await (directory === 'html' ? assert.rejects(deployed, /may have written/) : deployed);
      assert.deepEqual(site.specs()[0].task.container.mounts, before);
    }
  });

test('ignored files on the node stay in use, also inside a directory that is sent', async () => {
  await using site = await startSite();
  const files = projectOf([
    {
      volumes: ['./letsencrypt:/w/certs:ro', './acme.json:/w/acme.json', './html:/f/html', './html/up:/w/up'],
    },
  ]);
  await site.deploy('node', { ...files, 'letsencrypt/key': 'k', 'acme.json': '{}', 'html/up/a': 'a' });
  const data = dataOf(site);
  for (const way of ['git', 'git', 'node'] as const) {
    await site.deploy(way, way === 'git' ? { ...files, 'acme.json': '' } : files);
    assert.deepEqual(dataOf(site), data);
  }
});

for (const first of ['node', 'git'] as const)
  test(`paths with PWD or ~ keep the data of ${first}`, async () => {
    await using site = await startSite();
    const files = projectOf([{ volumes: ['${PWD}/data:/w/data', '~/own:/w/own'] }]);
    await site.deploy(first, files);
    const data = dataOf(site);
    for (const way of ['git', 'dashboard', 'laptop', 'node'] as const) {
      await site.deploy(way, files);
      assert.deepEqual(dataOf(site), data);
    }
  });

test("another node's own data replaces only that of a stopped service", async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./data:/w/data'] }]);
  await site.deploy('node', files);
  writeRows(site);
  const before = site.specs();
  await site.deploy('node', { ...files, 'data/rows': 'stale' }, 1);
  assert.deepEqual(site.specs(), before);
  changeSpecs(site, stopped);
  await site.deploy('node', files, 1);
  assert.equal(dataOf(site)[0].source, join(site.cli.cwd, 'data'));
});

test('the directory of a service that never started is compared like any other', async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./html:/f/html'] }]);
  await site.deploy('node', { ...files, 'html/more': 'x' });
  for (const paths of site.everBound.values()) paths.clear();
  await assert.rejects(site.deploy('git', files), /may have written/);
  await site.deploy('git', { ...files, 'html/more': 'x' });
  assert.equal(site.specs()[0].task.container.mounts[0].source, 'shop_files.html');
});

test('a push upgrades a moved tag only on request', async () => {
  await using site = await startSite();
  const push = async (resolveImage: string): Promise<string[]> => {
    await site.deploy('git', projectOf([{}, { pull_policy: 'always' }]), 0, { resolveImage });
    return site.specs().map(({ task }) => task.container.image.slice(-2));
  };
  assert.deepEqual(await push('changed'), ['11', '11']);
  site.registry.digest = `sha256:${'2'.repeat(64)}`;
  assert.deepEqual(await push('changed'), ['11', '22']);
  assert.deepEqual(site.warnings, []);
  assert.deepEqual(await push('always'), ['22', '22']);
  assert.match(site.warnings.join(), /^upgrading to the registry's newer app:1/);
});

test("a commit's new service joins the node that the project uses, also a worker", async () => {
  await using site = await startSite();
  const service = { extra_hosts: ['host:host-gateway'] };
  await site.deploy('node', projectOf([service]), 1);
  const { manager: _demoted, ...object } = site.store.get('node', pinsOf(site.specs()[0])[0]);
  site.cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: object.meta.version }]);
  await site.deploy('git', projectOf([service, service]));
  assert.deepEqual(site.specs().flatMap(pinsOf), [object.id, object.id]);
});

test('a commit sends read-only files from anywhere in its repository', async () => {
  await using site = await startSite();
  const push = (bind: string): Promise<void> => {
    const files = {
      'a/b/compose.yaml': `services: {web: {image: web, volumes: ["${bind}"]}}`,
      'common/x': '1',
    };
    return site.deploy('git', files, 0, { composeFiles: ['a/b/compose.yaml'] });
  };
  await push('../../common:/f/common:ro');
  assert.deepEqual(await filesIn(site, site.specs()[0]), { '/f/common/x': '1' });
  await assert.rejects(push('../../common:/f/common'), /Add ":ro"/);
  for (const path of ['../../../x', '${PWD}/../x'])
    await assert.rejects(push(`${path}:/x:ro`), /is not sent/);
});

test('the label of the owner, which 0.3 did not set, replaces no task and repeats no job', async () => {
  await using site = await startSite();
  const { node } = site.cli;
  const volumes = ['./html:/f/html'];
  const files = projectOf([
    { volumes },
    { volumes, deploy: { mode: 'replicated-job' } },
    { volumes, depends_on: { s0: { condition: 'service_started', restart: true } } },
  ]);
  await site.deploy('laptop', files);
  changeSpecs(site, ({ labels: { [SENT_OWNER_LABEL]: _owner, ...labels }, ...spec }) => ({
    ...spec,
    labels,
  }));
  const tasks = () => {
    node.plan();
    return Array.from(site.store.all('task'), ({ id, desiredState }) => `${id} ${desiredState}`).sort();
  };
  const [before, specs] = [tasks(), site.specs()];
  assert.notDeepEqual(before, []);
  for (const way of ['laptop', 'git'] as const) {
    await site.deploy(way, files);
    assert.deepEqual(tasks(), before);
    assert.deepEqual(
      site.specs().map(({ task }) => task),
      specs.map(({ task }) => task),
    );
  }
  assert.deepEqual(
    site.specs().map(({ labels }) => SENT_OWNER_LABEL in labels),
    [true, false, true],
  );
});

for (const bind of ['./html:/f/html', './html:/f/html:ro'])
  test(`a move of the obsolete directory does not take ${bind} from the commits`, async () => {
    await using site = await startSite();
    await site.deploy('node', projectOf([{ volumes: ['./html:/f/html'] }]));
    const [directory] = site.specs()[0].task.placement.directories;
    await site.deploy('git', projectOf([{ volumes: [bind] }]));
    site.moved.push(directory);
    await site.deploy('git', projectOf([{ volumes: [bind] }], {}, 'two'));
    assert.equal((await filesIn(site, site.specs()[0]))['/f/html/index.html'], 'two');
  });

/** The entries of the first service's only bundle. Those that are copied once end with `!`. */
async function bundled({ store, specs }: Site): Promise<string[]> {
  const { secrets } = specs()[0].task.container;
  const parts = secrets.map(({ id }) => Buffer.from(store.get('secret', id).spec.data, 'base64'));
  return (parts.length === 0 ? [] : await readBundle(parts)).map(
    ({ name, isSeed }) => `/${name}${isSeed ? '!' : ''}`,
  );
}

for (const first of [{}, { 'data/old': '1' }])
  test(`a written directory with ${Object.keys(first).length} files at first follows the commits`, async () => {
    await using site = await startSite();
    const files = projectOf([{ volumes: ['./data:/w/data'] }]);
    await site.deploy('git', { ...files, ...first });
    const data = dataOf(site);
    await site.deploy('git', { ...files, 'data/prices.json': '1', 'data/app.db': '1' });
    assert.deepEqual(await bundled(site), ['/', '/app.db!', '/prices.json']);
    await site.deploy('git', files);
    assert.deepEqual(await bundled(site), ['/!']);
    const before = site.specs();
    await site.deploy('git', files);
    assert.deepEqual([site.specs(), dataOf(site)], [before, data]);
  });

for (const first of ['git', 'laptop'] as const)
  test(`a version without committed files names its volume for a rollback, from ${first} on`, async () => {
    await using site = await startSite();
    const files = projectOf([{ volumes: ['./data:/w/data'] }, {}]);
    for (const [way, more, expected] of [
      [first, {}, ['shop_bind.data']],
      ['laptop', { 'data/unsent': '1' }, ['shop_bind.data']],
      ['git', {}, ['shop_bind.data']],
      ['git', { 'data/logo': '1' }, []],
      // A checkout may only lack the files.
      ['laptop', {}, []],
      ['laptop', {}, []],
      // Nothing restarts here, so the label would delete the logo at some later time.
      ['git', {}, []],
      ['git', projectOf([{ volumes: ['./data:/w/data'], command: 'other' }, {}]), []],
    ] as const) {
      await site.deploy(way, { ...files, ...more });
      assert.deepEqual(site.specs().map(blankVolumes), [expected, []]);
    }
  });

test('a rollback removes committed files only if it replaces the containers', async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./data:/w/data'] }]);
  await site.deploy('git', files);
  for (const [ways, expected] of [
    [['git'], ['shop_bind.data']],
    [['git', 'laptop'], []],
  ] as const) {
    for (const way of ways) await site.deploy(way, { ...files, 'data/logo': '1' });
    const { exitCode, stderr } = await site.cli.run('stack', 'rollback', '--detach', '--to', '1', 'shop');
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(site.specs().map(blankVolumes), [expected]);
  }
});

test('commits do not empty a directory that only a laptop has', async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./keys:/w/keys'] }]);
  await site.deploy('laptop', { ...files, 'keys/a': 'a' });
  for (const way of ['git', 'git'] as const) {
    await site.deploy(way, files);
    assert.deepEqual(await bundled(site), []);
  }
});

test('from a laptop, tracked files and empty subdirectories are sent, and untracked data is not replaced', async () => {
  await using site = await startSite();
  const checkout = join(site.root, 'laptop0', 'shop');
  const sent = async (volume: string) => {
    const { secrets } = site.specs()[0].task.container;
    const parts = secrets
      .filter((one) => bundleOf(one) === volume)
      .map(({ id }) => Buffer.from(site.store.get('secret', id).spec.data, 'base64'));
    return (await readBundle(parts)).flatMap(({ name, isSeed }) =>
      name ? name + (isSeed ? ' once' : '') : [],
    );
  };
  const deploy = async (tracked: Files, untracked: Files): Promise<void> => {
    writeFiles(checkout, tracked);
    execFileSync('git', ['init', '-q'], { cwd: checkout });
    execFileSync('git', ['add', ...Object.keys(tracked)], { cwd: checkout });
    await site.deploy('laptop', projectOf([{ volumes: ['./data:/data', './storage:/storage'] }], untracked));
  };
  await deploy({ 'data/prices': '1', 'storage/logs/.gitkeep': '' }, { 'data/orders': '1' });
  assert.deepEqual(await sent('shop_files.data'), ['orders once', 'prices']);
  assert.deepEqual(await sent('shop_bind.storage'), ['logs']);
  await deploy({ 'storage/terms': '1' }, { 'storage/logs/app.log': '1' });
  assert.deepEqual(await sent('shop_bind.storage'), ['logs', 'logs/.gitkeep', 'terms']);
});

test('a file that another user has pulled replaces no task', { skip: process.getuid?.() !== 0 }, async () => {
  await using site = await startSite();
  const files = projectOf([{ volumes: ['./html:/f/html'] }]);
  await site.deploy('laptop', files);
  const before = site.specs();
  chownSync(join(site.cli.cwd, 'html/index.html'), 1234, 1234);
  await site.deploy('laptop', files);
  assert.deepEqual(site.specs(), before);
});
