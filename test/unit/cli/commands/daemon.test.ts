import assert from 'node:assert/strict';
import { mkdtempSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { NodeOptions, RunningNode, StartMode } from '../../../../src/membership/options.ts';
import { TestCli } from '../../../support/cli.ts';

interface Started {
  readonly options: NodeOptions;
  readonly mode: StartMode;
  stops: ({ readonly stopTasks?: boolean } | undefined)[];
}

/** A command line whose daemon ends as soon as it is asked to, or by itself when `endsAlone`. */
function withDaemon(endsAlone: boolean): { readonly cli: TestCli; readonly started: Started[] } {
  const cli = new TestCli();
  const started: Started[] = [];
  cli.startNode = async (options, mode) => {
    const record: Started = { options, mode, stops: [] };
    started.push(record);
    const ended = Promise.withResolvers<number>();
    if (endsAlone) ended.resolve(3);
    const node: RunningNode = {
      nodeId: 'n'.repeat(25),
      clusterId: 'c'.repeat(25),
      role: 'manager',
      socketPath: options.socketPath,
      advertised: '10.0.0.1:2377',
      ended: ended.promise,
      stop: async (how) => {
        record.stops.push(how);
        ended.resolve(0);
      },
    };
    return node;
  };
  return { cli, started };
}

function temporary(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'swarmd-cli-'));
  t.after(() => rmSync(path, { recursive: true }));
  return path;
}

