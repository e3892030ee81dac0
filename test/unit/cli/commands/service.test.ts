import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { TestCli } from '../../../support/cli.ts';

/** A command line with a service `web` of three tasks behind it. */
async function withWeb(): Promise<TestCli> {
  const cli = new TestCli();
  const { exitCode } = await cli.run(
    'service',
    'create',
    '-d',
    '--name',
    'web',
    '--replicas',
    '3',
    '-p',
    '8080:80',
    'nginx:1',
  );
  assert.equal(exitCode, 0);
  return cli;
}

function specOf(cli: TestCli, name = 'web'): ServiceSpec {
  return cli.api.service(name).spec;
}

describe('service create', () => {
  it('prints the id, waits and reports how it went', async () => {
    const cli = new TestCli();
    const { exitCode, stdout } = await cli.run(
      'service',
      'create',
      '--name',
      'web',
      '--replicas',
      '2',
      'nginx',
      'sleep',
      '--flag',
    );
    const service = cli.api.service('web');
    assert.equal(exitCode, 0);
    assert.match(stdout, new RegExp(`^${service.id}\noverall progress: 2 out of 2 tasks\n`));
    assert.match(stdout, /verify: service web converged\n$/);
    assert.deepEqual(service.spec.task.container.args, ['sleep', '--flag']);
  });

  it('prints only the id when detached', async () => {
    const cli = new TestCli();
    cli.api.settle = () => {};
    const { stdout } = await cli.run('service', 'create', '--detach', '--name', 'web', 'nginx');
    assert.equal(stdout, `${cli.api.service('web').id}\n`);
  });

  it('gives a service bounds and targets to find its number of tasks by, and update changes them', async () => {
    const cli = new TestCli();
    const create = (...flags: readonly string[]) =>
      cli.run('service', 'create', '-d', '--name', 'web', ...flags, 'x');
    assert.match((await create('--autoscale', 'min=2')).stderr, /--autoscale needs max=N/);
    assert.match((await create('--autoscale', 'max=0')).stderr, /"max=0" needs a whole number of 1 or more/);
    assert.match(
      (await create('--autoscale', 'top=3')).stderr,
      /invalid option "top=3": must be one of off, min=N, max=N, cpu=70%/,
    );
    for (const bad of ['on,max=2', 'max=off', 'max=2,min=off', 'max=2,idle-after=off'])
      assert.equal((await create('--autoscale', bad)).exitCode, 125, bad);
    assert.equal((await create('--autoscale', 'min=2,max=9,cpu=70%')).exitCode, 0);
    const config = { min: 2, max: 9, cpu: { percent: 70 }, shrinkAfterMs: 300_000 };
    assert.deepEqual(
      [specOf(cli).autoscale, specOf(cli).mode],
      [config, { kind: 'replicated', replicas: 2 }],
    );
    const updated = async (...flags: readonly string[]) => {
      await cli.run('service', 'update', '-d', ...flags, 'web');
      const { autoscale, mode } = specOf(cli);
      return [autoscale, mode.kind === 'replicated' && mode.replicas];
    };
    const more = {
      ...config,
      min: 4,
      memory: { amount: 2 ** 20 },
      growMax: 3,
      shrinkMax: 1,
      shrinkAfterMs: 60_000,
    };
    const flags = 'min=4,memory=1M,grow-max=3,shrink-max=1,shrink-after=1m';
    assert.deepEqual(await updated('--autoscale', flags), [more, 4]);
    assert.deepEqual(await updated('--replicas', '6'), [more, 6]);
    assert.deepEqual(await updated('--env-add', 'A=1'), [more, 6]);
    const { growMax: _grow, shrinkMax: _shrink, cpu: _cpu, ...left } = more;
    const off = 'max=5,cpu=off,grow-max=off,shrink-max=off';
    assert.deepEqual(await updated('--autoscale', off), [{ ...left, max: 5 }, 5]);
    assert.deepEqual(await updated('--autoscale', 'off', '--replicas', '0'), [undefined, 0]);
    const traffic = 'min=0,max=3,rps=9,concurrency=0.5,rps=off,idle-after=1m';
    const idle = { min: 0, max: 3, concurrency: 0.5, idleAfterMs: 60_000, shrinkAfterMs: 300_000 };
    assert.deepEqual(await updated('--route-add', 'http://a.test=80', '--autoscale', traffic), [idle, 0]);
    assert.deepEqual(await updated('--autoscale', 'off'), [undefined, 1]);
  });

  it('gives a job a schedule, and update changes it, suspends it and takes it away', async () => {
    const cli = new TestCli();
    const job = ['--mode', 'replicated-job', '--name', 'web'];
    const made = await cli.run('service', 'create', '-d', ...job, '--schedule', '@daily', 'x');
    assert.equal(made.exitCode, 0);
    const schedule = { cron: '@daily', timeZone: 'UTC', whenRunning: 'forbid', suspended: false };
    assert.deepEqual(specOf(cli).schedule, schedule);
    const updated = async (...flags: readonly string[]) => {
      const { exitCode } = await cli.run('service', 'update', '-d', ...flags, 'web');
      return exitCode === 0 ? specOf(cli).schedule : exitCode;
    };
    const more = { timeZone: 'Asia/Tokyo', whenRunning: 'replace', startDeadlineMs: 60_000 };
    assert.deepEqual(
      await updated('--time-zone', 'Asia/Tokyo', '--when-running', 'replace', '--start-deadline', '1m'),
      { ...schedule, ...more },
    );
    const suspended = { ...schedule, ...more, suspended: true };
    assert.deepEqual(await updated('--suspend'), suspended);
    assert.deepEqual(await updated('--schedule', '0 3 * * *'), { ...suspended, cron: '0 3 * * *' });
    const { startDeadlineMs: _none, ...left } = { ...suspended, cron: '0 3 * * *' };
    assert.deepEqual(await updated('--resume', '--start-deadline', 'none'), { ...left, suspended: false });
    assert.equal(await updated('--resume', '--suspend'), 125);
    assert.equal(await updated('--schedule', 'off'), undefined);
    assert.equal(await updated('--suspend'), 125);
  });

  it('asks for rebalancing, and update changes it and turns it off', async () => {
    const cli = await withWeb();
    const rebalance = async (value: string) => {
      const { exitCode } = await cli.run('service', 'update', '-d', '--rebalance', value, 'web');
      return exitCode === 0 ? specOf(cli).rebalance : exitCode;
    };
    assert.deepEqual(await rebalance('on'), { maxMoves: 1, margin: 2, cooldownMs: 60_000 });
    assert.deepEqual(await rebalance('max-moves=3,cooldown=2m'), {
      maxMoves: 3,
      margin: 2,
      cooldownMs: 120_000,
    });
    assert.equal(await rebalance('margin=1'), 125);
    assert.equal(await rebalance('sometimes'), 125);
    assert.equal(await rebalance('off'), undefined);
  });

  it('reports where tasks would rather be, and update takes it back', async () => {
    const cli = await withWeb();
    const update = async (...flags: string[]) => {
      const { exitCode } = await cli.run('service', 'update', '-d', ...flags, 'web');
      const { strategy, preferredConstraints, affinities } = specOf(cli).task.placement;
      return exitCode === 0 ? { strategy, preferredConstraints, affinities } : exitCode;
    };
    const wishes = ['--placement-strategy', 'binpack', '--prefer-add', 'node.labels.ssd exists'];
    const terms = ['--affinity-add', 'service=db', '--anti-affinity-add', 'label=a=b,required=false'];
    assert.deepEqual(await update(...wishes, ...terms, '--when-cut-off', 'stop'), {
      strategy: 'binpack',
      preferredConstraints: ['node.labels.ssd exists'],
      affinities: [
        { kind: 'affinity', service: 'db', required: true },
        { kind: 'anti-affinity', label: 'a=b', required: false },
      ],
    });
    assert.equal(specOf(cli).task.whenCutOff, 'stop');
    const taken = ['--prefer-rm', 'node.labels.ssd exists', '--anti-affinity-rm', 'label=a=b'];
    assert.deepEqual(await update(...taken), {
      strategy: 'binpack',
      preferredConstraints: undefined,
      affinities: [{ kind: 'affinity', service: 'db', required: true }],
    });
    assert.equal(await update('--affinity-add', 'db'), 125);
  });

  it('runs processes: all words are the command', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '--name', 'p', '--runtime', 'process', 'node', '-e', '1');
    const { runtime, container } = specOf(cli, 'p').task;
    assert.equal(runtime, 'process');
    assert.deepEqual([container.image, container.args], ['', ['node', '-e', '1']]);
  });

  it('takes the value of a short flag after an equals sign', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '-e=A=b', '-u', '-w=x', '--name', 'p', 'nginx', '-e=c');
    const { env, user, args } = specOf(cli, 'p').task.container;
    assert.deepEqual([env, user, args], [['A=b'], '-w=x', ['-e=c']]);
  });

  it('passes --detach=false of the command to run on', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '--tty=true', '-d=1', '--name', 'p', 'nginx', 'x', '--tty=false');
    assert.deepEqual(specOf(cli, 'p').task.container.args, ['x', '--tty=false']);
    assert.equal(specOf(cli, 'p').task.container.tty, true);
    await cli.run('service', 'create', '-t=false', '--read-only=0', '--name', 'q', 'nginx');
    const { tty, readOnly } = specOf(cli, 'q').task.container;
    assert.deepEqual([tty, readOnly], [false, false]);
  });

  it('refuses bad flags with 125, by name, and points to the help', async () => {
    const cli = new TestCli();
    for (const [args, message] of [
      [['--nonsense', 'x'], /unknown option '--nonsense'/],
      [['--isolation', 'none', 'x'], /--isolation takes one of default, process, hyperv/],
      [['--replicas', '-1', 'x'], /--replicas takes a whole number/],
      [['--mount', 'target=', 'x'], /--mount: .* needs target=PATH/],
      [['--limit-memory', 'lots', 'x'], /--limit-memory: "lots" is not a size/],
      [['--update-order', 'sideways', 'x'], /--update-order takes one of stop-first, start-first/],
      [['-p', 'localhost:80:80', 'x'], /--publish: .* invalid IP address "localhost"/],
      [['--tty=maybe', 'x'], /invalid value "maybe" for --tty: must be true or false/],
      [['--replicas'], /argument missing/],
    ] as const) {
      const { exitCode, stderr } = await cli.run('service', 'create', ...args);
      assert.equal(exitCode, 125, stderr);
      assert.match(stderr, message);
    }
    assert.deepEqual(cli.api.services, []);
  });

  it('exits with 1 when an argument is missing', async () => {
    const { exitCode, stderr } = await new TestCli().run('service', 'create');
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: an image is missing\nSee 'swarmd service create --help'\.\n$/);
  });

  it('names the nearest network when there is none of the name', async () => {
    const cli = new TestCli();
    await cli.run('network', 'create', 'front');
    const { exitCode, stderr } = await cli.run('service', 'create', '--network', 'fromt', 'x');
    assert.equal(exitCode, 1);
    assert.match(stderr, /network fromt not found\. Did you mean "front"\?/);
  });
});

