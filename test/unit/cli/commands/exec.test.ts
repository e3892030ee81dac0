import assert from 'node:assert/strict';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { systemRandom } from '../../../../src/base/random.ts';
import { parseCopyEnd } from '../../../../src/cli/commands/copy.ts';
import { parseForward } from '../../../../src/cli/commands/exec.ts';
import { DetachKeyScanner, parseDetachKeys } from '../../../../src/cli/flags/detach-keys.ts';
import { ClientChannel } from '../../../../src/http/channel-client.ts';
import type { TaskChannelParams } from '../../../../src/model/api.ts';
import { ProcessRuntime } from '../../../../src/worker/runtime/process/runtime.ts';
import { dial } from '../../../../src/worker/tasks/streams.ts';
import { TestCli } from '../../../support/cli.ts';
import { makeTask, plainSetup } from '../../../support/fixtures/worker.ts';

const soon = (): AbortSignal => AbortSignal.timeout(60_000);

describe('access to a running task', () => {
  const task = makeTask({ container: { command: ['sleep', '600'] } });
  let directory: string;
  let runtime: ProcessRuntime;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'swarmd-cli-'));
    runtime = new ProcessRuntime(
      { dataDir: join(directory, 'data'), nodeId: 'n1' },
      { clock: systemClock(), random: systemRandom(), log: silentLogger },
    );
    await runtime.create(task, plainSetup, soon());
    await runtime.start(task.id, soon());
  });
  after(async () => {
    await runtime.remove(task.id, soon());
    await runtime.close();
    await rm(directory, { recursive: true, force: true });
  });

  const cliFor = (typed: readonly string[] = []): TestCli => {
    const cli = new TestCli();
    cli.cwd = directory;
    cli.api.openChannel = ({ ref, purpose }: TaskChannelParams) => {
      assert.equal(ref, 'web.1');
      return new ClientChannel(
        purpose.kind === 'dial'
          ? dial({ host: '127.0.0.1', port: purpose.port }, soon())
          : runtime.open(task.id, purpose, soon()),
      );
    };
    const input = (async function* () {
      for (const text of typed) yield Buffer.from(text);
    })();
    cli.typing = { ...cli.typing, input };
    return cli;
  };

  it('exec passes input, output and the exit code', async () => {
    const cli = cliFor(['one ', 'two']);
    const script = 'cat; echo; echo "$WHO"; echo oops >&2; exit 7';
    const { exitCode, stdout, stderr } = await cli.run(
      'exec',
      '-i',
      '-e',
      'WHO=me',
      'web.1',
      'sh',
      '-c',
      script,
    );
    assert.deepEqual([exitCode, stdout, stderr], [7, 'one two\nme\n', 'oops\n']);
    assert.equal((await cliFor().run('exec', 'web.1')).exitCode, 1, 'a command is missing');
    assert.equal((await cliFor().run('exec', 'web.1', '--', 'echo', '--', 'a')).stdout, '-- a\n');
    assert.match((await cliFor().run('exec', 'web.1', 'no-such-program')).stderr, /no-such-program/);
  });

  it('exec -it allocates a terminal, and the detach keys leave the command running', async () => {
    const cli = cliFor();
    const done = Promise.withResolvers<void>();
    cli.onOutput = (text) => {
      if (text.includes('ready')) done.resolve();
    };
    const raw: boolean[] = [];
    const input = (async function* () {
      await done.promise;
      yield Buffer.from([16, 17]);
    })();
    const size = () => ({ columns: 91, rows: 31 });
    cli.typing = { ...cli.typing, input, isTty: true, size, setRaw: (isRaw) => raw.push(isRaw) };
    const script = 'stty size; echo ready; sleep 1; touch went-on';
    const { exitCode, stdout, stderr } = await cli.run('exec', '-it', 'web.1', 'sh', '-c', script);
    assert.deepEqual([exitCode, stdout, raw], [0, '31 91\r\nready\r\n', [true]]);
    assert.match(stderr, /detached/);
    const look = ['exec', 'web.1', 'sh', '-c', 'while [ ! -e went-on ]; do sleep 0.1; done; echo yes'];
    assert.equal((await cliFor().run(...look)).stdout, 'yes\n');
  });

  it('exec -t works in a terminal that has no size', async () => {
    const cli = cliFor();
    cli.typing = { ...cli.typing, isTty: true, size: () => ({ columns: 0, rows: 0 }) };
    const { exitCode, stdout, stderr } = await cli.run('exec', '-t', 'web.1', 'echo', 'hi');
    assert.deepEqual([exitCode, stdout, stderr], [0, 'hi\r\n', '']);
  });

  it('cp copies files and directories in both directions, into a directory or under a new name', async () => {
    const cli = cliFor();
    await mkdir(join(directory, 'site/deep'), { recursive: true });
    await writeFile(join(directory, 'site/deep/page'), 'hello');
    const succeeds = async (...args: string[]): Promise<void> => {
      const { exitCode, stderr } = await cli.run('cp', ...args);
      assert.deepEqual([exitCode, stderr], [0, '']);
    };
    await succeeds('site', 'web.1:copy');
    await succeeds('site', 'web.1:copy');
    await succeeds('web.1:copy/site/deep/page', 'page');
    await succeeds('web.1:copy/deep', '.');
    assert.equal(await readFile(join(directory, 'page'), 'utf8'), 'hello');
    assert.equal(await readFile(join(directory, 'deep/page'), 'utf8'), 'hello');
    for (const [args, message] of [
      [['web.1:none', '.'], /none does not exist in the task/],
      [['none', 'web.1:.'], /no such file or directory on this machine: none/],
      [['web.1:copy', 'page'], /cannot overwrite file page with a directory/],
      [['site', 'copy'], /in a task/],
    ] as const) {
      const { exitCode, stderr } = await cli.run('cp', ...args);
      assert.equal(exitCode, 1);
      assert.match(stderr, message);
    }
  });

  it('port-forward proxies connections until it is interrupted', async (t) => {
    const server = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
    t.after(() => server.close());
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as { readonly port: number };
    const cli = cliFor();
    const echoed = Promise.withResolvers<string>();
    cli.onOutput = (text) => {
      const local = Number(/127\.0\.0\.1:(\d+) forwards/.exec(text)?.[1]);
      const socket = connect(local, '127.0.0.1');
      let heard = '';
      socket.on('data', (bytes) => (heard += bytes.toString()));
      socket.on('end', () => echoed.resolve(heard));
      socket.end('there and back');
    };
    const running = cli.run('port-forward', 'web.1', `0:${port}`);
    assert.equal(await echoed.promise, 'there and back');
    cli.interrupt.abort();
    assert.equal((await running).exitCode, 0);
  });

  it('attach returns the exit code, and Ctrl-C only detaches', async () => {
    const cli = cliFor();
    cli.api.openChannel = () =>
      new ClientChannel(Promise.reject(new SwarmdError('CANCELLED', 'the caller went away')));
    assert.equal((await cli.run('attach', 'web.1')).exitCode, 1);
    cli.interrupt.abort();
    assert.equal((await cli.run('attach', 'web.1')).exitCode, 0);
  });
});