describe('init, join and daemon', () => {
  it('start a daemon from the flags and print how to join', async () => {
    const { cli, started } = withDaemon(true);
    const { exitCode, stdout } = await cli.run(
      'init',
      '--data-dir',
      'd',
      '--advertise-addr',
      '10.0.0.1',
      '--listen-addr',
      ':2400',
      '--label',
      'zone=a',
      '--engine-host',
      'none',
      '--task-history-limit',
      '2',
      '--default-addr-pool',
      '10.20.0.0/16',
    );
    assert.equal(exitCode, 3, 'the exit code of the daemon');
    assert.match(stdout, /swarmd join --token SWMTKN-1-root-worker 10\.0\.0\.1:2377/);
    assert.deepEqual(started[0]?.mode, { kind: 'init' });
    assert.deepEqual(started[0]?.options, {
      dataDir: '/nowhere/d',
      listen: { host: '0.0.0.0', port: 2400 },
      advertise: { host: '10.0.0.1', port: 0 },
      dataPathAddress: '',
      socketPath: '/nowhere/d/swarmd.sock',
      dns: null,
      engineHost: null,
      runtimes: ['process'],
      labels: { zone: 'a' },
      availability: 'active',
      clusterSpec: { defaultAddressPool: ['10.20.0.0/16'], taskHistoryLimit: 2 },
      logLevel: 'info',
      logFormat: 'text',
    });
  });

  it('take environment variables where there is no flag', async (t) => {
    const { cli, started } = withDaemon(true);
    const dataDir = temporary(t);
    Object.assign(cli.env, {
      SWARMD_DATA_DIR: dataDir,
      SWARMD_LISTEN_ADDR: '[::1]:1',
      DOCKER_HOST: 'unix:///d.sock',
      SWARMD_LOG_FORMAT: 'json',
    });
    await cli.run('daemon', '--listen-addr', '127.0.0.1:2');
    const { options, mode } = started[0] as Started;
    assert.deepEqual(
      [options.dataDir, options.listen, options.engineHost, options.logFormat],
      [dataDir, { host: '127.0.0.1', port: 2 }, 'unix:///d.sock', 'json'],
    );
    assert.deepEqual(mode, { kind: 'resume' });
  });

  it('serve metrics on the given address, or on the saved one', async (t) => {
    const { cli, started } = withDaemon(true);
    const dataDir = temporary(t);
    const startedWith = async (...flags: readonly string[]): Promise<NodeOptions['metrics']> => {
      assert.equal((await cli.run('daemon', '--data-dir', dataDir, ...flags)).exitCode, 3);
      return started.at(-1)?.options.metrics;
    };
    assert.equal(await startedWith(), undefined);
    const address = { host: '10.0.0.1', port: 9323 };
    assert.deepEqual(await startedWith('--metrics-addr', '10.0.0.1'), { ...address, isKnown: false });
    assert.deepEqual(await startedWith(), { ...address, isKnown: true });
    assert.deepEqual(await startedWith('--metrics-addr', '10.0.0.1:9323'), { ...address, isKnown: true });
    const everywhere = { host: '0.0.0.0', port: 94, isKnown: false };
    assert.deepEqual(await startedWith('--metrics-addr', ':94'), everywhere);
    assert.equal(await startedWith('--metrics-addr', 'none'), undefined);
    assert.equal(await startedWith(), undefined);
    const refused = await cli.run('daemon', '--data-dir', dataDir, '--metrics-addr', '127.0.0.1:0');
    assert.equal(refused.exitCode, 125);
    assert.match(refused.stderr, /--metrics-addr: "127\.0\.0\.1:0" has port 0/);
  });

  it('force a new cluster, optionally with new addresses, and reject cluster settings', async () => {
    const { cli, started } = withDaemon(true);
    await cli.run('service', 'create', '-d', '--name', 'db', '--when-cut-off', 'stop', 'postgres');
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx');
    const { stdout, stderr } = await cli.run('init', '--force-new-cluster', '--advertise-addr', '10.0.0.9');
    assert.match(stderr, /so db could run twice.*\nwarning: a volume created.*\nwarning: a volume moved/);
    assert.match(stdout, /Cluster forced: this machine .* is now its only manager/);
    assert.match(stdout, /Keep them turned off/);
    assert.deepEqual(started[0]?.mode, { kind: 'force-new-cluster' });
    assert.deepEqual(started[0]?.options.move, { advertise: { host: '10.0.0.9', port: 0 } });
    const refused = await cli.run('init', '--force-new-cluster', '--task-history-limit', '9');
    assert.equal(refused.exitCode, 125);
    assert.match(refused.stderr, /--task-history-limit cannot be used with --force-new-cluster/);
    await cli.run('init', '--force-new-cluster=false');
    assert.deepEqual(started[1]?.mode, { kind: 'init' });
    assert.equal(started[1]?.options.move, undefined);
  });

  it('force a new cluster in a running daemon only if that finds no leader', async () => {
    const cli = new TestCli();
    cli.startNode = () => Promise.reject(new SwarmdError('LOCKED', 'in use'));
    const forced = () =>
      cli.api.calls.filter(({ method }) => method === 'node.init').map((one) => one.params);
    const refused = await cli.run('init', '--force-new-cluster');
    assert.equal(refused.exitCode, 1);
    assert.match(refused.stderr, /the cluster has a leader/);
    cli.api.failures.set('cluster.inspect', new SwarmdError('TIMEOUT', 'slow'));
    assert.equal((await cli.run('init', '--force-new-cluster')).exitCode, 1);
    assert.deepEqual(forced(), []);

    cli.api.failures.set('cluster.inspect', new SwarmdError('NO_LEADER', 'no leader'));
    assert.match((await cli.run('init', '--force-new-cluster')).stdout, /Cluster forced/);
    const unchanged = { listen: null, advertise: null, dataPath: null, availability: null };
    assert.deepEqual(forced(), [{ ...unchanged, force: true, spec: null }]);
  });

  it('move a member to another address and keep the addresses that are not set', async () => {
    const { cli, started } = withDaemon(true);
    const flags = [
      '--listen-addr',
      '127.0.0.1:2',
      '--advertise-addr',
      '10.0.0.9:3',
      '--data-path-addr',
      '10.1.0.9',
    ];
    await cli.run('daemon', ...flags);
    await cli.run('daemon');
    assert.deepEqual(started[0]?.options.move, {
      listen: { host: '127.0.0.1', port: 2 },
      advertise: { host: '10.0.0.9', port: 3 },
      dataPathAddress: '10.1.0.9',
    });
    assert.deepEqual(started[1]?.options.move, {});
  });

  it('join with the token at the given address', async () => {
    const { cli, started } = withDaemon(true);
    await cli.run('join', '--token', 'T', 'manager.example:3000');
    await cli.run('join', '--token', 'T', '10.0.0.9');
    assert.deepEqual(
      started.map(({ mode }) => mode),
      [
        { kind: 'join', token: 'T', remote: { host: 'manager.example', port: 3000 } },
        { kind: 'join', token: 'T', remote: { host: '10.0.0.9', port: 2377 } },
      ],
    );
    assert.equal((await cli.run('join', '10.0.0.9')).exitCode, 1);
    assert.equal((await cli.run('init', '--listen-addr', 'x:99999')).exitCode, 125);
    assert.equal((await cli.run('init', '--external-ca', 'x')).exitCode, 125);
  });

  it('shut down gracefully at Ctrl-C and leave tasks running', async () => {
    const { cli, started } = withDaemon(false);
    cli.onOutput = (text) => {
      if (text.includes('swarmd runs')) cli.interrupt.abort(new SwarmdError('CANCELLED', 'interrupted'));
    };
    const running = cli.run('daemon');
    assert.equal((await running).exitCode, 0);
    assert.deepEqual(started[0]?.stops, [{}]);
  });

  it('stop the daemon if the startup announcement fails', async () => {
    const { cli, started } = withDaemon(false);
    cli.api.failures.set('cluster.tokens', new SwarmdError('INTERNAL', 'broken'));
    const { exitCode, stderr } = await cli.run('init');
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: broken/);
    assert.equal(started[0]?.stops.length, 1);
  });
});