describe('service ls, ps and inspect', () => {
  it('show docker’s columns', async () => {
    const cli = await withWeb();
    const id = cli.api.service('web').id.slice(0, 12);
    assert.equal(
      (await cli.run('service', 'ls')).stdout,
      `ID             NAME   MODE         REPLICAS   IMAGE     PORTS\n${id}   web    replicated   3/3        nginx:1   *:8080->80/tcp\n`,
    );
    const ps = await cli.run('service', 'ps', 'web');
    assert.match(ps.stdout, /^ID +NAME +IMAGE +NODE +DESIRED STATE +CURRENT STATE +ERROR +PORTS\n/);
    assert.equal(ps.stdout.trimEnd().split('\n').length, 4);
  });

  it('print what --format and -q ask for', async () => {
    const cli = await withWeb();
    assert.equal(
      (await cli.run('service', 'ls', '-q')).stdout,
      `${cli.api.service('web').id.slice(0, 12)}\n`,
    );
    assert.equal(
      (await cli.run('service', 'ls', '--format', '{{.Name}}: {{.Replicas}}')).stdout,
      'web: 3/3\n',
    );
    assert.equal(
      (await cli.run('service', 'ls', '--format', 'table {{.Name}}\t{{.Mode}}')).stdout,
      'NAME   MODE\nweb    replicated\n',
    );
    const json = JSON.parse((await cli.run('service', 'ls', '--format', 'json')).stdout) as Record<
      string,
      string
    >;
    assert.deepEqual(Object.keys(json), [
      ...['ID', 'Name', 'Mode', 'Replicas', 'Image', 'Ports'],
      ...['Autoscale', 'LastRun', 'NextRun'],
    ]);
    const { exitCode, stderr } = await cli.run('service', 'ls', '--format', '{{.Nme}}');
    assert.equal(exitCode, 1);
    assert.match(stderr, /there is no field "Nme"; known: ID, Name/);
  });

  it('filter, and refuse filters that are not there', async () => {
    const cli = await withWeb();
    await cli.run('service', 'create', '-d', '--name', 'api', '--label', 'tier=back', 'x');
    const names = async (...args: readonly string[]): Promise<string> =>
      (await cli.run('service', 'ls', '--format', '{{.Name}}', ...args)).stdout;
    assert.equal(await names('-f', 'label=tier=back'), 'api\n');
    assert.equal(await names('--filter', 'name=w'), 'web\n');
    assert.equal(await names('--filter', 'mode=global'), '');
    const bad = await cli.run('service', 'ls', '--filter', 'colour=red');
    assert.equal(bad.exitCode, 125);
    assert.match(bad.stderr, /invalid filter "colour": must be one of id, label, mode, name/);
  });

  it('indent the history of a slot', async () => {
    const cli = await withWeb();
    const web = cli.api.service('web');
    cli.api.addTask(web, {
      slot: 2,
      desiredState: 'shutdown',
      status: { state: 'failed', at: cli.api.nowMs, message: '', error: 'task: non-zero exit (1)' },
      meta: { version: 1, createdAt: 1, updatedAt: 1 },
    });
    const names = (await cli.run('service', 'ps', '--format', '{{.Name}}|{{.Error}}', 'web')).stdout;
    assert.equal(names, 'web.1|\nweb.2|\n \\_ web.2|"task: non-zero exit (1)"\nweb.3|\n');
  });

  it('inspect as JSON, by template with docker’s names, and for people', async () => {
    const cli = await withWeb();
    const objects = JSON.parse((await cli.run('service', 'inspect', 'web')).stdout) as {
      spec: ServiceSpec;
    }[];
    assert.equal(objects[0]?.spec.name, 'web');
    const template = '{{.Spec.Name}} {{.Spec.TaskTemplate.ContainerSpec.Image}}';
    assert.equal((await cli.run('service', 'inspect', '-f', template, 'web')).stdout, 'web nginx:1\n');
    assert.match(
      (await cli.run('service', 'inspect', '--pretty', 'web')).stdout,
      /^Mode: +replicated, 3 replicas$/m,
    );
    const updateStatus = { state: 'updating', startedAt: 0, message: 'update in progress' } as const;
    cli.api.put({ ...cli.api.service('web'), updateStatus });
    assert.match(
      (await cli.run('service', 'inspect', '--pretty', 'web')).stdout,
      /^Last update: +update in progress$/m,
    );
  });

  it('reject impossible filters', async () => {
    const cli = await withWeb();
    assert.match(
      (await cli.run('service', 'ls', '-f', 'mode=globl')).stderr,
      /takes one of replicated, global/,
    );
    assert.match((await cli.run('service', 'ps', '-f', 'desired-state=Running', 'web')).stdout, /web\.1/);
  });

  it('name the nearest service, do the rest, and exit with 1', async () => {
    const cli = await withWeb();
    const { exitCode, stdout, stderr } = await cli.run(
      'service',
      'inspect',
      '--format',
      '{{.Spec.Name}}',
      'wob',
      'web',
    );
    assert.deepEqual([exitCode, stdout], [1, 'web\n']);
    assert.match(stderr, /there is no service "wob"\. Did you mean "web"\?/);
  });
});

