/** The part of the runtime suite for exec, attach, copy and stats. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task } from '../../src/model/objects.ts';
import type { ContainerSpec } from '../../src/model/spec.ts';
import type { LogRecord, TaskChannel } from '../../src/model/task-io.ts';
import { bytesOf } from '../../src/worker/runtime/log-lines.ts';
import type { Runtime, TaskPurpose } from '../../src/worker/types.ts';
import { waitFor } from '../support/wait.ts';
import type { Program } from './runtime-suite.ts';

const signal = (): AbortSignal => AbortSignal.timeout(60_000);

interface Said {
  readonly stdout: Buffer;
  readonly stderr: string;
  readonly code: number | null;
  readonly isFolder: boolean | null;
}

async function listen(channel: TaskChannel): Promise<Said> {
  const out: Uint8Array[] = [];
  const err: Uint8Array[] = [];
  let code: number | null = null;
  let isFolder: boolean | null = null;
  for await (const frame of channel) {
    if (frame.kind === 'data') (frame.stream === 'stderr' ? err : out).push(frame.bytes);
    if (frame.kind === 'exit') code = frame.code;
    if (frame.kind === 'file') isFolder = frame.isFolder;
  }
  return { stdout: Buffer.concat(out), stderr: Buffer.concat(err).toString(), code, isFolder };
}

const exec = (script: string, parts: Partial<Extract<TaskPurpose, { kind: 'exec' }>> = {}): TaskPurpose => ({
  kind: 'exec',
  command: ['sh', '-c', script],
  env: [],
  tty: false,
  stdin: false,
  detach: false,
  ...parts,
});

/** Registers the tests. `runtime` is a getter because the suite reopens the runtime. */
export function registerChannels(
  runtime: () => Runtime,
  taskOf: (program: Program, container?: Partial<ContainerSpec>) => Task,
  run: (task: Task) => Promise<void>,
): void {
  const started = async (container: Partial<ContainerSpec> = {}): Promise<Task> => {
    const task = taskOf({ kind: 'forever' }, container);
    await run(task);
    return task;
  };
  /** A channel that ends in bounded time, whatever is at its other end. */
  const open = async (task: Task, purpose: TaskPurpose): Promise<TaskChannel> => {
    const bound = signal();
    const channel = await runtime().open(task.id, purpose, bound);
    bound.addEventListener('abort', () => channel.destroy(), { once: true });
    return channel;
  };

  test('an exec has the task’s environment, both output streams and its own exit code', async () => {
    const task = await started({ env: ['GREETING=hello'], dir: '/tmp' });
    const said = await listen(
      await open(task, exec('echo $GREETING $MORE; pwd; echo oops >&2; exit 3', { env: ['MORE=you'] })),
    );
    assert.equal(said.stdout.toString(), 'hello you\n/tmp\n');
    assert.deepEqual([said.stderr, said.code], ['oops\n', 3]);
  });

  test('exec input arrives unchanged, including its end', async () => {
    const task = await started();
    const channel = await open(task, exec('cat', { stdin: true }));
    const heard = listen(channel);
    const bytes = Buffer.from(Array.from({ length: 300_000 }, (_, index) => (index * 7) % 256));
    for (let at = 0; at < bytes.length; at += 50_000) {
      await channel.write({ kind: 'data', bytes: bytes.subarray(at, at + 50_000) });
    }
    channel.end();
    const { stdout, code } = await heard;
    assert.ok(stdout.equals(bytes), `${stdout.length} bytes came back changed`);
    assert.equal(code, 0);
  });

  test('an exec can have a terminal, which can be resized', async () => {
    const task = await started();
    // Bounded, and below 100 columns: busybox truncates longer values.
    const untilSize = (size: string): string =>
      `n=0; while [ "$(stty size)" != "${size}" ] && [ $n -lt 400 ]; do n=$((n+1)); sleep 0.05; done`;
    const script = `${untilSize('30 90')}; echo ready; ${untilSize('31 91')}; read line; echo "<$line>"; exit 4`;
    const size = { columns: 90, rows: 30 };
    const channel = await open(task, exec(script, { tty: true, stdin: true, size }));
    let text = '';
    let isTyped = false;
    let code: number | null = null;
    for await (const frame of channel) {
      if (frame.kind === 'exit') code = frame.code;
      if (frame.kind !== 'data') continue;
      text += Buffer.from(frame.bytes).toString();
      if (isTyped || !text.includes('ready\r\n')) continue;
      isTyped = true;
      await channel.write({ kind: 'resize', size: { columns: 91, rows: 31 } });
      await channel.write({ kind: 'data', bytes: Buffer.from('typed\n') });
    }
    assert.match(
      text,
      /ready\r\n(.|\n)*typed\r\n(.|\n)*<typed>\r\n$/,
      'echoed by the terminal, then printed',
    );
    assert.equal(code, 4);
  });

  test('an exec receives signals, and exits when its channel closes', async () => {
    const task = await started();
    const signalled = await open(task, exec('trap "exit 5" USR1; echo ready; while :; do sleep 0.05; done'));
    let code: number | null = null;
    for await (const frame of signalled) {
      if (frame.kind === 'data') await signalled.write({ kind: 'signal', name: 'USR1' });
      if (frame.kind === 'exit') code = frame.code;
    }
    assert.equal(code, 5);
    const left = await open(task, exec('echo ready; exec sleep 61.5'));
    for await (const _ of left) break;
    const alive = exec('for f in /proc/[0-9]*/cmdline; do tr "\\0" " " <$f; echo; done 2>/dev/null');
    await waitFor(
      'the end of the command',
      async () => !(await listen(await open(task, alive))).stdout.toString().includes('sleep 61.5 '),
      { timeoutMs: 30_000 },
    );
  });

  test('files are copied in and out as archives', async () => {
    const task = await started({ dir: '/tmp' });
    await listen(await open(task, exec('mkdir -p one/two; printf "a\\0b" >one/two/file; mkdir -p other')));
    const archive = await listen(await open(task, { kind: 'copy-out', path: '/tmp/one' }));
    assert.equal(archive.isFolder, true);
    const into = await open(task, { kind: 'copy-in', path: '/tmp/other' });
    const done = listen(into);
    for (let at = 0; at < archive.stdout.length; at += 1_000) {
      await into.write({ kind: 'data', bytes: archive.stdout.subarray(at, at + 1_000) });
    }
    into.end();
    await done;
    const { stdout } = await listen(await open(task, exec('cat other/one/two/file; rm -r one other')));
    assert.deepEqual(stdout, Buffer.from('a\0b'));
    const missing = async (purpose: TaskPurpose): Promise<unknown> => {
      const channel = await open(task, purpose);
      channel.end();
      return await listen(channel);
    };
    await assert.rejects(missing({ kind: 'copy-out', path: '/tmp/none' }), { code: 'NOT_FOUND' });
    await assert.rejects(missing({ kind: 'copy-in', path: '/tmp/none' }), { code: 'NOT_FOUND' });
  });

  test('attach streams the task’s new output and its exit', async () => {
    const go = `/tmp/go-${process.pid}`;
    const task = taskOf({
      kind: 'shell',
      script: `n=0; while [ ! -e ${go} ] && [ $n -lt 400 ]; do n=$((n+1)); sleep 0.05; done; echo went; exit 6`,
    });
    await run(task);
    const heard = listen(await open(task, { kind: 'attach', stdin: false }));
    await listen(await open(task, exec(`touch ${go}`)));
    const { stdout, code } = await heard;
    assert.deepEqual([stdout.toString(), code], ['went\n', 6]);
    await assert.rejects(open(await started(), { kind: 'attach', stdin: true }), {
      code: 'FAILED_PRECONDITION',
    });
  });

  test('output is returned unchanged, and can be resumed from any position', async () => {
    const script =
      'printf "one\\ntwo\\n\\377\\000\\n"; head -c 40000 /dev/zero | tr "\\0" x; printf "\\nend"';
    const task = taskOf({ kind: 'shell', script });
    await run(task);
    const expected = Buffer.concat([
      Buffer.from('one\ntwo\n'),
      Buffer.from([0xff, 0, 10]),
      Buffer.from(`${'x'.repeat(40_000)}\nend`),
    ]);
    await waitFor('the end', async () => (await runtime().inspect(task.id, signal()))?.phase === 'exited');
    const read = async (after?: string): Promise<{ records: LogRecord[]; positions: string[] }> => {
      const request = { taskId: task.id, follow: false, tail: null, sinceMs: null };
      const records: LogRecord[] = [];
      const positions: string[] = [];
      for await (const batch of runtime().logs(
        after === undefined ? request : { ...request, after },
        signal(),
      )) {
        records.push(...batch.records);
        positions.push(batch.position);
      }
      return { records, positions };
    };
    const all = await read();
    const told = Buffer.concat(all.records.map(bytesOf));
    // The engine's usual log driver keeps text: other bytes are lost before anybody can read them.
    if (task.spec.runtime === 'docker') assert.equal(told.toString('utf8'), expected.toString('utf8'));
    else assert.ok(told.equals(expected));
    assert.deepEqual((await read(all.positions.at(-1))).records, []);
    const [first = ''] = all.positions;
    const rest = (await read(first)).records;
    assert.deepEqual(all.records.slice(all.records.length - rest.length), rest);
  });

  test('resource usage is reported while the task runs', async () => {
    const task = await started();
    // A task that has just started may not have executed its own program yet.
    await waitFor('figures of the task', async () => {
      const stats = await runtime().stats(task.id, signal());
      return stats !== null && stats.pids >= 1 && stats.memoryBytes > 0 && stats.cpuNanos >= 0;
    });
    await runtime().stop(task.id, signal());
    assert.equal(await runtime().stats(task.id, signal()), null);
  });
}
