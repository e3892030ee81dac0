/** What every installed form of swarmd must do, checked from outside as its user would. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { projectRoot } from '../../../tools/imports/check.ts';
import { waitFor } from '../../support/wait.ts';
import type { Host } from './hosts.ts';

/** An installed swarmd: where it runs, its command line, and the environment of its user. */
export interface Installed {
  readonly host: Host;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

const SLOW = { timeoutMs: 120_000 };
const STACK = `
services:
  web:
    runtime: process
    command: [sh, -c, 'echo "hello from $$SWARMD_SLOT" > index.html; exec busybox httpd -f -p $$PORT']
    ports: ["8000:80"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 500ms}}
`;

function environmentOf({ env }: Installed, dataDir: string): Record<string, string> {
  return { SWARMD_HOST: '', SWARMD_ENGINE_HOST: 'none', SWARMD_DATA_DIR: dataDir, ...env };
}

/** Makes a cluster in `dataDir`, and serves and scales a stack. Returns how to run commands. */
async function serveStack(
  installed: Installed,
  dataDir: string,
): Promise<(...args: string[]) => Promise<string>> {
  const { host, command } = installed;
  const env = environmentOf(installed, dataDir);
  const swarmd = (...args: string[]) => host.run([...command, ...args], { env, ...SLOW });
  await swarmd('init', '--detach', '--advertise-addr', host.address);
  const file = join(host.directory, 'compose.yml');
  writeFileSync(file, STACK);
  await swarmd('stack', 'deploy', '--detach=false', '-c', file, 'shop');
  await swarmd('service', 'scale', 'shop_web=2');
  const greetings = new Set<string>();
  const reachesBoth = async () =>
    greetings.add((await host.fetch(`http://${host.address}:8000/`)).body).size === 2;
  await waitFor('both tasks to answer', reachesBoth, SLOW);
  assert.deepEqual([...greetings].toSorted(), ['hello from 1\n', 'hello from 2\n']);
  return swarmd;
}

/** The main job, and each part of the program that is a file or an addon of its own. */
export async function checkWholeProduct(installed: Installed, dataDir: string): Promise<void> {
  const { host, command } = installed;
  const swarmd = await serveStack(installed, dataDir);

  const [task = ''] = (await swarmd('service', 'ps', '-q', 'shop_web')).split('\n');
  assert.match(await swarmd('exec', '-t', task, 'tty'), /^\/dev\/pts\/\d+\r\n$/);

  for (const shell of ['bash', 'zsh', 'fish']) {
    const expected = readFileSync(join(projectRoot, `completions/swarmd.${shell}`), 'utf8');
    assert.equal(await swarmd('completion', shell), expected);
  }

  const env = environmentOf(installed, dataDir);
  const dashboard = host.spawn(
    [...command, 'dashboard', '--port', '7000'],
    `dashboard-${basename(dataDir)}`,
    { env },
  );
  await waitFor('the dashboard', () => dashboard.output().includes('The dashboard is at'), SLOW);
  const page = async (path: string) => await host.fetch(`http://127.0.0.1:7000${path}`, SLOW);
  assert.match((await page('/')).body, /content="command".*src="\/main\.js"/s);
  const [, chunk] = /["'`]\.(\/[\w-]+\.js)["'`]/.exec((await page('/main.js')).body) ?? [];
  for (const path of [chunk ?? assert.fail('main.js loads no page'), '/style.css', '/icon.svg'])
    assert.equal((await page(path)).status, 200, path);
  assert.equal((await page('/missing.js')).status, 404);
  await dashboard.stop();

  await swarmd('leave', '--force');
}

/** `quickstart` serves its sample, and ends in order. Returns what it printed. */
export async function checkQuickstart(installed: Installed, dataDir: string): Promise<string> {
  const { host, command } = installed;
  const env = environmentOf(installed, dataDir);
  const quickstart = host.spawn([...command, 'quickstart', '--data-dir', dataDir], 'quickstart', { env });
  await waitFor(
    'the sample',
    () => !quickstart.running || quickstart.output().includes('Press Ctrl-C to stop'),
    SLOW,
  );
  assert.ok(quickstart.running, quickstart.output());
  const greeting = await waitFor(
    'a greeting',
    async () => (await host.fetch('http://127.0.0.1:8080/')).body,
    SLOW,
  );
  assert.match(greeting, /^Hello from task slot [123] /);
  quickstart.kill('SIGINT');
  assert.equal((await quickstart.ended).code, 0, quickstart.output());
  return quickstart.output();
}