describe('arguments and output of these commands', () => {
  it('ports, paths and keys', () => {
    assert.deepEqual(parseForward('80'), { host: '127.0.0.1', localPort: 80, port: 80 });
    assert.deepEqual(parseForward('8080:80'), { host: '127.0.0.1', localPort: 8_080, port: 80 });
    assert.deepEqual(parseForward('[::1]:1:2'), { host: '::1', localPort: 1, port: 2 });
    for (const wrong of ['', '0', 'a:b', '1:70000', '1:2:3:4']) assert.equal(parseForward(wrong), null);
    assert.deepEqual(parseCopyEnd('web.1:/a:b'), { ref: 'web.1', path: '/a:b' });
    for (const path of ['./a:b', '/a:b', 'a/b:c', 'a', '-'])
      assert.deepEqual(parseCopyEnd(path), { ref: null, path });
    assert.deepEqual(parseDetachKeys('ctrl-p,ctrl-q'), Uint8Array.of(16, 17));
    assert.deepEqual(parseDetachKeys('ctrl-],x'), Uint8Array.of(29, 120));
    assert.equal(parseDetachKeys('ctrl-1'), null);
    const keys = new DetachKeyScanner(Uint8Array.of(1, 2));
    assert.deepEqual(keys.take(Uint8Array.of(7, 1)), { bytes: Uint8Array.of(7), detached: false });
    assert.deepEqual(keys.take(Uint8Array.of(1)), { bytes: Uint8Array.of(1), detached: false });
    assert.deepEqual(keys.take(Uint8Array.of(2, 9)), { bytes: Uint8Array.of(), detached: true });
  });

  it('stats compute CPU usage from two samples', async () => {
    const cli = new TestCli();
    let looks = 0;
    const call = cli.api.call.bind(cli.api);
    cli.api.call = (method, params, options) => {
      looks += 1;
      const task = {
        taskId: 't1',
        serviceId: 's1',
        serviceName: 'web',
        slot: 2,
        nodeId: 'n1',
        hostname: 'alpha',
        atMs: looks * 1_000,
        cpuNanos: looks * 5e8,
        memoryBytes: 3 * 2 ** 20,
        memoryLimitBytes: 0,
        pids: 4,
      };
      const missing = [{ nodeId: 'n2', hostname: 'beta', reason: 'the node is not connected' }];
      cli.api.stats = { tasks: [task], missing };
      return call(method, params, options);
    };
    const { exitCode, stdout, stderr } = await cli.run('top', 'web');
    assert.equal(exitCode, 1);
    assert.match(stdout, /^NAME +NODE +CPU %/);
    assert.match(stdout, /\nweb\.2 +alpha +50\.00% +3MiB \/ none +- +- +4\n$/);
    assert.equal(stderr, 'warning: node beta: the node is not connected\n');
  });
});
