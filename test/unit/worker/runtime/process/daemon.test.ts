import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { systemClock } from '../../../../../src/base/clock.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { systemRandom } from '../../../../../src/base/random.ts';
import { writeRun } from '../../../../../src/worker/runtime/process/task-directory.ts';
import {
  ProcessRuntime,
  type ProcessRuntimeOptions,
} from '../../../../../src/worker/runtime/process/runtime.ts';
import { isAlive, parseStat, readBootId, readStat } from '../../../../../src/worker/runtime/process/shim.ts';
import { waitFor } from '../../../../support/wait.ts';
import { eachRecord, makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';

/** Living and dead children that were not waited for. */
function childrenOf(parent: number): number[] {
  return readdirSync('/proc')
    .map(Number)
    .filter((pid) => Number.isInteger(pid) && readStat(pid)?.parent === parent);
}

const signal = (): AbortSignal => AbortSignal.timeout(30_000);
const open = (dataDir: string, options: Partial<ProcessRuntimeOptions> = {}): ProcessRuntime =>
  new ProcessRuntime(
    { dataDir, nodeId: 'n1', ...options },
    { clock: systemClock(), random: systemRandom(), log: silentLogger },
  );
const directoryFor = (t: { after(hook: () => Promise<void>): void }): Promise<string> =>
  mkdtemp(join(tmpdir(), 'swarmd-daemon-')).then((dataDir) => {
    t.after(() => rm(dataDir, { recursive: true, force: true }));
    return dataDir;
  });

test('tasks outlive a daemon that is killed; their codes and output are found', async (t) => {
  const dataDir = await directoryFor(t);
  const keeps = makeTask({
    container: { command: ['sh', '-c', 'trap "exit 9" TERM; echo up; while :; do sleep 0.05; done'] },
  });
  const ends = makeTask({ container: { command: ['sh', '-c', 'echo begin; sleep 0.5; echo end; exit 7'] } });
  const list = join(dataDir, 'tasks.json');
  await writeFile(list, JSON.stringify([keeps, ends]));
  const script = new URL('../../testdata/process-daemon.ts', import.meta.url).pathname;
  const daemon = spawn(process.execPath, [script, dataDir, list], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(daemon.stdout, 'data');
  daemon.kill('SIGKILL');
  await once(daemon, 'exit');

  const runtime = open(dataDir);
  t.after(() => runtime.close());
  const states = await runtime.list(signal());
  assert.equal(states.find((state) => state.taskId === keeps.id)?.phase, 'running');
  const state = await waitFor('the end', async () => {
    const seen = await runtime.inspect(ends.id, signal());
    return seen?.phase === 'exited' && seen;
  });
  assert.deepEqual([state.container.exitCode, state.error], [7, '']);
  const lines: string[] = [];
  const request = { taskId: ends.id, follow: false, tail: null, sinceMs: null };
  for await (const record of eachRecord(runtime.logs(request, signal()))) lines.push(record.line);
  assert.deepEqual(lines, ['begin', 'end']);
  await runtime.stop(keeps.id, signal());
  assert.equal((await runtime.inspect(keeps.id, signal()))?.container.exitCode, 9);
  for (const { id } of [keeps, ends]) await runtime.remove(id, signal());
});

test('a supervisor killed externally takes the task with it, and that is reported', async (t) => {
  const runtime = open(await directoryFor(t));
  t.after(() => runtime.close());
  const task = makeTask({ container: { command: ['sleep', '60'] } });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  const pid = (await runtime.inspect(task.id, signal()))?.container.pid as number;
  process.kill(pid, 'SIGKILL');
  const state = await waitFor('the end', async () => {
    const seen = await runtime.inspect(task.id, signal());
    return seen?.phase === 'exited' && seen;
  });
  assert.equal(state.container.exitCode, 137);
  assert.match(state.error, /supervisor/);
  await runtime.remove(task.id, signal());
});

test('a reused pid is never mistaken for the task', async (t) => {
  const dataDir = await directoryFor(t);
  const runtime = open(dataDir);
  t.after(() => runtime.close());
  const task = makeTask({ container: { command: ['sleep', '60'] } });
  await runtime.create(task, plainSetup, signal());
  const bystander = spawn('sleep', ['60'], { stdio: 'ignore' });
  t.after(async () => {
    bystander.kill('SIGKILL');
    await once(bystander, 'exit');
  });
  await once(bystander, 'spawn');
  const pid = bystander.pid as number;
  const startTicks = (readStat(pid)?.startTicks ?? 0) - 1;
  const run = { pid, startTicks, bootId: readBootId(), startedAtMs: 0, note: '' };
  await writeRun(join(dataDir, 'tasks', task.id), run);
  assert.equal((await runtime.inspect(task.id, signal()))?.phase, 'exited');
  await runtime.stop(task.id, signal());
  await runtime.remove(task.id, signal());
  const stat = readStat(pid);
  assert.equal(stat?.state === 'S' || stat?.state === 'R', true);
  assert.equal(isAlive({ pid, startTicks: stat?.startTicks ?? 0, bootId: 'another boot' }), false);
});

test('the remaining processes of a session are killed when its command exits', async (t) => {
  const runtime = open(await directoryFor(t), { isolate: false });
  t.after(() => runtime.close());
  const task = makeTask({ container: { command: ['sh', '-c', 'sleep 60 & echo $!; exit 0'] } });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  const pid = await waitFor('the output', async () => {
    for await (const record of eachRecord(
      runtime.logs({ taskId: task.id, follow: false, tail: null, sinceMs: null }, signal()),
    )) {
      return record.line;
    }
    return undefined;
  });
  await waitFor('its end', async () => {
    const stat = readStat(Number(pid));
    return stat === null || stat.state === 'Z';
  });
  await runtime.remove(task.id, signal());
});

test('a program killed by a signal logs only its own output', async (t) => {
  const runtime = open(await directoryFor(t));
  t.after(() => runtime.close());
  const task = makeTask({ container: { command: ['sh', '-c', 'echo own; kill -9 $$'] } });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  const lines: string[] = [];
  const request = { taskId: task.id, follow: true, tail: null, sinceMs: null };
  for await (const record of eachRecord(runtime.logs(request, signal()))) lines.push(record.line);
  assert.deepEqual(lines, ['own']);
  assert.equal((await runtime.inspect(task.id, signal()))?.container.exitCode, 137);
  await runtime.remove(task.id, signal());
});

test('output is limited: the file is trimmed, and the last lines stay', async (t) => {
  const dataDir = await directoryFor(t);
  const runtime = open(dataDir, { logBytesMax: 20_000 });
  t.after(() => runtime.close());
  const script =
    'i=0; while [ $i -lt 3000 ]; do i=$((i+1)); echo "line $i of a rather long text"; done; sleep 60';
  const task = makeTask({ container: { command: ['sh', '-c', script] } });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  const log = join(dataDir, 'tasks', task.id, 'stdout.log');
  const request = { taskId: task.id, follow: false, tail: null, sinceMs: null };
  const lines = await waitFor('the cut and the last line', async () => {
    const seen: string[] = [];
    for await (const record of eachRecord(runtime.logs(request, signal()))) seen.push(record.line);
    return (
      seen[0] !== 'line 1 of a rather long text' && seen.at(-1) === 'line 3000 of a rather long text' && seen
    );
  });
  // Whole lines, none missing between the first that is kept and the last.
  const first = Number(lines[0]?.split(' ')[1]);
  assert.deepEqual(
    lines,
    Array.from({ length: 3_001 - first }, (_, index) => `line ${first + index} of a rather long text`),
  );
  const { size, blocks } = await stat(log);
  assert.ok(blocks * 512 < size, 'what is gone takes no space');
  await runtime.remove(task.id, signal());
});

test('the output of a command is available to a reader that arrives after it exits', async (t) => {
  const runtime = open(await directoryFor(t));
  t.after(() => runtime.close());
  const task = makeTask({ container: { command: ['sleep', '60'] } });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  for (const purpose of [
    { kind: 'exec', command: ['sh', '-c', 'seq 1 2000'], env: [], tty: false, stdin: false, detach: false },
    { kind: 'copy-out', path: '/etc/hosts' },
  ] as const) {
    const before = new Set(childrenOf(process.pid));
    const channel = await runtime.open(task.id, purpose, signal());
    // Node has reaped the process, so there will be no more output.
    await waitFor('its end', () => childrenOf(process.pid).every((pid) => before.has(pid)));
    let bytes = 0;
    for await (const frame of channel) if (frame.kind === 'data') bytes += frame.bytes.length;
    assert.equal(bytes, purpose.kind === 'exec' ? 8_893 : 10_240);
  }
  await runtime.remove(task.id, signal());
});

test('a task of another user runs as that user', {
  skip: process.getuid?.() !== 0 && 'needs root',
}, async (t) => {
  const runtime = open(await directoryFor(t));
  t.after(() => runtime.close());
  const task = makeTask({
    container: { command: ['sh', '-c', 'id -u; id -g; touch own && echo done'], user: '65534:65533' },
  });
  await runtime.create(task, plainSetup, signal());
  await runtime.start(task.id, signal());
  const lines: string[] = [];
  const request = { taskId: task.id, follow: true, tail: null, sinceMs: null };
  for await (const record of eachRecord(runtime.logs(request, signal()))) lines.push(record.line);
  assert.deepEqual(lines.slice(0, 2), ['65534', '65533']);
  await runtime.remove(task.id, signal());
});

test('a setting that a process task cannot have is refused with advice', async (t) => {
  const runtime = open(await directoryFor(t));
  t.after(() => runtime.close());
  const mounts = [{ type: 'volume' as const, source: 'data', target: '/data', readOnly: false }];
  for (const container of [
    {},
    { command: ['sleep', '1'], mounts },
    { command: ['sleep', '1'], tty: true },
    { command: ['sleep', '1'], user: 'nobody-of-that-name' },
    { command: ['sleep', '1'], stopSignal: 'SIGNONE' },
    { command: ['sleep', '1'], dir: '/no/such/directory' },
    { command: ['sleep', '1'], healthCheck: { test: ['WHAT'] } },
  ]) {
    const task = makeTask({ container });
    await assert.rejects(runtime.create(task, plainSetup, signal()), { code: 'INVALID_ARGUMENT' });
    assert.equal(await runtime.inspect(task.id, signal()), null);
  }
});

test('published ports: unique per task, set in the environment, and reallocated when taken', async (t) => {
  const dataDir = await directoryFor(t);
  const runtime = open(dataDir);
  t.after(() => runtime.close());
  const endpointPorts = [
    { protocol: 'tcp' as const, targetPort: 80, publishedPort: 30_000, publishMode: 'ingress' as const },
    { protocol: 'tcp' as const, targetPort: 81, publishedPort: 30_001, publishMode: 'ingress' as const },
  ];
  const command = ['sh', '-c', 'echo $PORT $PORT_80 $PORT_81'];
  const [one, two] = [
    makeTask({ endpointPorts, container: { command } }),
    makeTask({ endpointPorts, container: { command } }),
  ];
  const all: number[] = [];
  for (const task of [one, two]) {
    await runtime.create(task, plainSetup, signal());
    all.push(...((await runtime.inspect(task.id, signal()))?.ports ?? []).map((port) => port.hostPort));
  }
  assert.equal(new Set(all).size, 4);
  for (const port of all) assert.ok(port >= 20_000 && port < 30_000);

  const { createServer } = await import('node:net');
  const squatter = createServer();
  await new Promise<void>((resolve) => squatter.listen(all[0], '0.0.0.0', resolve));
  t.after(() => new Promise<void>((resolve) => void squatter.close(() => resolve())));
  await runtime.start(one.id, signal());
  const ports = ((await runtime.inspect(one.id, signal()))?.ports ?? []).map((port) => port.hostPort);
  assert.equal(ports.includes(all[0] as number), false);
  const lines: string[] = [];
  const request = { taskId: one.id, follow: true, tail: null, sinceMs: null };
  for await (const record of eachRecord(runtime.logs(request, signal()))) lines.push(record.line);
  assert.deepEqual(lines, [`${ports[0]} ${ports[0]} ${ports[1]}`]);
  for (const { id } of [one, two]) await runtime.remove(id, signal());
});

test('/proc/PID/stat is parsed for any command name', () => {
  const tail = 'S 1 42 43 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 987654 1 1';
  assert.deepEqual(parseStat(`42 (a) b) (c) ${tail}`), {
    pid: 42,
    state: 'S',
    parent: 1,
    group: 42,
    session: 43,
    startTicks: 987_654,
  });
  assert.equal(parseStat('nonsense'), null);
});