describe('service update, rollback, scale and rm', () => {
  it('change what the flags say and nothing else', async () => {
    const cli = await withWeb();
    const before = specOf(cli);
    const { exitCode } = await cli.run(
      'service',
      'update',
      '--env-add',
      'A=1',
      '--publish-rm',
      '80',
      '--limit-memory',
      '64m',
      'web',
    );
    assert.equal(exitCode, 0);
    const { task } = before;
    assert.deepEqual(specOf(cli), {
      ...before,
      endpoint: { ...before.endpoint, ports: [] },
      task: {
        ...task,
        container: { ...task.container, env: ['A=1'] },
        resources: { limits: { memoryBytes: 64 * 1024 * 1024 } },
      },
    });
  });

  it('send the version that was read', async () => {
    const cli = await withWeb();
    const { version } = cli.api.service('web').meta;
    await cli.run('service', 'update', '-d', '--force', 'web');
    const sent = cli.api.calls.filter(({ method }) => method === 'service.update')[0]?.params as {
      version: number;
    };
    assert.equal(sent.version, version);
    cli.api.failures.set('service.update', new SwarmdError('CONFLICT', 'update out of sequence'));
    const { exitCode, stderr } = await cli.run('service', 'update', '-d', '--force', 'web');
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: update out of sequence\n/);
  });

  it('roll back, also by --rollback', async () => {
    const cli = await withWeb();
    await cli.run('service', 'update', '-d', '--image', 'nginx:2', 'web');
    assert.equal((await cli.run('service', 'rollback', 'web')).exitCode, 0);
    assert.equal(specOf(cli).task.container.image, 'nginx:1');
    assert.equal((await cli.run('service', 'update', '--rollback', '--detach', 'web')).exitCode, 0);
    assert.equal(specOf(cli).task.container.image, 'nginx:2');
  });

  it('scale several, a line each', async () => {
    const cli = await withWeb();
    await cli.run('service', 'create', '-d', '--name', 'api', 'x');
    const { exitCode, stdout } = await cli.run('service', 'scale', '-d', 'web=5', 'api=0');
    assert.deepEqual([exitCode, stdout], [0, 'web scaled to 5\napi scaled to 0\n']);
    assert.deepEqual(specOf(cli).mode, { kind: 'replicated', replicas: 5 });
    const quiet = await cli.run('service', 'scale', '-q', 'web=2');
    assert.deepEqual([quiet.exitCode, quiet.stdout], [0, 'web scaled to 2\n']);
    const bad = await cli.run('service', 'scale', 'web=many');
    assert.equal(bad.exitCode, 1);
    assert.match(bad.stderr, /invalid argument "web=many": must be SERVICE=REPLICAS/);
  });

  it('refuse to scale a global service', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '--mode', 'global', '--name', 'agent', 'x');
    const { exitCode, stderr } = await cli.run('service', 'scale', 'agent=2');
    assert.equal(exitCode, 1);
    assert.match(stderr, /one task on each node and cannot be scaled/);
  });

  it('remove what is there and report what is not', async () => {
    const cli = await withWeb();
    const { exitCode, stdout, stderr } = await cli.run('service', 'rm', 'web', 'ghost');
    assert.deepEqual([exitCode, stdout], [1, 'web\n']);
    assert.match(stderr, /there is no service "ghost"/);
    assert.deepEqual(cli.api.services, []);
  });
});