describe('--detach', () => {
  it('runs the same command without the flag, and waits for the daemon to respond', async (t) => {
    const cli = new TestCli();
    cli.cwd = temporary(t);
    const started: (readonly string[])[] = [];
    const refused = new SwarmdError('UNAVAILABLE', 'cannot connect');
    cli.api.failures.set('info', refused);
    cli.startBackground = (args) => {
      started.push(args);
      cli.api.failures.delete('info');
      return { pid: 4711, exitCode: () => null };
    };
    const { exitCode, stdout } = await cli.run(
      'init',
      '-d',
      '--data-dir',
      'd',
      '--listen-addr',
      '127.0.0.1:1',
      '--label',
      'a=b',
    );
    assert.equal(exitCode, 0);
    assert.deepEqual(started, [
      ['init', '--data-dir', join(cli.cwd, 'd'), '--listen-addr', '127.0.0.1:1', '--label', 'a=b'],
    ]);
    assert.match(stdout, /swarmd join --token/);
    assert.match(stdout, /in the background \(process 4711\)/);
  });

  it('warns about an exposed metrics address', async (t) => {
    for (const [address, isOpen] of [
      ['0.0.0.0:94', true],
      ['127.0.0.1:94', false],
    ] as const) {
      const cli = new TestCli();
      cli.cwd = temporary(t);
      cli.api.failures.set('info', new SwarmdError('UNAVAILABLE', 'cannot connect'));
      cli.startBackground = () => {
        cli.api.failures.delete('info');
        return { pid: 1, exitCode: () => null };
      };
      const { stderr } = await cli.run('init', '-d', '--data-dir', 'd', '--metrics-addr', address);
      assert.equal(/metrics are served without authentication/.test(stderr), isOpen, address);
    }
  });

  it('shows the end of the log if the daemon exits', async (t) => {
    const cli = new TestCli();
    cli.cwd = temporary(t);
    cli.api.failures.set('info', new SwarmdError('UNAVAILABLE', 'cannot connect'));
    mkdirSync(join(cli.cwd, 'd'));
    writeFileSync(join(cli.cwd, 'd', 'swarmd.log'), 'Error: of an earlier start\n');
    cli.startBackground = (_args, logFile) => {
      writeFileSync(logFile, 'starting\nError: the port is in use\n', { flag: 'a' });
      return { pid: 1, exitCode: () => 1 };
    };
    const { exitCode, stderr } = await cli.run('init', '-d', '--data-dir', 'd');
    assert.equal(exitCode, 1);
    assert.match(stderr, /exited with code 1; end of its log:\nstarting\nError: the port is in use/);
  });

  it('refuses a data directory whose daemon is running', async () => {
    const { exitCode, stderr } = await new TestCli().run('daemon', '-d');
    assert.equal(exitCode, 1);
    assert.match(stderr, /a daemon is already running with the data directory/);
    for (const flags of [['-d'], []]) {
      const cli = new TestCli();
      cli.startNode = () => Promise.reject(new SwarmdError('LOCKED', 'the directory is in use'));
      const again = await cli.run('init', ...flags);
      assert.match(again.stderr, /already part of a swarm, as manager; run "swarmd leave" first/);
    }
  });
});

