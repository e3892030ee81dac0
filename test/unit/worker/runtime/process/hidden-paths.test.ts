/** What a process task sees of its daemon: its own files, and the API only on request. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, test } from 'node:test';
import { systemClock } from '../../../../../src/base/clock.ts';
import { createLogger, type Logger, silentLogger } from '../../../../../src/base/log.ts';
import { systemRandom } from '../../../../../src/base/random.ts';
import type { SecretId, TaskId } from '../../../../../src/model/ids.ts';
import type { ContainerSpec, TaskSpec } from '../../../../../src/model/spec.ts';
import {
  ProcessRuntime,
  type ProcessRuntimeOptions,
} from '../../../../../src/worker/runtime/process/runtime.ts';
import { waitFor } from '../../../../support/wait.ts';
import { eachRecord, makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';
import { skipWithout } from '../../../../support/needs.ts';

const signal = (): AbortSignal => AbortSignal.timeout(60_000);
const secretId = 's'.repeat(25) as SecretId;

/** A shell command that prints the API's answer, or `closed`. */
const ping = (socket: string): string => `curl -sf --unix-socket ${socket} http://x/ || echo closed`;

describe('the files of the daemon', { skip: skipWithout('mounts') }, () => {
  let root: string;
  let dataDir: string;
  let runtime: ProcessRuntime;
  let api: Server;

  async function startDaemon(
    options: Partial<ProcessRuntimeOptions> = {},
    log: Logger = silentLogger,
  ): Promise<void> {
    runtime = new ProcessRuntime(
      { dataDir, nodeId: 'n1', ...options },
      { clock: systemClock(), random: systemRandom(), log },
    );
    await runtime.list(signal());
    api = createServer((_request, response) => response.end('pong\n'));
    await once(api.listen(options.socketPath ?? join(dataDir, 'swarmd.sock')), 'listening');
  }

  async function stopDaemon(): Promise<void> {
    await runtime.close();
    await once(api.close(), 'close');
  }

  async function start(
    container: Partial<ContainerSpec> = {},
    spec: Partial<TaskSpec> = {},
  ): Promise<TaskId> {
    const task = makeTask({ spec, container: { command: ['sleep', '600'], ...container } });
    await runtime.create(task, { ...plainSetup, secrets: new Map([[secretId, Buffer.from('x')]]) }, signal());
    await runtime.start(task.id, signal());
    return task.id;
  }

  async function run(
    script: string,
    container: Partial<ContainerSpec> = {},
    spec: Partial<TaskSpec> = {},
  ): Promise<string[]> {
    const taskId = await start({ command: ['sh', '-c', script], ...container }, spec);
    const logs = runtime.logs({ taskId, follow: true, tail: null, sinceMs: null }, signal());
    return (await Array.fromAsync(eachRecord(logs))).map(({ line }) => line.replaceAll(taskId, 'ID'));
  }

  async function exec(taskId: TaskId, script: string): Promise<string> {
    const command = ['sh', '-c', script];
    const purpose = { kind: 'exec', command, env: [], tty: false, stdin: false, detach: false } as const;
    let output = '';
    for await (const frame of await runtime.open(taskId, purpose, signal()))
      if (frame.kind === 'data') output += Buffer.from(frame.bytes).toString();
    return output.trim();
  }

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'hide-'));
    await chmod(root, 0o755);
    dataDir = join(root, "it's data");
    await mkdir(dataDir, { mode: 0o700 });
    await writeFile(join(dataDir, 'node.key'), 'key\n');
  });

  afterEach(async () => {
    for (const { taskId } of await runtime.list(signal())) await runtime.remove(taskId, signal());
    await stopDaemon();
    await rm(root, { recursive: true, force: true });
  });

  test('are hidden from root, as are the files and secrets of other tasks', async () => {
    await startDaemon();
    const secrets = [{ id: secretId, name: 'key', file: { name: 'key', uid: '0', gid: '0', mode: 0o400 } }];
    await start({ secrets });
    const script = [
      'ls -A ../../.. ../..',
      'ls "$(readlink run/secrets/key)" >/dev/null && ls "$(dirname "$(readlink run/secrets/key)")/../../.."',
      ping('../../../swarmd.sock'),
      'touch ../../../new 2>/dev/null || echo read-only',
      'touch own "$TMPDIR/own" && echo writable',
    ].join('\n');
    const expected = ['../..:', 'ID', '', '../../..:', 'tasks', 'ID', 'closed', 'read-only', 'writable'];
    assert.deepEqual(await run(script, { secrets }), expected);
    assert.deepEqual(await run(script, { secrets, readOnly: true, hostname: 'own' }), expected);
  });

  test('are hidden from a command and a health check that start with the task', async () => {
    await startDaemon();
    const healthCheck = { test: ['CMD-SHELL', 'ls ../../.. >>seen'], intervalMs: 1 };
    const taskId = await start({ healthCheck });
    assert.equal(await exec(taskId, 'ls ../../..'), 'tasks');
    await waitFor(
      'a health check',
      async () => (await runtime.inspect(taskId, signal()))?.health === 'healthy',
    );
    assert.equal(await exec(taskId, 'sort -u seen'), 'tasks');
  });

  test('stay hidden below a bind mount of a parent, and are given to a mount that names them', async () => {
    await startDaemon();
    const bind = (source: string): Partial<ContainerSpec> => ({
      mounts: [{ type: 'bind', source, target: '/mnt', readOnly: true }],
    });
    assert.deepEqual(await run('ls /mnt/*', bind(root)), ['tasks']);
    assert.deepEqual(await run('cat /mnt/node.key', bind(dataDir)), ['key']);
  });

  test('a task with API access reaches the API as its own user, also after a restart', async () => {
    await startDaemon();
    const taskId = await start({ user: '65534' }, { apiAccess: true });
    const script = `${ping('"${SWARMD_HOST#unix://}"')}; ${ping('../../../swarmd.sock')}; ls ../../..`;
    const expected = 'pong\npong\nswarmd.sock\ntasks';
    assert.equal(await exec(taskId, script), expected);
    await stopDaemon();
    await startDaemon();
    await waitFor('the new socket', async () => (await exec(taskId, script)) === expected);
  });

  test('a socket outside the data directory is hidden, also after a restart', async () => {
    const socketPath = join(root, 'api.sock');
    await startDaemon({ socketPath });
    const taskId = await start();
    assert.equal(await exec(taskId, ping(socketPath)), 'closed');
    await stopDaemon();
    await startDaemon({ socketPath });
    await waitFor('the new cover', async () => (await exec(taskId, ping(socketPath))) === 'closed');
    assert.deepEqual(await run(ping(socketPath), {}, { apiAccess: true }), ['pong']);
  });

  test('without mount namespaces tasks still run, and a warning is logged once', async () => {
    const lines: string[] = [];
    const write = (line: string): void => void lines.push(line);
    await startDaemon(
      { isolate: false },
      createLogger({ level: 'warn', format: 'text', write, nowMs: () => 0 }),
    );
    assert.deepEqual(await run('cat ../../../node.key'), ['key']);
    assert.deepEqual(await run(ping('"${SWARMD_HOST#unix://}"'), {}, { apiAccess: true }), ['pong']);
    assert.equal(lines.filter((line) => line.includes('can read its data directory')).length, 1);
  });
});