describe('service logs', () => {
  const record = { stream: 'stdout', atMs: Date.UTC(2026, 0, 31, 12), line: 'hello' } as const;
  const lines = {
    kind: 'lines',
    taskId: 't'.repeat(25),
    serviceId: 's'.repeat(25),
    serviceName: 'web',
    slot: 1,
    nodeId: 'n'.repeat(25),
    hostname: 'alpha',
    position: '1',
    records: [record],
  } as const;

  it('prefix each line with its task, on its own stream', async () => {
    const cli = new TestCli();
    cli.api.logBatches = [{ ...lines, records: [record, { ...record, stream: 'stderr', line: 'oops' }] }];
    const { exitCode, stdout, stderr } = await cli.run('service', 'logs', 'web');
    assert.deepEqual(
      [exitCode, stdout, stderr],
      [0, 'web.1.tttttttttttt@alpha    | hello\n', 'web.1.tttttttttttt@alpha    | oops\n'],
    );
  });

  it('print raw lines, times and full ids when asked', async () => {
    const cli = new TestCli();
    cli.api.logBatches = [lines];
    assert.equal(
      (await cli.run('service', 'logs', '--raw', '-t', 'web')).stdout,
      '2026-01-31T12:00:00.000Z hello\n',
    );
    assert.match((await cli.run('service', 'logs', '--no-trunc', 'web')).stdout, /^web\.1\.t{25}@alpha/);
    assert.match((await cli.run('service', 'logs', '--no-task-ids', 'web')).stdout, /^web\.1@alpha/);
  });

  it('report a node that cannot be read and print the rest', async () => {
    const cli = new TestCli();
    const notice = { kind: 'notice', nodeId: 'y'.repeat(25), hostname: 'beta' } as const;
    cli.api.logBatches = [
      { ...notice, taskId: 'x'.repeat(25), message: 'its output is gone' },
      { ...notice, taskId: '', message: 'node beta cannot be read: it is not connected' },
      lines,
    ];
    const { exitCode, stdout, stderr } = await cli.run('service', 'logs', 'web');
    assert.equal(exitCode, 1);
    assert.match(stdout, /hello/);
    assert.deepEqual(stderr.split('\n'), [
      'warning: no output of task xxxxxxxxxxxx on node beta: its output is gone',
      'warning: node beta cannot be read: it is not connected',
      '',
    ]);
  });

  it('print exactly what a task wrote with --raw', async () => {
    const cli = new TestCli();
    const printed: Buffer[] = [];
    cli.onBytes = (bytes) => printed.push(bytes);
    const binary = { ...record, line: '\ufffd', bytes: Buffer.from([0xfe]).toString('base64') };
    const long = { ...record, line: 'a long ', partial: true } as const;
    cli.api.logBatches = [{ ...lines, records: [record, binary, long, { ...record, line: 'line' }, long] }];
    await cli.run('service', 'logs', '--raw', 'web');
    const expected = [Buffer.from('hello\n'), Buffer.from([0xfe]), Buffer.from('\na long line\na long ')];
    assert.deepEqual(Buffer.concat(printed), Buffer.concat(expected));
  });

  it('refuse a time that is none', async () => {
    assert.equal(
      (await new TestCli().run('service', 'logs', '--since', 'yesterdayish', 'web')).exitCode,
      125,
    );
    assert.equal((await new TestCli().run('service', 'logs', '--tail', 'some', 'web')).exitCode, 125);
  });
});

