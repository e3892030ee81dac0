/** After any rollback, a written directory has the committed files of the revision, or a warning names it. */
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { prepareDeployment } from '../../../src/manager/controllers/stacks/deployment.ts';
import { rollBackOrPause } from '../../../src/manager/planning/update/failure-action.ts';
import { automaticRollback } from '../../../src/manager/planning/update/start.ts';
import { outlivedFileWarnings } from '../../../src/manager/planning/update/undone-files.ts';
import { directoryEntry } from '../../../src/model/stack/bundle.ts';
import { BLANK_LABEL, blankVolumes } from '../../../src/model/stack/sent-files.ts';
import { flatVolume } from '../../../src/worker/runtime/docker/storage/bundle-layout.ts';
import { readBundle, unpackBundle } from '../../../src/worker/runtime/docker/storage/bundles.ts';
import { startSite, type Way } from '../../support/fixtures/project-ways.ts';

const KINDS = ['stack', 'service', 'automatic', 'atomic'] as const;

/** A project, and the volume of a node that unpacks each version. */
async function aProject(directory = 'html') {
  const site = await startSite();
  const { store, cli } = site;
  const service = () => store.byName('service', 'shop_web');
  const put = (object) =>
    cli.node.log.apply([{ kind: 'update', table: 'service', object, expect: object.meta.version }]);
  const disk = new Map<string, Buffer | null>();
  const volume = {
    read: async (path) =>
      disk.has(path)
        ? { type: disk.get(path) ? 'file' : 'directory', content: disk.get(path) ?? Buffer.alloc(0) }
        : null,
    write: async (entries) => {
      for (const { name, content } of entries) disk.set(name, content ? await buffer(content.chunks) : null);
    },
    remove: async (path) => disk.delete(path),
  };
  const isFlat = () => service().spec.task.container.mounts[0].source.startsWith('shop_bind.');
  const pathOf = (name: string) => (isFlat() ? name : `files/${name}`);
  let [count, running, seed] = [0, '', 1];

  async function unpack(): Promise<string[]> {
    const { spec } = service();
    const { container } = spec.task;
    if (running === JSON.stringify(container)) return [];
    running = JSON.stringify(container);
    const parts = container.secrets.map(({ id }) => Buffer.from(store.get('secret', id).spec.data, 'base64'));
    if (parts.length + blankVolumes(spec).length === 0) return [];
    const entries = parts.length > 0 ? await readBundle(parts) : [{ ...directoryEntry(''), isSeed: true }];
    return await unpackBundle(isFlat() ? await flatVolume(volume) : volume, entries);
  }

  /** `git:ab` commits new contents of the files `a` and `b`. A leading `=` keeps the first step's command. */
  async function deploy(steps: string): Promise<void> {
    for (const step of steps.split(' ')) {
      const [way, names = ''] = step.replace('=', '').split(':');
      count++;
      const web = {
        image: 'web',
        command: `v${step.startsWith('=') ? 1 : count}`,
        volumes: [`./${directory}:/w`],
      };
      await site.deploy(way === '0.3' ? 'laptop' : (way as Way), {
        'compose.yaml': JSON.stringify({ services: { web } }),
        ...Object.fromEntries(Array.from(names, (name) => [`${directory}/${name}`, `${count}`])),
      });
      if (way === '0.3') {
        const { [BLANK_LABEL]: _blank, ...labels } = service().spec.labels;
        put({ ...service(), spec: { ...service().spec, labels } });
        // A second deployment records the service without the label.
        await deploy('laptop');
        assert.deepEqual(service().spec.labels, labels);
      }
      await unpack();
      if (count <= 2) disk.getOrInsert(pathOf('own'), Buffer.from(`written at ${count}`));
    }
  }

  /** Resolves to what the user is told. */
  async function start(kind: (typeof KINDS)[number], revision: number): Promise<string> {
    if (kind === 'automatic') {
      const back = automaticRollback(service(), 'task', cli.node.log.nowMs);
      put(rollBackOrPause(store, service(), back, back.updateStatus));
      return service().updateStatus.warnings?.join() ?? '';
    }
    if (kind === 'atomic') {
      const context = {
        view: store,
        random: { uint32: () => (seed = (seed * 48_271) % 2_147_483_647) },
        nowMs: () => cli.node.log.nowMs,
      };
      const request = { stack: 'shop', definition: null, revision, prune: false, failure: 'crashed' };
      cli.node.log.apply(prepareDeployment(context, request).actions());
      return store.get('revision', `shop/${store.get('stack', 'shop').revision}`).note;
    }
    const args = kind === 'stack' ? ['--to', `${revision}`, 'shop'] : ['shop_web'];
    const { exitCode, stderr } = await cli.run(kind, 'rollback', '--detach', ...args);
    assert.equal(exitCode, 0, stderr);
    return stderr;
  }

  return {
    ...site,
    service,
    deploy,
    rollBack: async (...args: Parameters<typeof start>) => [await start(...args), ...(await unpack())].join(),
    files: () => ['own', 'a', 'b'].map((name) => disk.get(pathOf(name))?.toString()),
  };
}

