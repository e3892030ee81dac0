import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { wantsColor } from '../../../../src/cli/system-env.ts';
import { TestCli } from '../../../support/cli.ts';
import { busyHost } from '../../../support/fixtures/host-usage.ts';

function directory(t: TestContext, files: Readonly<Record<string, string>>): string {
  const path = mkdtempSync(join(tmpdir(), 'swarmd-cli-'));
  t.after(() => rmSync(path, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text);
  return path;
}

describe('api-cert', () => {
  it('names the address that the daemon listens on, or the flag that makes it listen', async (t) => {
    const cli = new TestCli();
    cli.cwd = directory(t, {});
    const silent = await cli.run('api-cert', 'certs');
    assert.match(silent.stdout, /tcp:\/\/HOST:2376 .*start it with --api-addr/s);
    for (const [address, told] of [
      ['0.0.0.0:4000', 'tcp://HOST:4000 '],
      ['[::]:4000', 'tcp://HOST:4000 '],
      ['10.1.2.3:2376', 'tcp://10.1.2.3:2376 '],
    ] as const) {
      cli.api.apiAddress = address;
      const { stdout } = await cli.run('api-cert', 'certs');
      assert.equal(stdout.split(told).length, 3, stdout);
      assert.doesNotMatch(stdout, /--api-addr/);
    }
  });
});

describe('stack deploy', () => {
  const FILE = 'services:\n  web:\n    image: nginx:1\n    ports: ["80:80"]\n  db:\n    image: redis\n';

  it('creates, is idempotent, then updates and prunes', async (t) => {
    const cli = new TestCli();
    cli.cwd = directory(t, {
      'a.yml': FILE,
      'b.yml': FILE.replace('nginx:1', 'nginx:2').replace(/ {2}db:[^]*$/, ''),
    });
    const first = await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop');
    assert.equal(first.exitCode, 0, first.stderr);
    assert.equal(
      first.stdout,
      'Creating network shop_default\nCreating service shop_db\nCreating service shop_web\n',
    );
    assert.equal(
      (await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop')).stdout,
      'Service shop_db is up to date\nService shop_web is up to date\n',
    );
    const id = cli.api.service('shop_web').id;
    assert.equal(
      (await cli.run('stack', 'deploy', '--prune', '-c', 'b.yml', 'shop')).stdout,
      `Removing service shop_db\nUpdating service shop_web (id: ${id})\n`,
    );
  });

  it('prints the planned changes by compose key with --dry-run, and changes nothing', async (t) => {
    const cli = new TestCli();
    const web = 'nginx:2, command: b, environment: {PASSWORD: hush}, deploy: {replicas: 3}, configs: [app]';
    cli.cwd = directory(t, {
      'a.yml': 'services: {web: {image: nginx:1}, db: {image: redis}, old: {image: i}}',
      'b.yml': `services: {web: {image: ${web}}, db: {image: redis}, new: {image: i}}\nconfigs: {app: {content: one}}`,
    });
    assert.equal((await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop')).exitCode, 0);
    const state = (): string => JSON.stringify([cli.api.services, cli.api.configs, cli.api.networks]);
    const before = state();
    const { exitCode, stdout, stderr } = await cli.run(
      ...['stack', 'deploy', '--dry-run', '--prune', '-c', 'b.yml', 'shop'],
    );
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(stdout.split('\n'), [
      'Would create config shop_app',
      'Would remove service shop_old',
      'Service shop_db is up to date',
      'Would create service shop_new',
      'Would update service shop_web: command, configs, deploy.replicas, environment, image',
      'nothing was changed',
      '',
    ]);
    assert.equal(state(), before);
  });

  it('removes the objects it created if its services are rejected, so that a retry may differ', async (t) => {
    const cli = new TestCli();
    const more = '    secrets: [pw]\n    configs: [app]\n';
    const file = `${FILE}${more}secrets: {pw: {file: pw.txt}}\nconfigs: {app: {file: pw.txt}}\n`;
    cli.cwd = directory(t, { 'a.yml': file, 'pw.txt': 'one' });
    cli.api.failures.set('service.deploy', new SwarmdError('FAILED_PRECONDITION', 'port 80 is in use'));
    const { exitCode, stdout, stderr } = await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop');
    assert.deepEqual([exitCode, stderr], [1, 'Error: port 80 is in use\n']);
    assert.match(stdout, /Creating config shop_app\n[^]*Removing config shop_app\n/);
    assert.doesNotMatch(stdout, /service/);
    const { secrets, configs, networks } = cli.api;
    assert.deepEqual(
      [secrets, configs, networks.filter(({ spec }) => spec.name.startsWith('shop'))],
      [[], [], []],
    );
  });

  for (const kind of ['secret', 'config'] as const) {
    it(`refuses a ${kind} of a fixed name whose file changed: its readers keep what they were given`, async (t) => {
      const cli = new TestCli();
      const file = `${FILE}    ${kind}s: [pw]\n${kind}s: {pw: {file: pw.txt, name: shop_pw}}\n`;
      const made = (): number | undefined => cli.api[`${kind}s`][0]?.meta.version;
      cli.cwd = directory(t, { 'a.yml': file, 'pw.txt': 'one' });
      const deploy = async (): Promise<{ exitCode: number; stderr: string }> =>
        await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop');
      assert.equal((await deploy()).exitCode, 0);
      const before = made();
      assert.equal((await deploy()).exitCode, 0);
      writeFileSync(join(cli.cwd, 'pw.txt'), 'two');
      const { exitCode, stderr } = await deploy();
      assert.equal(exitCode, 1);
      assert.match(
        stderr,
        new RegExp(
          `a\\.yml:8: ${kind}s\\.pw: ${kind} shop_pw exists with different content, .*\`name: shop_pw_2\`\\n$`,
        ),
      );
      assert.equal(made(), before);
      writeFileSync(join(cli.cwd, 'a.yml'), file.replace('shop_pw', 'shop_pw_2'));
      assert.equal((await deploy()).exitCode, 0);
    });
  }

  it('works with a daemon of a version that lists configs only with their payloads', async (t) => {
    const cli = new TestCli();
    cli.cwd = directory(t, { 'a.yml': `${FILE}    configs: [app]\nconfigs: {app: {content: one}}\n` });
    cli.api.listsWithoutData = false;
    assert.equal((await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop')).exitCode, 0);
    assert.match((await cli.run('config', 'ls')).stdout, /shop_app/);
  });

  it('reads standard input and waits for all services', async () => {
    const cli = new TestCli();
    cli.stdin = FILE;
    const { exitCode, stdout } = await cli.run('stack', 'deploy', '--detach=false', '-c', '-', 'shop');
    assert.equal(exitCode, 0);
    assert.match(stdout, /shop_db: running\n/);
    assert.match(stdout, /shop_web: running\n/);
  });

  it('fails with the reason if a service does not converge', async () => {
    const cli = new TestCli();
    cli.stdin = FILE;
    cli.api.settle = (service) => {
      const status = {
        state: 'pending',
        at: 0,
        message: 'no suitable node (1 node not available)',
        error: 'no suitable node (1 node not available)',
      } as const;
      cli.api.addTask(service, { status });
    };
    const { exitCode, stderr } = await cli.run(
      'stack',
      'deploy',
      '--detach=false',
      '--timeout',
      '5s',
      '-c',
      '-',
      'shop',
    );
    assert.equal(exitCode, 1);
    assert.match(stderr, /shop_web did not settle in 5 seconds: no suitable node/);
  });

  it('warns by file, line and key, and refuses with --strict', async (t) => {
    const cli = new TestCli();
    cli.cwd = directory(t, { 'a.yml': `${FILE}    build: .\n` });
    const lenient = await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop');
    assert.equal(lenient.exitCode, 0);
    assert.match(lenient.stderr, /^warning: a\.yml:7: services\.db\.build: /);
    const strict = await cli.run('stack', 'deploy', '--strict', '-c', 'a.yml', 'shop');
    assert.equal(strict.exitCode, 1);
    assert.match(strict.stderr, /^Error: refused by --strict:\n {2}a\.yml:7: services\.db\.build/);
  });

  it('changes nothing if the file or a prerequisite is invalid', async (t) => {
    const cli = new TestCli();
    cli.cwd = directory(t, {
      'bad.yml': 'services:\n  web: {imge: x}',
      'ext.yml': `${FILE}networks: {default: {external: true, name: outer}}`,
    });
    const bad = await cli.run('stack', 'deploy', '-c', 'bad.yml', 's');
    assert.deepEqual(
      [bad.exitCode, bad.stderr],
      [1, 'Error: bad.yml:2: unknown key "services.web.imge". Did you mean "image"?\n'],
    );
    const missing = await cli.run('stack', 'deploy', '-c', 'none.yml', 's');
    assert.deepEqual([missing.exitCode, missing.stderr], [1, 'Error: no such file: none.yml\n']);
    const external = await cli.run('stack', 'deploy', '-c', 'ext.yml', 's');
    assert.equal(external.exitCode, 1);
    assert.match(
      external.stderr,
      /network "outer" is declared as external, but could not be found; create it first/,
    );
    assert.deepEqual(cli.api.services, []);
  });

  it('reads variables from --env-file, and hints at an unused .env file', async (t) => {
    const cli = new TestCli();
    const text = 'services: {web: {image: "app:${TAG}", environment: {P: "${PASS?}"}}}';
    cli.cwd = directory(t, { 'a.yml': text, '.env': 'TAG=1\nPASS="x y"\n' });
    const without = await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop');
    assert.equal(without.exitCode, 1);
    assert.match(without.stderr, /^warning: a\.yml:1: services\.web\.image: the variable TAG is not set/);
    assert.match(without.stderr, /PASS is missing a value/);
    assert.match(without.stderr, /\n\.env defines PASS, TAG; pass it with --env-file \.env\n$/);
    const deploy = ['stack', 'deploy', '-c', 'a.yml', '--env-file', '.env', 'shop'] as const;
    assert.equal((await cli.run(...deploy)).stderr.includes('TAG'), false);
    assert.deepEqual(cli.api.service('shop_web').spec.task.container.env, ['P=x y']);
    cli.env['PASS'] = 'mine';
    writeFileSync(join(cli.cwd, 'a.yml'), text.replace('app:', 'app:1'));
    const warned = await cli.run('stack', 'config', '-c', 'a.yml');
    assert.match(warned.stderr, /^warning: \.env defines TAG; pass it with --env-file \.env\n/);
    await cli.run(...deploy);
    assert.deepEqual(cli.api.service('shop_web').spec.task.container.env, ['P=mine']);
    writeFileSync(join(cli.cwd, '.env'), 'what is this');
    assert.equal((await cli.run('stack', 'deploy', '-c', 'a.yml', 'shop')).exitCode, 0);
    assert.match((await cli.run(...deploy)).stderr, /^Error: --env-file \.env: line 1 is not NAME=value\n/);
  });

  it('reports a missing file', async () => {
    const { exitCode, stderr } = await new TestCli().run('stack', 'deploy', 'shop');
    assert.equal(exitCode, 1);
    assert.match(stderr, /at least one compose file with -c/);
  });
});

describe('stack ls, services, ps and rm', () => {
  it('list and remove what belongs to the stack', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: {web: {image: x, configs: [c]}}\nconfigs: {c: {content: x}}';
    await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal((await cli.run('stack', 'ls')).stdout, 'NAME   SERVICES\nshop   1\n');
    assert.match((await cli.run('stack', 'services', 'shop')).stdout, /shop_web/);
    assert.match((await cli.run('stack', 'ps', 'shop')).stdout, /shop_web\.1/);
    const removed = await cli.run('stack', 'rm', 'shop');
    assert.equal(
      removed.stdout,
      'Removing service shop_web\nRemoving config shop_c\nRemoving network shop_default\n',
    );
    assert.deepEqual([cli.api.services, cli.api.configs, cli.api.networks], [[], [], []]);
    const inUse = new SwarmdError('FAILED_PRECONDITION', 'secret a is in use by another');
    cli.stdin = 'services: {web: {image: x}}\nsecrets: {a: {content: x}}';
    await cli.run('stack', 'deploy', '-c', '-', 'shops');
    cli.api.failures.set('secret.remove', inUse);
    const half = await cli.run('stack', 'rm', 'shops');
    assert.deepEqual(
      [half.exitCode, half.stdout, half.stderr],
      [1, 'Removing service shops_web\nRemoving network shops_default\n', `Error: ${inUse.message}\n`],
    );
    cli.api.failures.clear();
    await cli.run('stack', 'deploy', '-c', '-', 'shops');
    assert.match(
      (await cli.run('stack', 'rm', 'shop')).stderr,
      /nothing found in stack: shop\. Did you mean "shops"/,
    );
    await cli.run('stack', 'rm', 'shops');
    const again = await cli.run('stack', 'rm', 'shop');
    assert.deepEqual([again.exitCode, again.stderr], [1, 'Error: nothing found in stack: shop.\n']);
  });
});

describe('node commands', () => {
  it('list nodes and mark the connected one and the leader', async () => {
    const cli = new TestCli();
    cli.api.addNode('beta', { spec: { labels: {}, role: 'worker', availability: 'drain' } });
    const { stdout } = await cli.run('node', 'ls');
    const [header, alpha, beta] = stdout.split('\n');
    assert.match(header ?? '', /^ID +HOSTNAME +STATUS +AVAILABILITY +MANAGER STATUS +ENGINE VERSION$/);
    assert.match(alpha ?? '', /^\w{25} \* +alpha +Ready +Active +Leader +28\.2\.2$/);
    assert.match(beta ?? '', /^\w{25} +beta +Ready +Drain +Reachable +28\.2\.2$/);
  });

  it('show what hosts use, and their conditions', async () => {
    const cli = new TestCli();
    const { description } = cli.api.addNode('beta');
    const conditions = [{ type: 'DiskPressure', reason: 'Low', message: '' }] as const;
    const { id } = cli.api.addNode('gamma', {
      description: { ...description, hostname: 'gamma', conditions },
    });
    cli.api.hostUsages = { [id]: busyHost };
    const output = async (...args: string[]): Promise<string> => (await cli.run('node', ...args)).stdout;
    assert.equal(await output('ls', '--format', '{{.Conditions}}'), '\n\nDiskPressure\n');
    await output('ls', '-q');
    await output('ls');
    assert.ok(cli.api.calls.every(({ method }) => method !== 'node.usage'));
    assert.match(
      await output('ls', '--usage'),
      /CPU +MEMORY +DISK +INODES +RESERVED CPU\/MEMORY +CONDITIONS\n[^]* gamma .* 75% +25% +95% +3% +- +DiskPressure\n$/,
    );
    assert.equal(await output('ls', '--format', '{{.Disk}}'), '-\n-\n95%\n');
    cli.isTty = true;
    assert.equal(await output('ls', '--format', 'table'), await output('ls', '--usage', '--format', 'table'));
    assert.match(await output('ls'), /^gamma .* 75% +25% +95% +3% +DiskPressure$/m);
    assert.match(await output('ls', '--usage'), /^gamma .* 75% +25% +95% +3% +- +DiskPressure$/m);
    cli.isTty = false;
    assert.equal(await output('inspect', '-f', '{{.HostUsage.Load}}', 'gamma'), '17\n');
    assert.match(
      await output('inspect', '--pretty', 'gamma'),
      /Conditions: +DiskPressure\n[^]*CPU used: +75%, load 17/,
    );
  });

  it('expose the connected node to templates', async () => {
    const cli = new TestCli();
    cli.api.addNode('beta');
    const format = '{{.Hostname}}{{if .Self}} *{{end}}';
    assert.equal((await cli.run('node', 'ls', '--format', format)).stdout, 'alpha *\nbeta\n');
    assert.match((await cli.run('node', 'ls', '--format', '{{.Hots}}')).stderr, /there is no field "Hots"/);
  });

  it('show the warnings of a node', async () => {
    const cli = new TestCli();
    const { description } = cli.api.addNode('beta');
    cli.api.addNode('gamma', { description: { ...description, hostname: 'gamma', warnings: ['no engine'] } });
    assert.match((await cli.run('node', 'inspect', '--pretty', 'gamma')).stdout, /\nWarning: +no engine\n$/);
    assert.equal((await cli.run('node', 'ls')).stderr, 'Warning: gamma: no engine\n');
    for (const flag of ['--quiet', '--format=json', '--filter=name=beta'])
      assert.equal((await cli.run('node', 'ls', flag)).stderr, '');
    cli.api.addNode('omega', {
      description: { ...description, hostname: 'omega', warnings: 'abcdef'.split('') },
    });
    assert.match((await cli.run('node', 'ls')).stderr, /omega: d\nand 2 more; see .*\n$/);
  });

  it('name the volumes that a drain cannot move, and fail its wait', async () => {
    const cli = new TestCli();
    cli.api.addNode('beta', { volumesLeft: [{ names: ['db', 'wal'], state: 'stuck', reason: 'no room' }] });
    const drain = ['node', 'update', 'beta', '--move-volumes', '--availability'];
    const { exitCode, stderr } = await cli.run(...drain, 'drain', '--wait');
    assert.equal(exitCode, 1);
    assert.match(stderr, /volume db, wal cannot move: no room\n.*beta still has db, wal/);
    assert.equal(cli.api.nodes[1]?.spec.moveVolumes, true);
    assert.match((await cli.run(...drain, 'pause')).stderr, /requires --availability drain/);
  });

  it('say that a lost engine holds a drain', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
    const { description } = cli.api.addNode('beta');
    const { id: nodeId } = cli.api.addNode('gamma', {
      description: { ...description, hostname: 'gamma', runtimes: [] },
    });
    const drain = ['node', 'update', '--availability', 'drain', 'gamma'];
    assert.equal((await cli.run(...drain)).stderr, '');
    cli.api.tasks = cli.api.tasks.map((task) => ({ ...task, nodeId, desiredState: 'shutdown' }));
    const hold =
      'the tasks on gamma cannot be stopped while its engine does not respond; restart that engine';
    assert.equal((await cli.run(...drain)).stderr, `${hold}\n`);
    assert.ok((await cli.run('node', 'inspect', '--pretty', 'gamma')).stdout.includes(hold));
  });

  it('change labels and availability', async () => {
    const cli = new TestCli();
    assert.equal(
      (await cli.run('node', 'update', '--availability', 'drain', '--label-add', 'zone=a', 'self')).exitCode,
      0,
    );
    assert.deepEqual(cli.api.nodes[0]?.spec, {
      labels: { zone: 'a' },
      role: 'manager',
      availability: 'drain',
    });
    assert.equal((await cli.run('node', 'update', '--label-rm', 'zone', 'alpha')).exitCode, 0);
    assert.deepEqual(cli.api.nodes[0]?.spec.labels, {});
    assert.equal((await cli.run('node', 'update', 'alpha')).exitCode, 1);
    assert.equal((await cli.run('node', 'update', '--role', 'worker', 'alpha')).exitCode, 0);
    assert.equal(cli.api.nodes[0]?.spec.role, 'worker');
    assert.equal((await cli.run('node', 'update', '--role', 'boss', 'alpha')).exitCode, 125);
  });
});

describe('network, secret and config commands', () => {
  it('create, list, inspect and remove', async () => {
    const cli = new TestCli();
    assert.equal(
      (await cli.run('network', 'create', '--subnet', '10.9.0.0/24', '--attachable', 'front')).exitCode,
      0,
    );
    assert.match((await cli.run('network', 'ls')).stdout, /front +overlay +swarm/);
    cli.stdin = 'hidden';
    assert.equal((await cli.run('secret', 'create', '-l', 'a=b', 'key', '-')).exitCode, 0);
    assert.equal(Buffer.from(cli.api.secrets[0]?.spec.data ?? '', 'base64').toString(), 'hidden');
    const shown = await cli.run('secret', 'inspect', 'key');
    assert.ok(!shown.stdout.includes(cli.api.secrets[0]?.spec.data ?? 'hidden'), 'a secret was printed');
    assert.match((await cli.run('secret', 'ls')).stdout, /key +.* ago/);
    assert.equal((await cli.run('secret', 'rm', 'key')).stdout, 'key\n');
    assert.equal((await cli.run('network', 'rm', 'front', 'ghost')).exitCode, 1);
    const text = await cli.run('secret', 'create', 'key', 'hunter2');
    assert.match(text.stderr, /no such file: hunter2; .* printf %s TEXT \| swarmd secret create NAME -\n/);
  });

  it('make an empty secret only of /dev/null', async () => {
    const cli = new TestCli();
    const { exitCode, stderr } = await cli.run('secret', 'create', 'key', '-');
    assert.deepEqual([exitCode, cli.api.secrets], [1, []]);
    assert.match(stderr, /the secret is empty/);
    await cli.run('secret', 'create', 'key', '/dev/null');
    assert.equal(cli.api.secrets[0]?.spec.allowEmpty, true);
  });

  it('never print the content of a secret if creation fails', async () => {
    const cli = new TestCli();
    cli.stdin = 'hidden';
    cli.api.failures.set('secret.create', new SwarmdError('ALREADY_EXISTS', 'a secret "key" exists'));
    const { exitCode, stderr } = await cli.run('secret', 'create', 'key');
    assert.deepEqual([exitCode, stderr], [1, 'Error: a secret "key" exists\n']);
  });
});

const ESCAPE = '\u001B[';

describe('the program', () => {
  it('prints grouped help with first steps', async () => {
    const { exitCode, stdout } = await new TestCli().run('--help');
    assert.equal(exitCode, 0);
    for (const part of [
      'Daily commands:',
      'First steps:',
      'swarmd quickstart',
      'swarmd init',
      'swarmd stack deploy -c',
    ]) {
      assert.ok(stdout.includes(part), part);
    }
    assert.deepEqual(await new TestCli().run(), await new TestCli().run('--help'));
    const deep = await new TestCli().run('help', 'service', 'scale');
    assert.match(deep.stdout, /^Usage: swarmd service scale /);
  });

  it('uses color only if the terminal and the environment allow it', async () => {
    assert.equal(wantsColor(true, { TERM: 'xterm', NO_COLOR: '' }), true);
    assert.equal(wantsColor(true, { TERM: 'xterm', NO_COLOR: '1' }), false);
    assert.equal(wantsColor(true, { TERM: 'dumb' }), false);
    assert.equal(wantsColor(false, { TERM: 'xterm' }), false);
    const cli = new TestCli();
    assert.ok(!(await cli.run('--help')).stdout.includes(ESCAPE));
    cli.color = true;
    assert.ok((await cli.run('--help')).stdout.includes(ESCAPE));
    cli.isTty = true;
    const { stdout } = await cli.run('service', 'create', '--name', 'web', 'x');
    assert.ok(stdout.includes(`${ESCAPE}32mverify: service web converged`));
  });

  it('prints its version', async () => {
    assert.equal((await new TestCli().run('--version')).stdout, 'swarmd 0.0.0-test\n');
  });

  it('names the nearest command', async () => {
    const { exitCode, stderr } = await new TestCli().run('stak');
    assert.equal(exitCode, 1);
    assert.match(stderr, /unknown command 'stak'\. Did you mean stack\?/);
  });

  it('suggests the equivalent of a docker or docker compose command', async () => {
    for (const [word, here] of [['scale', 'service scale SERVICE=REPLICAS']] as const) {
      const { exitCode, stderr } = await new TestCli().run(word, 'web');
      assert.equal(exitCode, 1);
      assert.equal(stderr.split('\n')[0], `Error: unknown command '${word}'. Use "swarmd ${here}"`);
    }
  });

  it('suggests the equivalent of a docker run flag, also on update', async () => {
    for (const [args, here] of [
      ['service create -v data:/data nginx', '--mount type=volume,source=NAME,target=PATH'],
      ['service create --port 80 nginx', '--publish'],
      ['service update --env A=b web', '--env-add'],
      ['service update -v data:/data web', '--mount-add type=volume,source=NAME,target=PATH'],
      ['stack logs shop', '"swarmd service logs SERVICE"'],
    ] as const) {
      const { exitCode, stderr } = await new TestCli().run(...args.split(' '));
      assert.ok(exitCode > 0);
      assert.ok(stderr.split('\n')[0]?.endsWith(`. Use ${here}`), stderr);
    }
    assert.match((await new TestCli().run('ls', '--port')).stderr, /unknown/);
    const files = await new TestCli().run('stack', 'deploy', 'a.yml', 'shop');
    assert.match(files.stderr, /Pass compose files with -c\n/);
  });

  it('refuses too many arguments with 1', async () => {
    const { exitCode, stderr } = await new TestCli().run('service', 'ls', 'web');
    assert.equal(exitCode, 1);
    assert.match(stderr, /too many arguments/);
  });

  it('connects to the daemon that the flag, the environment or the default selects', async () => {
    const cli = new TestCli();
    await cli.run('service', 'ls');
    await cli.run('service', 'ls', '--data-dir', 'd');
    await cli.run('--data-dir', '/abs', 'service', 'ls');
    cli.env['SWARMD_HOST'] = 'tcp://from-env:1';
    await cli.run('service', 'ls');
    await cli.run('--host', 'unix:///x.sock', 'service', 'ls');
    await cli.run('service', 'create', '-d', '-H', 'unix:///y.sock', '--host', 'a:1.2.3.4', 'nginx');
    assert.deepEqual(cli.hosts, [
      'unix:///home/user/.local/share/swarmd/swarmd.sock',
      'unix:///nowhere/d/swarmd.sock',
      'unix:///abs/swarmd.sock',
      'tcp://from-env:1',
      'unix:///x.sock',
      'unix:///y.sock',
    ]);
  });

  it('adds advice to common errors', async () => {
    const cli = new TestCli();
    cli.api.failures.set('service.list', new SwarmdError('NO_LEADER', 'no leader is known'));
    const { exitCode, stderr } = await cli.run('service', 'ls');
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: no leader is known\nMore than half of the managers must be reachable\./);
    for (const [details, told] of [
      [{}, /^Error: why\nRun it on a manager/],
      [{ isMember: false }, /^Error: why\n$/],
    ] as const) {
      cli.api.failures.set('service.list', new SwarmdError('NOT_A_MANAGER', 'why', { details }));
      assert.match((await cli.run('service', 'ls')).stderr, told);
    }
  });
});