it("the nodes' own networks are there when a service first asks for them", async () => {
  const cli = new TestCli();
  for (const name of ['a', 'b']) {
    const { exitCode, stderr } = await cli.run(
      'service',
      'create',
      '--name',
      name,
      '--network',
      'host',
      'x:1',
    );
    assert.equal(exitCode, 0, stderr);
  }
  assert.deepEqual(
    cli.api.networks.filter(({ spec }) => spec.driver === 'host').map(({ spec }) => spec.name),
    ['host'],
  );
});

it('an autoscaled service shows its limits, usage, last change and what blocks the next', async () => {
  const cli = await withWeb();
  await cli.run(
    'service',
    'update',
    '-d',
    '--reserve-cpu',
    '2',
    '--autoscale',
    'max=9,cpu=70%,memory=64M',
    'web',
  );
  const plain = 'cpu target 70%, memory target 64MiB';
  assert.match((await cli.run('service', 'ls')).stdout, new RegExp(`AUTOSCALE\n.* 1 to 9, ${plain}\n`));
  const reason = 'cpu 99% (target 70%)';
  cli.api.put({
    ...cli.api.service('web'),
    autoscaleStatus: { at: cli.cliEnv().clock.nowMs() - 3_600_000 * 3, from: 2, to: 3, reason },
  });
  const metrics = { needed: 2, measured: 3, nanoCpus: 1e9, memoryBytes: 2 ** 25 };
  cli.api.autoscaling = { [cli.api.service('web').id]: { ...metrics, held: 'it waits' } };
  const facts = [
    ['Autoscale:', '1 to 9, cpu 50% (target 70%), memory 32MiB (target 64MiB)'],
    ['Last scaled:', `3 hours ago from 2 to 3: ${reason}`],
    ['Held back:', 'it waits; its tasks need 2'],
  ] as const;
  const [explained, pretty, ps] = [
    (await cli.run('service', 'explain', 'web')).stdout,
    (await cli.run('service', 'inspect', '--pretty', 'web')).stdout,
    (await cli.run('service', 'ps', 'web')).stderr,
  ];
  for (const [label, text] of facts) {
    assert.ok(explained.includes(`${label} ${text}\n`), explained);
    assert.ok(pretty.includes(`${label.padEnd(20)}${text}\n`), pretty);
    assert.ok(ps.includes(`web: ${label.toLowerCase()} ${text}\n`), ps);
  }
});

