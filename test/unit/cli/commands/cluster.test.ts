import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TestCli } from '../../../support/cli.ts';

describe('swarm commands', () => {
  it('change the settings of the cluster', async () => {
    const cli = new TestCli();
    const before = cli.api.clusterSpec;
    const { exitCode, stdout } = await cli.run(
      ...[
        'swarm',
        'update',
        '--task-history-limit',
        '3',
        '--dispatcher-heartbeat',
        '2s',
        '--cert-expiry',
        '720h',
      ],
    );
    assert.deepEqual([exitCode, stdout], [0, 'Swarm updated.\n']);
    const changed = { taskHistoryLimit: 3, heartbeatMs: 2_000, certificateLifeMs: 720 * 3_600_000 };
    assert.deepEqual(cli.api.clusterSpec, { ...before, ...changed });
    assert.equal((await cli.run('swarm', 'update')).exitCode, 1);
  });

  it('reject unsupported flags with the reason, but accept Docker’s defaults for them', async () => {
    const cli = new TestCli();
    const harmless = ['--snapshot-interval', '10000', '--max-snapshots', '0'];
    assert.equal((await cli.run('swarm', 'update', ...harmless, '--task-history-limit', '1')).exitCode, 0);
    const { exitCode, stderr } = await cli.run('swarm', 'update', '--max-snapshots', '3');
    assert.equal(exitCode, 125);
    assert.match(stderr, /the flag --max-snapshots is refused: old snapshots are removed automatically/);
  });

  it('enable autolock, show and rotate the key, and unlock a manager', async () => {
    const cli = new TestCli();
    assert.match((await cli.run('swarm', 'unlock-key', '-q')).stderr, /the managers are not locked/);
    cli.api.unlockKey = 'SWMKEY-1-old';
    assert.match(
      (await cli.run('swarm', 'update', '--autolock')).stdout,
      /enter this key:\n\n +SWMKEY-1-old/,
    );
    assert.equal(cli.api.clusterSpec.autolock, true);
    assert.equal((await cli.run('swarm', 'unlock-key', '-q')).stdout, 'SWMKEY-1-old\n');
    assert.equal((await cli.run('swarm', 'unlock-key', '-q', '--rotate')).stdout, 'SWMKEY-1-new\n');
  });

  it('show the root certificate', async () => {
    assert.match((await new TestCli().run('swarm', 'ca')).stdout, /^-----BEGIN CERTIFICATE-----/);
    assert.match((await new TestCli().run('swarm', 'ca', '--rotate')).stdout, /^-----BEGIN CERTIFICATE-----/);
    assert.equal((await new TestCli().run('swarm', 'ca', '--ca-cert', 'x')).exitCode, 1);
    const missing = await new TestCli().run('swarm', 'ca', '--rotate', '--ca-cert', '/nowhere/ca.crt');
    assert.match(missing.stderr, /\/nowhere\/ca\.crt/);
  });

  it('show the join token under both names', async () => {
    const cli = new TestCli();
    const long = await cli.run('swarm', 'join-token', '-q', 'worker');
    assert.equal(long.stdout, 'SWMTKN-1-root-worker\n');
    assert.deepEqual(await cli.run('join-token', '-q', 'worker'), long);
  });
});

