import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { COMMAND_LINE_ONLY } from '../../../src/cli/daemon/config-file-values.ts';
import { configKeys } from '../../../src/cli/flags/daemon.ts';
import { loadProgram } from '../../../src/cli/program.ts';
import { lockDataDir } from '../../../src/membership/data-dir/lock.ts';
import type { NodeOptions } from '../../../src/membership/options.ts';
import { readProgramFile } from '../../../src/system/program.ts';
import { TestCli } from '../../support/cli.ts';

/** A value for each key that differs from its default. */
const SAMPLES: Readonly<Record<string, string>> = {
  'data-dir': '/srv/swarmd',
  'listen-addr': '127.0.0.1:2400',
  'advertise-addr': '192.0.2.1',
  'data-path-addr': '192.0.2.2',
  socket: '/run/other.sock',
  'api-addr': '127.0.0.1:2401',
  'kube-api-addr': '127.0.0.1:2404',
  'api-certs': '/srv/certs',
  'metrics-addr': '127.0.0.1:2402',
  'dashboard-addr': '127.0.0.1:2403',
  'dashboard-certs': '/etc/dashboard',
  'dashboard-url': 'https://swarmd.example.com',
  'dns-addr': '127.0.0.1:2403',
  'engine-host': 'none',
  label: 'zone=a',
  'node-generic-resource': 'ssd=3',
  availability: 'drain',
  'keep-images': '1h',
  'keep-volumes': '2h',
  'sample-interval': 'off',
  'log-level': 'debug',
  'log-format': 'json',
  'task-history-limit': '9',
  'dispatcher-heartbeat': '2s',
  'cert-expiry': '48h',
  'placement-strategy': 'binpack',
  autolock: 'true',
  'default-addr-pool': '10.20.0.0/16',
  'default-addr-pool-mask-length': '26',
};

let directory: string;
let dataDir: string;
/** The default configuration file. */
let file: string;
let cli: TestCli;
let started: NodeOptions | undefined;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'swarmd-config-'));
  dataDir = join(directory, 'data');
  file = join(directory, 'swarmd', 'swarmd.yml');
  for (const name of ['data', 'swarmd']) mkdirSync(join(directory, name));
  cli = new TestCli();
  cli.cwd = directory;
  cli.env['XDG_CONFIG_HOME'] = directory;
  started = undefined;
  cli.startNode = async (options) => {
    started = options;
    const { socketPath } = options;
    const identity = { nodeId: 'n', clusterId: 'c', role: 'manager', advertised: '' } as const;
    return { ...identity, socketPath, ended: Promise.resolve(0), stop: async () => {} };
  };
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Writes the default file, for a daemon in `dataDir`. */
function configure(...lines: string[]): void {
  writeFileSync(file, [`data-dir: ${dataDir}`, ...lines, ''].join('\n'));
}

async function optionsOf(...args: string[]): Promise<NodeOptions> {
  const { exitCode, stderr } = await cli.run(...args);
  assert.equal(exitCode, 0, stderr);
  return started as NodeOptions;
}

async function hostOf(...args: string[]): Promise<string | undefined> {
  const { exitCode, stderr } = await cli.run(...args, 'info');
  assert.equal(exitCode, 0, stderr);
  return cli.hosts.at(-1);
}

