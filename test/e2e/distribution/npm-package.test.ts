/**
 * The npm package, installed in the three ways that people use, runs the main job whichever Node the machine has.
 * @needs hosts registry
 */
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { after, before, test } from 'node:test';
import { DASHBOARD_BUNDLE } from '../../../src/system/dashboard-bundle.ts';
import { programFiles } from '../../../tools/dist/program-files.ts';
import { projectRoot } from '../../../tools/imports/check.ts';
import { type Host, makeTestBed, type TestBed } from '../lib/hosts.ts';
import { checkQuickstart, checkWholeProduct, type Installed } from '../lib/main-job.ts';
import { execChecked } from '../lib/processes.ts';

/** The machine's own PATH, without the Node that the checkout brings. */
const PATH = (process.env['PATH'] ?? '')
  .split(delimiter)
  .filter((directory) => !directory.endsWith('node_modules/.bin'))
  .join(delimiter);

let bed: TestBed;
let host: Host;
let tarball: string;

/** Runs npm as from a user's shell: without the settings that `npm test` passes down. */
async function npm(cwd: string, ...args: string[]): Promise<string> {
  const inherited = Object.keys(process.env).filter((name) => /^npm_(?!config_registry)/.test(name));
  const quiet = ['--no-audit', '--no-fund', '--prefer-offline'];
  const argv = ['env', ...inherited.flatMap((name) => ['-u', name]), 'npm', ...args, ...quiet];
  return await execChecked(argv, { cwd, env: { PATH }, timeoutMs: 300_000 });
}

function newProject(name: string): string {
  const directory = join(bed.directory, name);
  mkdirSync(directory);
  writeFileSync(join(directory, 'package.json'), '{}');
  return directory;
}

/** The client can be imported by name and by path, and the example type-checks against its declarations. */
async function checkClient(project: string): Promise<void> {
  const script = `
    import { connectApi, Framework } from 'swarmd';
    import * as deep from 'swarmd/lib/http/client.js';
    console.log(typeof Framework, connectApi === deep.connectApi);`;
  const printed = await execChecked([process.execPath, '--input-type=module', '--eval', script], {
    cwd: project,
  });
  assert.equal(printed.trim(), 'function true');
  copyFileSync(join(projectRoot, 'examples/work-queue/queue.ts'), join(project, 'queue.mts'));
  const types = ['--types', 'node', '--typeRoots', join(projectRoot, 'node_modules/@types')];
  const tsc = [join(projectRoot, 'node_modules/.bin/tsc'), '--noEmit', '--strict', '--module', 'nodenext'];
  await execChecked([...tsc, '--ignoreConfig', ...types, 'queue.mts'], { cwd: project });
}

const installedAt = (path: string): Installed => ({ host, command: [path], env: { PATH } });

before(async () => {
  bed = await makeTestBed({ hosts: 1 });
  host = bed.hosts[0] as Host;
  await npm(projectRoot, 'pack', '--pack-destination', bed.directory);
  tarball = join(bed.directory, readdirSync(bed.directory).find((name) => name.endsWith('.tgz')) ?? '');
});
after(() => bed.remove());

test('it ships every file that the program reads, and neither source nor tests', async () => {
  const listed = (await execChecked(['tar', '-tzf', tarball])).split('\n');
  const paths = listed.map((path) => path.replace(/^package\//, ''));
  assert.deepEqual(
    [...programFiles(), DASHBOARD_BUNDLE].filter((path) => !paths.includes(path)),
    [],
  );
  assert.deepEqual(
    paths.filter((path) => /^(test|bench|tools|src)\//.test(path)),
    [],
  );
});

test('npm i -g, with no install script run', async () => {
  const prefix = join(bed.directory, 'global');
  await npm(bed.directory, 'install', '--global', '--ignore-scripts', '--prefix', prefix, tarball);
  const installed = installedAt(join(prefix, 'bin/swarmd'));
  await checkWholeProduct(installed, join(host.directory, 'global'));
  await checkQuickstart(installed, join(host.directory, 'quickstart'));
});

test('npm i into a project, whose lock file npm ci then accepts', async () => {
  const project = newProject('local');
  await npm(project, 'install', tarball);
  await npm(project, 'ci', '--dry-run');
  // Overrides do not apply here, so the ACME library has other dependencies than in the checkout.
  await execChecked([
    process.execPath,
    join(project, 'node_modules/swarmd/lib/manager/controllers/certificates/acme.js'),
  ]);
  await checkClient(project);
  await checkWholeProduct(
    installedAt(join(project, 'node_modules/.bin/swarmd')),
    join(host.directory, 'local'),
  );
});

test('npm i from a git URL', async () => {
  // A repository of the working tree, so that uncommitted changes are tested too.
  const repository = join(bed.directory, 'swarmd.git');
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  const git = ['git', ...identity, '--git-dir', repository, '--work-tree', projectRoot];
  await execChecked(['git', 'init', '--quiet', '--bare', repository]);
  await execChecked([...git, 'add', '--all'], { cwd: projectRoot });
  await execChecked([...git, 'commit', '--quiet', '--message', 'Working tree']);
  const project = newProject('from-git');
  await npm(project, 'install', `git+file://${repository}`);
  assert.ok(!existsSync(join(project, 'node_modules/swarmd/src/cli/main.ts')));
  await checkWholeProduct(
    installedAt(join(project, 'node_modules/.bin/swarmd')),
    join(host.directory, 'git'),
  );
});