describe('network commands', () => {
  async function withNetworks(): Promise<TestCli> {
    const cli = new TestCli();
    for (const name of ['front', 'back', 'old'])
      await cli.run('network', 'create', '--label', `name=${name}`, name);
    await cli.run('service', 'create', '--name', 'web', '--network', 'front', 'nginx');
    return cli;
  }

  it('accept an IPv4 and an IPv6 subnet', async () => {
    const cli = new TestCli();
    const addresses = ['--subnet', '10.9.0.0/24', '--gateway', '10.9.0.1', '--ip-range', '10.9.0.128/25'];
    const made = await cli.run('network', 'create', ...addresses, '--subnet', 'fd00:9::/64', 'dual');
    assert.equal(made.exitCode, 0, made.stderr);
    const { subnet, subnet6, gateway, ipRange, ipv6 } = cli.api.networks[0]?.spec ?? assert.fail();
    assert.deepEqual(
      [subnet, subnet6, gateway, ipRange, ipv6],
      ['10.9.0.0/24', 'fd00:9::/64', '10.9.0.1', '10.9.0.128/25', true],
    );
    const two = ['--subnet', '10.1.0.0/24', '--subnet', '10.2.0.0/24'];
    assert.equal((await cli.run('network', 'create', ...two, 'x')).exitCode, 125);
  });

  it('prune unused networks after confirmation', async () => {
    const cli = await withNetworks();
    const names = (): string[] => cli.api.networks.map(({ spec }) => spec.name);
    cli.stdin = 'n\n';
    const asked = await cli.run('network', 'prune');
    assert.match(asked.stderr, /remove 2 networks that no service uses: front|back, old/);
    assert.deepEqual(names(), ['front', 'back', 'old']);
    assert.equal((await cli.run('network', 'prune', '-f', '--filter', 'label=name=old')).exitCode, 0);
    assert.deepEqual(names(), ['front', 'back']);
    await cli.run('network', 'prune', '-f', '--filter', 'until=24h');
    await cli.run('network', 'prune', '-f', '--filter', 'label!=name=back');
    assert.deepEqual(names(), ['front', 'back']);
    cli.stdin = 'y\n';
    assert.equal((await cli.run('network', 'prune')).stdout, 'Deleted Networks:\nback\n\n');
  });

  it('list the services and tasks on a network', async () => {
    const cli = await withNetworks();
    const { stdout } = await cli.run('network', 'inspect', '-v', 'front');
    const [{ services }] = JSON.parse(stdout) as [
      { services: Record<string, { tasks: { name: string }[] }> },
    ];
    assert.deepEqual(
      services['web']?.tasks.map(({ name }) => name),
      ['web.1'],
    );
    assert.match(
      (await cli.run('network', 'inspect', 'fron')).stderr,
      /there is no network "fron"\. Did you/,
    );
  });

  it('ignore a missing network with --force, and connect containers', async () => {
    const cli = new TestCli();
    assert.equal((await cli.run('network', 'rm', 'ghost')).exitCode, 1);
    assert.deepEqual(await cli.run('network', 'rm', '-f', 'ghost'), { exitCode: 0, stdout: '', stderr: '' });
    await cli.run('network', 'create', '--attachable', 'front');
    cli.askEngine = (path) =>
      path === '/containers/box/json'
        ? { status: 200, body: { Id: 'c0ffee' } }
        : { status: 404, body: { message: 'No such container' } };
    assert.equal((await cli.run('network', 'connect', '--ip', '10.0.1.9', 'front', 'box')).exitCode, 0);
    assert.deepEqual([...cli.api.attached], ['front c0ffee']);
    const mistyped = await cli.run('network', 'connect', 'front', 'bxo');
    assert.equal(mistyped.exitCode, 1);
    assert.match(mistyped.stderr, /No such container: bxo on this node/);
    assert.deepEqual([...cli.api.attached], ['front c0ffee']);
    assert.equal((await cli.run('network', 'disconnect', 'front', 'box')).exitCode, 0);
    assert.deepEqual([...cli.api.attached], []);
  });
});

describe('stack config', () => {
  const FILE = 'services:\n  web:\n    image: nginx:$TAG\n    command: echo $$HOME\n';

  it('prints an equivalent merged file, with or without interpolation', async () => {
    const cli = new TestCli();
    cli.env['TAG'] = '1';
    cli.stdin = FILE;
    const filled = await cli.run('stack', 'config', '-c', '-');
    assert.equal(filled.exitCode, 0, filled.stderr);
    assert.equal(filled.stdout, FILE.replace('$TAG', '1'));
    cli.stdin = filled.stdout;
    assert.equal((await cli.run('stack', 'config', '-c', '-')).stdout, filled.stdout);
    cli.stdin = FILE;
    assert.equal((await cli.run('stack', 'config', '--skip-interpolation', '-c', '-')).stdout, FILE);
  });

  it('rejects a stack that could not be deployed', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: {web: {imge: x}}';
    assert.equal((await cli.run('stack', 'config', '-c', '-')).exitCode, 1);
    assert.equal((await cli.run('stack', 'config')).exitCode, 1);
  });
});

describe('flags for the engine', () => {
  it('reach the spec', async () => {
    const cli = new TestCli();
    cli.stdin = '{}';
    await cli.run('config', 'create', 'windows', '-');
    const flags = [
      ...[
        '--isolation',
        'hyperv',
        '--oom-score-adj',
        '-500',
        '--memory-swap',
        '-1',
        '--memory-swappiness',
        '10',
      ],
      ...['--health-cmd', 'true', '--health-start-interval', '1s', '--credential-spec', 'config://windows'],
    ];
    const made = await cli.run('service', 'create', '--name', 'web', ...flags, 'nginx');
    assert.equal(made.exitCode, 0, made.stderr);
    const { container, resources } = cli.api.service('web').spec.task;
    assert.deepEqual([container.isolation, container.oomScoreAdj], ['hyperv', -500]);
    assert.deepEqual(resources.limits, { swapBytes: -1, swappiness: 10 });
    assert.equal(container.healthCheck?.startIntervalMs, 1_000);
    assert.deepEqual(container.privileges, { credentialSpec: { config: cli.api.configs[0]?.id } });
    assert.equal((await cli.run('service', 'update', '--credential-spec', 'x', 'web')).exitCode, 125);
  });

  it('mark secrets and configs as templates', async () => {
    const cli = new TestCli();
    cli.stdin = '{{.Service.Name}}';
    await cli.run('secret', 'create', '--template-driver', 'golang', 's');
    assert.equal(cli.api.secrets[0]?.spec.templating, 'golang');
    assert.equal((await cli.run('secret', 'create', '--template-driver', 'jinja', 't')).exitCode, 125);
    assert.equal((await cli.run('secret', 'create', '-d', 'vault', 't')).exitCode, 125);
  });
});
