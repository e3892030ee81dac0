/** Packages by name: the built-in ones, and those of a git repository on this machine. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { REPOSITORY_PACKAGES_MAX } from '../../../../src/cli/commands/package/catalogue.ts';
import { BUILT_IN_PACKAGES, builtInPath } from '../../../../src/stacks/compose/package/built-in.ts';
import { PACKAGE_BYTES_MAX } from '../../../../src/stacks/compose/package/package.ts';
import { programFiles } from '../../../../tools/dist/program-files.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { TestRepository } from '../../../support/git-repository.ts';

const packageText = (name: string, version: number, description = 'A queue.'): string =>
  `x-package: {name: ${name}, version: ${version}, description: "${description}", options: {SIZE: {default: 1}}}
services: {main: {image: "${name}:${version}", deploy: {replicas: $SIZE}}}\n`;

async function setUp(t: TestContext) {
  const cli = await ManagedCli.start(t);
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-catalogue-'));
  t.after(() => rmSync(directory, { recursive: true }));
  cli.cwd = directory;
  const ends =
    (isDone: boolean) =>
    async (words: string): Promise<string> => {
      const { exitCode, stdout, stderr } = await cli.run('package', ...words.split(' '));
      assert.equal(exitCode === 0, isDone, stdout + stderr);
      return stdout + stderr;
    };
  return { store: cli.node.log.store, directory, does: ends(true), refuses: ends(false) };
}

test('every file of the catalogue is listed and shipped', () => {
  const files = readdirSync(new URL('../../../../catalogue', import.meta.url)).map(
    (name) => `catalogue/${name}`,
  );
  assert.deepEqual(BUILT_IN_PACKAGES.map(builtInPath), files.toSorted());
  for (const file of files) assert.ok(programFiles().includes(file), file);
});

for (const name of BUILT_IN_PACKAGES)
  test(`${name} installs twice without a warning, pinned, with reservations and no published port`, async (t) => {
    const { store, does } = await setUp(t);
    await does(`install ${name} --strict`);
    const output = await does(`install ${name} other --strict`);
    assert.match(output, /the network other_default/);
    assert.doesNotMatch(output, /warning|\$\{/);
    assert.equal(store.count('secret'), 2);
    for (const { spec } of store.all('service')) {
      assert.match(spec.task.container.image, /:v?\d+\.\d+/);
      assert.ok(spec.task.resources.reservations.memoryBytes > 0, spec.name);
      assert.deepEqual(spec.endpoint.ports, []);
    }
    assert.doesNotMatch(await does(`upgrade other ${name}`), /Creating|Updating/);
  });

test('search matches names and descriptions in any case, and suggests a near name', async (t) => {
  const { does } = await setUp(t);
  assert.equal(await does('search --format {{.Name}}'), `${BUILT_IN_PACKAGES.join('\n')}\n`);
  assert.equal(await does('search DataBase --format {{.Name}}'), 'postgres\nredis\n');
  assert.match(await does('search sprak'), /no package matches "sprak"\. Did you mean "spark"\?/);
});

test('an unknown package or option is refused with the near name, and changes nothing', async (t) => {
  const { store, refuses } = await setUp(t);
  assert.match(await refuses('install postgresql'), /no built-in package .* Did you mean "postgres"\?/);
  assert.match(
    await refuses('install spark --set WORKER=3'),
    /unknown option WORKER\. Did you mean "WORKERS"\?/,
  );
  assert.match(await refuses('install ./redis'), /no such file: \.\/redis\n/);
  assert.match(await refuses('install redis --tag v1'), /need --repository/);
  assert.equal(store.count('service') + store.count('secret') + store.count('revision'), 0);
});

test('a file wins over a built-in package of its name, and a directory does not', async (t) => {
  const { directory, does } = await setUp(t);
  writeFileSync(join(directory, 'redis'), packageText('mine', 7));
  mkdirSync(join(directory, 'postgres'));
  assert.match(await does('describe redis'), /^mine 7\n/);
  assert.equal(await does('describe redis --raw'), packageText('mine', 7));
  assert.match(await does('describe postgres'), /^postgres 1/);
});

test('a package from a repository stays at its commit until an upgrade names the repository', async (t) => {
  const { store, directory, does } = await setUp(t);
  const repository = new TestRepository(directory);
  const image = (): string | undefined => store.byName('service', 'queue_main')?.spec.task.container.image;
  const first = repository.commit('queue', {
    'packages/queue.yml': packageText('queue', 1),
    'compose.yml': 'services: {}',
  });
  repository.git('tag', '--annotate', '--message=first', 'v1');
  const second = repository.commit('queue', { 'packages/queue.yml': packageText('queue', 2) });
  assert.equal(await does('search --repository . --format {{.Name}}:{{.Version}}'), 'queue:2\n');
  await does(`install queue --repository file://${directory} --tag v1`);
  await does('upgrade queue --set SIZE=2');
  assert.equal(image(), 'queue:1');
  await does('upgrade queue --repository . --branch main');
  assert.equal(image(), 'queue:2');
  const pinned = `file://${directory}#${first}:packages/queue.yml\n`;
  assert.equal(
    await does('history queue --format {{.Source}}'),
    `${pinned}${pinned}${directory}#${second}:packages/queue.yml\n`,
  );
  rmSync(join(directory, '.git'), { recursive: true });
  await does('rollback queue');
  assert.equal(image(), 'queue:1');
});

test("a repository's bad files hide no other package, and its text stays text", async (t) => {
  const { store, directory, does, refuses } = await setUp(t);
  symlinkSync('queue.yaml', join(directory, 'link.yml'));
  new TestRepository(directory).commit('packages', {
    'queue.yaml': packageText('queue', 1, String.raw`\e[2Jred`),
    'broken.yml': '{',
    'renamed.yml': packageText('other', 1),
    'large.yml': '#'.repeat(8 * PACKAGE_BYTES_MAX),
  });
  const listed = await does('search --repository .');
  assert.match(listed, /^NAME.*\nqueue +1 +\\u001b\[2Jred\n(?:warning: .*\n){3}$/);
  assert.ok(!(await does('describe queue --repository .')).includes('\x1b'));
  for (const [words, expected] of [
    ['queu --repository .', /Did you mean "queue"\?/],
    ['redis --repository .', /no package "redis"/],
    ['link --repository .', /no package "link"/],
    ['renamed --repository .', /is the package other/],
    ['large --repository .', /has more than 262144 bytes/],
    ['queue --repository . --sha256 00', /does not match --sha256/],
    ['queue --repository . --tag v9', /couldn't find remote ref refs\/tags\/v9/],
    ['queue --repository . --branch a..b', /not the name of a branch or tag/],
    ['queue --repository ./missing', /cannot read .*missing/],
    ['queue --repository http://ann:hunter2@127.0.0.1/a.git', /^(?!.*hunter2).*without credentials/s],
  ] as const)
    assert.match(await refuses(`install ${words}`), expected);
  assert.equal(store.count('revision'), 0);
});

test('a repository with too many packages is refused', async (t) => {
  const { directory, refuses } = await setUp(t);
  new TestRepository(directory).commit(
    'packages',
    Object.fromEntries(Array.from({ length: REPOSITORY_PACKAGES_MAX + 1 }, (_, i) => [`p${i}.yml`, ''])),
  );
  assert.match(await refuses('search --repository .'), /has more than 500 packages/);
});

test('a private repository takes its credentials from a file', async (t) => {
  const { directory, does, refuses } = await setUp(t);
  const repository = new TestRepository(join(directory, 'private'));
  repository.commit('queue', { 'queue.yml': packageText('queue', 1) });
  const server = await repository.serve('ann:hunter2');
  t.after(() => server.close());
  writeFileSync(join(directory, 'login'), 'ann:hunter2\n');
  assert.match(await refuses(`search --repository ${server.url}`), /put them in a file.* --git-credentials/);
  assert.match(await does(`describe queue --repository ${server.url} --git-credentials login`), /^queue 1\n/);
});