describe('a job with a schedule', () => {
  const HOUR_MS = 3_600_000;

  it('shows its last and next run, and why one was skipped', async () => {
    const cli = new TestCli();
    const flags = ['--mode', 'replicated-job', '--name', 'night', '--schedule', '0 3 * * *'];
    assert.equal(
      (await cli.run('service', 'create', ...flags, '--time-zone', 'Asia/Tokyo', 'x')).exitCode,
      0,
    );
    const nowMs = cli.cliEnv().clock.nowMs();
    const night = {
      ...cli.api.service('night'),
      scheduleStatus: {
        nextAt: nowMs + 2 * HOUR_MS,
        plannedAt: nowMs,
        lastRun: { dueAt: nowMs - 5 * HOUR_MS, startedAt: nowMs - 3 * HOUR_MS },
        leftOut: { dueAt: nowMs - HOUR_MS, reason: 'running' },
      },
    } as const;
    cli.api.put({ ...night, taskCounts: { running: 0, desired: 1, completed: 0 } });
    assert.match((await cli.run('service', 'ls')).stdout, / waiting for 3 hours +in 2 hours/);
    cli.api.put({ ...night, taskCounts: { running: 1, desired: 1, completed: 0 } });
    const list = (await cli.run('service', 'ls')).stdout;
    assert.match(list, /LAST RUN +NEXT RUN\n.* running for 3 hours +in 2 hours/);
    const { stderr } = await cli.run('service', 'ps', 'night');
    assert.equal(stderr, 'night: last run running for 3 hours, next run in 2 hours\n');
    const explained = (await cli.run('service', 'explain', 'night')).stdout;
    assert.match(explained, /Schedule: 0 3 \* \* \* in Asia\/Tokyo\n/);
    assert.match(explained, /due at .* Asia\/Tokyo; it began 2 hours late, because there was no leader\n/);
    assert.match(
      explained,
      /Skipped: the run due at .* Asia\/Tokyo, because the previous run was still in progress\n/,
    );
    assert.match(explained, /help: --when-running replace/);
    const pretty = (await cli.run('service', 'inspect', '--pretty', 'night')).stdout;
    assert.match(pretty, /Next run: +in 2 hours, at .* Asia\/Tokyo\n/);
  });

  it('is due, not to come, where no manager leads that knows schedules', async () => {
    const cli = new TestCli();
    await cli.run(
      'service',
      'create',
      '-d',
      '--mode',
      'replicated-job',
      '--name',
      'night',
      '--schedule',
      '@daily',
      'x',
    );
    const nowMs = cli.cliEnv().clock.nowMs();
    cli.api.put({
      ...cli.api.service('night'),
      scheduleStatus: { nextAt: nowMs - 2 * HOUR_MS, plannedAt: nowMs - 3 * HOUR_MS },
    });
    assert.match((await cli.run('service', 'ls')).stdout, /NEXT RUN\n.* due for 2 hours/);
  });

  it('is not waited for when its schedule is taken away', async () => {
    const cli = new TestCli();
    const flags = ['--mode', 'replicated-job', '--name', 'night', '--schedule', '@daily'];
    await cli.run('service', 'create', '-d', ...flags, 'x');
    cli.api.put({ ...cli.api.service('night'), scheduleStatus: { plannedAt: 0 } });
    const { exitCode, stdout } = await cli.run('service', 'update', '--schedule', 'off', 'night');
    assert.deepEqual([exitCode, stdout], [0, 'night\nservice night runs at its next update\n']);
  });

  it('is waited for when it is to run now', async () => {
    const cli = new TestCli();
    const flags = ['--mode', 'replicated-job', '--name', 'night', '--schedule', '@daily'];
    await cli.run('service', 'create', ...flags, 'x');
    assert.deepEqual(
      cli.api.calls.filter(({ method }) => method === 'service.run'),
      [],
    );
    const { exitCode, stderr } = await cli.run('service', 'run', '--timeout', '1s', 'night');
    assert.equal(exitCode, 1);
    assert.match(stderr, /did not settle in/);
    assert.equal((await cli.run('service', 'run', '-d', '--replace', 'night')).exitCode, 0);
    assert.deepEqual(cli.api.calls.findLast(({ method }) => method === 'service.run')?.params, {
      ref: cli.api.service('night').id,
      replace: true,
    });
  });
});