describe('the keys of the configuration file', () => {
  const keys = [...configKeys().keys()];

  it('cover every flag of daemon, init and join', async () => {
    const { commands } = (await loadProgram())({ cli: cli.cliEnv(), exitCode: 0 });
    const flags = commands
      .filter((command) => ['daemon', 'init', 'join'].includes(command.name()))
      .flatMap(({ options }) => options.filter(({ hidden }) => !hidden).map((option) => option.name()));
    assert.deepEqual(new Set(flags), new Set([...keys, ...COMMAND_LINE_ONLY.keys()]));
  });

  it('each have the effect of their flag', async () => {
    assert.deepEqual(new Set(Object.keys(SAMPLES)), new Set(keys));
    // Nothing is saved in a data directory that does not exist.
    const samples = Object.entries({ ...SAMPLES, 'data-dir': join(directory, 'absent') });
    const expected = await optionsOf('init', ...samples.map(([key, value]) => `--${key}=${value}`));
    const write = (without: string): void => {
      const lines = samples.filter(([key]) => key !== without).map(([key, value]) => `${key}: ${value}\n`);
      writeFileSync(file, lines.join(''));
    };
    write('');
    assert.deepEqual(await optionsOf('init'), expected);
    for (const key of keys) {
      write(key);
      assert.notDeepEqual(await optionsOf('init'), expected, key);
    }
  });

  it('are all in the manual and in the template, whose examples are valid', async () => {
    const manual = readFileSync(new URL('../../../docs/reference/configuration.md', import.meta.url), 'utf8');
    assert.deepEqual(
      keys.filter((key) => !manual.includes(`\`${key}\``)),
      [],
    );
    const examples = [...readProgramFile('packaging/swarmd.yml').matchAll(/^# ?(([a-z-]+):.*)$/gm)];
    assert.deepEqual(new Set(examples.map(([, , key]) => key)), new Set(keys));
    writeFileSync(file, examples.map(([, line]) => line).join('\n'));
    assert.equal((await optionsOf('init', '--config', file, '--data-dir', dataDir)).dataDir, dataDir);
  });
});

describe('values in the configuration file', () => {
  it('may be lists and maps, and keep their spelling', async () => {
    configure(
      'label: {zone: a, version: 1.10, spare: }',
      'node-generic-resource: {ssd: 3, gpu: [U1, U2]}',
      'default-addr-pool: [10.1.0.0/26, 10.2.0.0/26]',
      'default-addr-pool-mask-length: 28',
    );
    const { labels, genericResources, clusterSpec } = await optionsOf('init');
    assert.deepEqual(labels, { zone: 'a', version: '1.10', spare: '' });
    assert.deepEqual(genericResources, { generic: { ssd: 3, gpu: 2 }, genericNames: { gpu: ['U1', 'U2'] } });
    assert.deepEqual(clusterSpec, { defaultAddressPool: ['10.1.0.0/26', '10.2.0.0/26'], subnetSize: 28 });
  });

  it('are paths relative to the file, or to the home directory', async () => {
    writeFileSync(file, 'data-dir: ../data\nsocket: ~/s.sock\napi-addr: :1\napi-certs: tls\n');
    const { dataDir: found, socketPath, api } = await optionsOf('daemon');
    assert.deepEqual(
      [found, socketPath, api?.files?.ca],
      [dataDir, '/home/user/s.sock', join(directory, 'swarmd/tls/ca.pem')],
    );
  });

  it('read the same however an editor saved them', async () => {
    const text = `# é\ndata-dir: ${dataDir}\nlabel:\n  town: Zürich\n`;
    const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le');
    const forms = [
      `\uFEFF${text}`,
      text.replaceAll('\n', ' \r\n'),
      text.replaceAll('\n', '\r'),
      `---\n${text}`,
      text.replaceAll(' ', '\u00A0'),
    ];
    for (const content of [...forms, utf16, Buffer.from(utf16).swap16()]) {
      writeFileSync(file, content);
      assert.deepEqual((await optionsOf('init')).labels, { town: 'Zürich' });
    }
    for (const content of ['', '\uFEFF# nothing\r\n\r\n', '---\n# nothing\n']) {
      writeFileSync(file, content);
      assert.equal((await optionsOf('daemon')).dataDir, '/home/user/.local/share/swarmd');
    }
  });

  for (const [line, message] of [
    ['log-levle: info', 'unknown key "log-levle". Did you mean "log-level"?'],
    ['dataDir: /x', 'unknown key "dataDir". Did you mean "data-dir"?'],
    ['--socket: /x', 'unknown key "--socket". Did you mean "socket"?'],
    ['colour: red', 'unknown key "colour". The keys are: data-dir, '],
    ['detach: true', '"detach" is not allowed in the configuration file; pass --detach'],
    ['socket: [a, b]', 'socket: expected a single value, not a list'],
    ['socket:', 'socket: the value is missing'],
    ['default-addr-pool: {a: b}', 'default-addr-pool: expected a list, not a map'],
    ['default-addr-pool: [ten]', "default-addr-pool: invalid IPv4 subnet 'ten'"],
    ['log-level: loud', 'log-level: invalid value "loud"; must be one of debug, info, warn, error'],
    ['autolock: maybe', 'autolock: invalid value "maybe"; must be one of true, false'],
    ['listen-addr: 2377', 'listen-addr: invalid address "2377"; expected HOST, HOST:PORT or :PORT'],
    ['data-path-addr: 192.0.2.1:4790', 'data-path-addr: invalid address'],
    ['engine-host: /run/docker.sock', 'engine-host: invalid address "/run/docker.sock"; expected unix://'],
    ['keep-images: soon', 'keep-images: "soon"'],
    ['task-history-limit: -1', 'task-history-limit: takes a whole number, not "-1"'],
    ['data-dir: /again', 'the key "data-dir" is given twice'],
    ['\tsocket: /x', 'not valid YAML'],
  ] as const) {
    it(`are refused with file and line: ${line}`, async () => {
      configure(line);
      const { exitCode, stderr } = await cli.run('daemon', '--log-level', 'info');
      assert.ok(stderr.startsWith(`Error: ${file}:2: ${message}`), stderr);
      assert.deepEqual([exitCode, started], [125, undefined]);
    });
  }

  it('are refused in a file that is not a map, is a pipe, or is named and missing', async () => {
    writeFileSync(file, 'log-level=debug\n');
    assert.match((await cli.run('daemon')).stderr, /swarmd\.yml:1: expected lines of the form "key: value"/);
    execFileSync('mkfifo', [join(directory, 'pipe')]);
    assert.match((await cli.run('daemon', '--config', 'pipe')).stderr, /pipe: it is a pipe; save/);
    const { exitCode, stderr } = await cli.run('daemon', '--config', 'none.yml');
    assert.match(stderr, /cannot read the configuration file .*none\.yml: ENOENT/);
    assert.equal(exitCode, 125);
  });
});

describe('precedence', () => {
  it('is flag, environment, file, saved, default', async () => {
    const portOf = async (...flags: string[]): Promise<number | undefined> =>
      (await optionsOf('daemon', ...flags)).dns?.port;
    configure();
    assert.deepEqual([await portOf(), await portOf('--dns-addr', ':1'), await portOf()], [undefined, 1, 1]);
    configure('dns-addr: :2', 'engine-host: none');
    assert.deepEqual([await portOf(), started?.engineHost], [2, null]);
    Object.assign(cli.env, { SWARMD_DNS_ADDR: ':3', DOCKER_HOST: 'unix:///e.sock' });
    assert.deepEqual([await portOf(), await portOf('--dns-addr', ':4')], [3, 4]);
    assert.equal(started?.engineHost, 'unix:///e.sock');
  });

  it('returns to the default when a key is removed, and keeps values from flags', async () => {
    configure();
    const plain = await optionsOf('daemon', '--keep-volumes', '1h');
    configure(
      ...Object.entries(SAMPLES).flatMap(([key, value]) =>
        ['data-dir', 'keep-volumes'].includes(key) ? [] : `${key}: ${value}`,
      ),
    );
    assert.equal((await optionsOf('daemon')).metrics?.isKnown, false);
    assert.equal((await optionsOf('daemon')).metrics?.isKnown, true);
    configure();
    assert.deepEqual(await optionsOf('daemon'), plain);
  });

  it('lets an empty list in the file override a saved one', async () => {
    configure();
    await optionsOf('daemon', '--node-generic-resource', 'ssd=1');
    configure('node-generic-resource: []');
    assert.equal((await optionsOf('daemon')).genericResources, undefined);
  });

  it('applies the default file only to the daemon that it describes', async () => {
    configure('dns-addr: :2');
    symlinkSync(dataDir, join(directory, 'link'));
    assert.equal((await optionsOf('daemon', '--data-dir', 'second')).dns, null);
    assert.equal((await optionsOf('daemon', '--data-dir', 'link')).dns?.port, 2);
    assert.equal((await optionsOf('daemon', '--data-dir', 'second', '--config', file)).dns?.port, 2);
  });

  it('is the same in the background, where values of the file do not become flags', async () => {
    configure('autolock: true', 'dns-addr: :2');
    cli.api.failures.set('info', new SwarmdError('UNAVAILABLE', 'cannot connect'));
    let args: readonly string[] = [];
    cli.startBackground = (given) => {
      args = given;
      cli.api.failures.delete('info');
      return { pid: 1, exitCode: () => null };
    };
    await cli.run('--config', 'swarmd/swarmd.yml', 'init', '-d', '--autolock=false');
    assert.deepEqual(args, ['init', '--data-dir', dataDir, '--config', file, '--no-autolock']);
  });
});

describe('client commands', () => {
  it('find the daemon by the file, whatever is wrong with its other keys', async () => {
    configure('log-levle: info');
    assert.equal(await hostOf(), `unix://${dataDir}/swarmd.sock`);
    configure('socket: /run/a.sock');
    assert.equal(await hostOf(), 'unix:///run/a.sock');
    assert.equal(await hostOf('--data-dir', 'second'), `unix://${directory}/second/swarmd.sock`);
    writeFileSync(join(directory, 'other.yml'), 'data-dir: other');
    assert.equal(await hostOf('--config', 'other.yml'), `unix://${directory}/other/swarmd.sock`);
    cli.env['SWARMD_CONFIG'] = 'other.yml';
    assert.equal(await hostOf(), `unix://${directory}/other/swarmd.sock`);
  });

  it('reach a running daemon after the file was edited, and a named one without the file', async () => {
    configure('socket: /run/a.sock');
    await optionsOf('daemon');
    configure('socket: /run/b.sock');
    assert.equal(await hostOf(), 'unix:///run/a.sock');
    writeFileSync(file, '{');
    assert.equal(await hostOf('-H', 'unix:///run/c.sock'), 'unix:///run/c.sock');
  });
});

describe('init with a daemon in no cluster', () => {
  /** The daemon answers from the given request on. */
  function answerAsIdleFrom(first: number): void {
    const call = cli.api.call.bind(cli.api);
    let requests = 0;
    cli.api.call = async (method, params, options) => {
      if (method === 'info' && ++requests < first) throw new SwarmdError('UNAVAILABLE', 'cannot connect');
      const result = await call(method, params, options);
      return method === 'info' ? Object.assign({}, result, { role: 'none', nodeId: '' }) : result;
    };
  }
  const initParams = (): unknown => cli.api.calls.find(({ method }) => method === 'node.init')?.params;

  it('waits for one that holds the lock and does not respond yet', async (t) => {
    configure('listen-addr: 127.0.0.1:7', 'availability: pause', 'engine-host: none');
    const lock = await lockDataDir(dataDir);
    t.after(() => lock.release());
    answerAsIdleFrom(5);
    assert.equal(await optionsOf('init'), undefined);
    const place = { listen: '127.0.0.1:7', advertise: null, dataPath: null, availability: 'pause' };
    assert.deepEqual(initParams(), { ...place, force: false, spec: null });
  });

  it('uses one that takes the lock first', async () => {
    configure();
    answerAsIdleFrom(2);
    cli.startNode = () => Promise.reject(new SwarmdError('LOCKED', 'in use'));
    assert.equal((await cli.run('init')).exitCode, 0);
    assert.notEqual(initParams(), undefined);
  });

  it('gives up on a lock holder that never responds', async (t) => {
    configure();
    const lock = await lockDataDir(dataDir);
    t.after(() => lock.release());
    answerAsIdleFrom(Number.POSITIVE_INFINITY);
    cli.startNode = () => Promise.reject(new SwarmdError('LOCKED', 'in use'));
    assert.deepEqual(await cli.run('init'), { exitCode: 1, stdout: '', stderr: 'Error: in use\n' });
  });
});