describe('leave, info and join-token', () => {
  it('call the daemon', async () => {
    const cli = new TestCli();
    assert.equal((await cli.run('leave', '--force')).exitCode, 0);
    assert.deepEqual(cli.api.calls[1], { method: 'node.leave', params: { force: true } });
    const methods = cli.api.calls.map(({ method }) => method);
    assert.deepEqual(methods, ['info', 'node.leave', 'info', 'info'], 'it waits until the daemon is gone');
    assert.match((await cli.run('info')).stdout, /^Role: +manager$/m);
    assert.equal((await cli.run('info', '-f', '{{.Role}}')).stdout, 'manager\n');
    assert.equal((await cli.run('join-token', '-q', 'worker')).stdout, 'SWMTKN-1-root-worker\n');
    assert.match(
      (await cli.run('join-token', '--rotate', 'manager')).stdout,
      /--token SWMTKN-1-root-newmanager /,
    );
    assert.match(
      (await cli.run('join-token', 'worker', '--rotate=false', '-q=true')).stdout,
      /^SWMTKN\S+\n$/,
    );
    assert.equal((await cli.run('join-token', 'boss')).exitCode, 1);
  });
});

describe('quickstart', () => {
  function prepared(t: TestContext): { readonly cli: TestCli; readonly started: Started[] } {
    const { cli, started } = withDaemon(false);
    cli.cwd = temporary(t);
    return { cli, started };
  }

  it('creates a cluster on loopback, deploys the sample and prints next steps', async (t) => {
    const { cli, started } = prepared(t);
    const { exitCode, stdout, stderr } = await cli.run('quickstart', '--exit');
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(started[0]?.mode, { kind: 'init' });
    assert.deepEqual(started[0]?.options.listen, { host: '127.0.0.1', port: 0 });
    assert.deepEqual(started[0]?.stops, [{ stopTasks: true }]);
    assert.match(stdout, /Creating service hello_web\n/);
    assert.match(stdout, /Open http:\/\/127\.0\.0\.1:8080 /);
    assert.match(stdout, /npx swarmd --data-dir \.swarmd service ls/);
  });

  it('uses the next free port and reports it', async (t) => {
    const { cli } = prepared(t);
    cli.takenPorts.add(8080).add(8081);
    const { stdout } = await cli.run('quickstart', '--exit');
    assert.match(stdout, /Port 8080 is taken by another program; using 8082 instead\./);
    assert.match(stdout, /Open http:\/\/127\.0\.0\.1:8082 /);
  });

  it('resumes the cluster, including manual changes', async (t) => {
    const { cli, started } = prepared(t);
    const again = async (): Promise<string> => (await cli.run('quickstart', '--exit')).stdout;
    cli.takenPorts.add(8080);
    await again();
    await cli.run('service', 'scale', '-d', 'hello_web=5');
    mkdirSync(join(cli.cwd, '.swarmd'));
    writeFileSync(join(cli.cwd, '.swarmd', 'identity.json'), '{}');
    const second = await again();
    assert.deepEqual(started[1]?.mode, { kind: 'resume' });
    assert.ok(!/Creating|Updating|is taken/.test(second), second);
    assert.match(second, /Open http:\/\/127\.0\.0\.1:8081 /);
    // Another program took the port while the cluster was off.
    cli.takenPorts.add(8081);
    const third = await again();
    assert.match(third, /Port 8081 is taken by another program; using 8082 instead\.\n/);
    assert.match(third, /Open http:\/\/127\.0\.0\.1:8082 /);
    assert.deepEqual(cli.api.service('hello_web').spec.mode, { kind: 'replicated', replicas: 5 });
  });

  it('keeps running until Ctrl-C', async (t) => {
    const { cli, started } = prepared(t);
    cli.onOutput = (text) => {
      if (text.includes('Press Ctrl-C to stop'))
        cli.interrupt.abort(new SwarmdError('CANCELLED', 'interrupted'));
    };
    const { exitCode, stdout } = await cli.run('quickstart');
    assert.equal(exitCode, 0);
    assert.match(stdout, /Press Ctrl-C to stop/);
    assert.deepEqual(started[0]?.stops[0], { stopTasks: true });
  });
});