const KEEPS = /does not restore the files in \/w of shop_web \(volume shop_\w+\.html\)/;

/** The steps up to the target, the steps that are undone, and the warning if the files cannot match. */
const TABLE: [to: string, from: string, warning?: RegExp, directory?: string][] = [
  // The directory was empty at first.
  ['0.3', 'git:a'],
  ['0.3', 'laptop:a'],
  ['0.3', 'git:a laptop'],
  ['0.3 git', 'git:a'],
  ['laptop', 'git:a'],
  ['dashboard', 'git:a'],
  ['git', 'git:a'],
  ['git node', 'git:a'],
  ['git', 'git:a =laptop', KEEPS],
  ['git git:a', 'git:ab'],
  ['git git:a', 'git'],
  ['git git:a', 'laptop:b'],
  ['git git:a laptop', 'dashboard'],
  ['git git:a laptop', 'git:ab', KEEPS],
  ['git git:a dashboard', 'git:ab', KEEPS],
  ['git git:a node', 'git:ab', KEEPS],
  ['git git:a laptop git', 'git:b laptop', KEEPS],
  // It had files at first.
  ['laptop:a', 'git:ab'],
  ['git:a', 'laptop:ab'],
  ['git:a git', 'git:b'],
  ['git:a laptop', 'git:ab', KEEPS],
  ['laptop:a git', 'git:b', KEEPS],
  ['laptop:a', 'git:ab', /did not update a, which this version treats as data/, 'data'],
];

// A service keeps only one previous version.
for (const [to, from, warning, directory] of TABLE)
  for (const kind of from.includes(' ') ? (['stack', 'atomic'] as const) : KINDS)
    test(`${kind} rollback from "${from}" to "${to}" ${warning ? 'warns' : 'restores the files'}`, async () => {
      await using project = await aProject(directory);
      await project.deploy(to);
      const [files, { revision }] = [project.files(), project.store.get('stack', 'shop')];
      await project.deploy(from);
      const told = await project.rollBack(kind, revision);
      assert.equal(project.files()[0], files[0]);
      if (warning) return assert.match(told, warning);
      assert.deepEqual(project.files(), files);
      assert.doesNotMatch(told, /does not restore|did not update|node keeps/);
    });

for (const [steps, isKept] of [
  ['git git:a git:b', false],
  ['git git:a laptop laptop', true],
  ['git:a git:b', false],
  ['laptop:a git:b', true],
] as const)
  test(`a commit without the directory after "${steps}" and a rollback ${isKept ? 'warns once' : 'empties it'}`, async () => {
    await using project = await aProject();
    await project.deploy(steps);
    await project.rollBack('stack', project.store.get('stack', 'shop').revision - 1);
    if (steps.includes('laptop')) project.leaveCommit();
    await project.deploy('git git');
    assert.equal(project.files()[1] !== undefined, isKept);
    assert.equal(
      project.warnings.filter((text) => /html: not in this commit/.test(text)).length,
      Number(isKept),
    );
  });

test('an automatic rollback names the volume of a task of 0.3 that outlived the failed commit', async () => {
  await using project = await aProject();
  await project.deploy('0.3 git:a');
  const { id, spec, previousSpec } = project.service();
  const tasks = [previousSpec, spec].map((one, at) => ({
    serviceId: id,
    meta: { createdAt: at },
    serviceAnnotations: one,
    spec: one.task,
    desiredState: 'running',
    status: { state: at === 0 ? 'running' : 'failed', container: {} },
  }));
  await project.rollBack('automatic', 0);
  const told = (some) =>
    outlivedFileWarnings({ get: () => ({}), tasksOfService: () => some }, project.service()).join();
  assert.match(told(tasks), /shop_web kept running, so volume shop_bind\.html/);
  assert.equal(told(tasks.slice(0, 1)), '');
});

test('a volume of which only a part is bound loses its files in a rollback, and a commit names those that stay', async () => {
  await using site = await startSite();
  const commit = (directory: string, files = {}) =>
    site.deploy('git', {
      'compose.yaml': JSON.stringify({ services: { web: { image: 'web', volumes: [`./${directory}:/w`] } } }),
      ...files,
    });
  await commit('html');
  await commit('html/part');
  await commit('html/part', { 'html/part/a': '1' });
  await site.cli.run('stack', 'rollback', '--detach', 'shop');
  assert.deepEqual(blankVolumes(site.store.byName('service', 'shop_web').spec), ['shop_bind.html']);
  await commit('html/part', { 'html/part/a': '2' });
  await commit('html/part');
  assert.match(site.warnings.join(), /html\/part: not in this commit/);
});
