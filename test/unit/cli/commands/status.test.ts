/** `swarmd status`, and the shortcuts `ps` and `logs`. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import type { Report } from '../../../../src/cli/commands/status/types.ts';
import type { ApiMethod } from '../../../../src/model/api.ts';
import { STACK_LABEL, type Task } from '../../../../src/model/objects.ts';
import { abandonAdvice, fallbackAdvice } from '../../../../src/model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import type { Problem, ServiceSummary } from '../../../../src/model/summary/api.ts';
import { nodeSummary } from '../../../../src/model/summary/node.ts';
import { DATA_AT_RISK, serviceSummary } from '../../../../src/model/summary/service.ts';
import { AWAITS_NODE_MESSAGE } from '../../../../src/model/status/texts.ts';
import { describeWait } from '../../../../src/manager/planning/volumes/binding.ts';
import { stopped } from '../../../../src/model/stack/stopped.ts';
import { TestCli } from '../../../support/cli.ts';
import { aNode, aService, aServiceSpec, aTask } from '../../../support/fixtures/builders.ts';
import { unknownMethodError } from '../../../../src/model/unsupported.ts';
import { unschedulableText } from '../../../support/released-sentences.ts';

type Responses = Partial<Record<ApiMethod, unknown>>;

const INFO = {
  role: 'manager',
  managers: [{ address: '10.0.0.1:2377' }],
  featureLevel: { supported: LEVEL_0_4 },
};
const CRASH: Problem = {
  severity: 'broken',
  what: 'keeps failing',
  why: 'task: non-zero exit (3)',
  help: '',
  taskId: 't',
};
/** The time at which a `TestCli` runs its command. */
const NOW_MS = new TestCli().api.nowMs + 60_000;
const ROUTE = { key: 'a.example', serviceId: 'web', nodeProblems: [], tasks: { ready: 1, desired: 1 } };
const UNPROTECTED = { unprotected: [{ nodeId: 'n', reason: 'NoDefault', remedy: 'add a target' }] };

function service(name: string, reason = 'Running', ...problems: Problem[]): ServiceSummary {
  const taskCounts = { running: 1, desired: 1, completed: 0 };
  const summary = serviceSummary({ ...aService(name), taskCounts }, [], [], 0);
  return {
    ...summary,
    name,
    reason,
    state: reason.toLowerCase(),
    problems,
    severity: problems[0]?.severity ?? 'fine',
  };
}

function volume(fields: object): Responses {
  return { 'volume.list': { total: 1, volumes: [{ name: 'data', nodeIds: ['n'], nodes: 1, ...fields }] } };
}

function cluster(responses: Responses = {}, services = [service('web')]): TestCli {
  const all: Responses = {
    info: INFO,
    whoami: { stacks: null },
    // The fallback derives the list as a leader does.
    'problem.list': unknownMethodError('problem.list'),
    'cluster.summary': { nodes: [nodeSummary(aNode('n'), [])], services },
    'volume.list': { volumes: [], total: 0 },
    ...responses,
  };
  const cli = new TestCli();
  cli.api.call = (method) => {
    const response = all[method] ?? [];
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response as never);
  };
  return cli;
}

async function expectStatus(cli: TestCli, exitCode: number, text: RegExp): Promise<void> {
  const result = await cli.run('status');
  assert.match(result.stdout + result.stderr, text);
  assert.equal(result.exitCode, exitCode);
}

it('a healthy cluster takes two lines, and updates and unprotected data are no alarm', async () => {
  await expectStatus(
    cluster(),
    0,
    /^Nothing is wrong\.\n1 of 1 node ready, 1 service, 1 of 1 task running\n$/,
  );
  await expectStatus(
    cluster(volume(UNPROTECTED), [service('web', 'Updating')]),
    0,
    /In progress: service web is updating.*Unprotected: volume data .*add a target/s,
  );
});

it('a service that has not started yet is not called all right', async () => {
  for (const stacks of [null, ['shop']])
    await expectStatus(
      cluster({ whoami: { stacks } }, [service('web', 'Starting')]),
      0,
      /^1 service is not up yet/,
    );
});

it('an update or a rollback during which no task runs is not called all right', async () => {
  for (const state of ['updating', 'rollback_started'] as const) {
    const updateStatus = { state, message: '', startedAt: 0 };
    const having = (running: number, desired: number): TestCli => {
      const taskCounts = { running, desired, completed: 0 };
      return cluster({}, [serviceSummary({ ...aService('web'), updateStatus, taskCounts }, [], [], 0)]);
    };
    await expectStatus(having(0, 1), 0, /^1 service is not up yet.*service web is (updating|rolling back)/s);
    await expectStatus(having(1, 2), 0, /^Nothing is wrong, with 1 update in progress/);
    await expectStatus(having(0, 0), 0, /^Nothing is wrong/);
  }
});

it('an earlier rollback does not hide missing tasks', async () => {
  const updateStatus = { state: 'rollback_completed', message: '', startedAt: 0, completedAt: 0 } as const;
  const having = (running: number): TestCli => {
    const taskCounts = { running, desired: 3, completed: 0 };
    return cluster({}, [serviceSummary({ ...aService('web'), updateStatus, taskCounts }, [], [], 0)]);
  };
  await expectStatus(having(1), 0, /^1 service is not up yet/);
  await expectStatus(having(3), 0, /^Nothing is wrong.*was rolled back/s);
});

it('two managers are told to promote a node only if there is a worker', async () => {
  const worker = { ...nodeSummary(aNode('n'), []), manager: undefined };
  const manager = { ...worker, manager: { reachable: true } };
  const of = (...nodes: object[]): TestCli => cluster({ 'cluster.summary': { nodes, services: [] } });
  await expectStatus(of(manager, manager), 0, /swarmd node add --manager.*swarmd node demote n/);
  await expectStatus(of(manager, manager, worker), 0, /swarmd node promote/);
});

it('the next command for a waiting canary only looks', async () => {
  await expectStatus(cluster({}, [service('web', 'AwaitingPromotion')]), 0, /Next: +swarmd service ps web/);
});

it('failed requests are an alarm, and refused requests are not', async () => {
  const error = {
    ...ROUTE,
    summary: 'timed out',
    count: 3,
    lastAt: NOW_MS,
    nodes: ['n'],
  };
  const having = (isFault: boolean): TestCli =>
    cluster({ 'route.list': [ROUTE], 'route.errors': { errors: [{ ...error, isFault }], missing: [] } });
  await expectStatus(having(true), 1, /^1 route needs attention.*requests failed.*timed out/s);
  await expectStatus(having(false), 0, /^Nothing is wrong/);
});

it('a route that has recovered or was stopped is no alarm, and one that serves is not broken', async () => {
  const having = (cause: string, ageMs: number, route = {}, state = 'Running'): TestCli => {
    const error = { ...ROUTE, cause, isFault: true, lastAt: NOW_MS - ageMs, nodes: [] };
    return cluster({ 'route.list': [{ ...ROUTE, ...route }], 'route.errors': { errors: [error] } }, [
      service('web', state),
    ]);
  };
  await expectStatus(having('no-task', 0), 0, /Note: route/);
  await expectStatus(having('no-task', 0, { tasks: { ready: 0, desired: 0 } }), 0, /Note: route/);
  await expectStatus(having('timeout', 90_000), 0, /Note: route/);
  await expectStatus(having('timeout', 0, {}, 'Paused'), 0, /^Nothing is wrong/);
  await expectStatus(having('speaks-tls', 90_000), 1, /Degraded: route/);
  await expectStatus(having('no-task', 0, { taskProblem: 'deaf' }), 1, /Degraded: .*not reachable/);
});

it('a service that does not serve is an alarm, unless a user asked for that', async () => {
  const plain = aServiceSpec('shop_web', { labels: { [STACK_LABEL]: 'shop' } });
  const server = { ...plain, task: { ...plain.task, container: { ...plain.task.container, probes: {} } } };
  const unstated: ServiceSpec = {
    ...plain,
    labels: { ...plain.labels, 'swarmd.default-restart': 'true' },
    task: { ...plain.task, restart: { ...plain.task.restart, condition: 'on-failure' } },
  };
  const everywhere = { ...plain, mode: { kind: 'global' } } as const;
  const having = (
    spec: ServiceSpec,
    desired: number,
    state?: Task['status']['state'],
    status = {},
  ): TestCli => {
    const running = state === 'running' ? 1 : 0;
    const end = running === 0 ? ({ finished: true, desiredState: 'shutdown' } as const) : {};
    const tasks =
      state === undefined
        ? []
        : [
            aTask('t', 'web', state, {
              ...end,
              status: { state, at: 0, message: 'started', error: '', ...status },
            }),
          ];
    const view = { ...aService('web', { spec }), taskCounts: { running, desired, completed: 0 } };
    return cluster({}, [serviceSummary(view, tasks, [], 9e6)]);
  };
  const unasked = { container: { containerId: 'c', paused: true, isPauseUnasked: true } };
  const cases: [TestCli, number, RegExp][] = [
    [having(server, 1, 'complete'), 1, /0 of 1 task.*Broken: .*exited with code 0/s],
    [having(plain, 1, 'shutdown'), 1, /Broken: .*drain.*update --force shop_web/s],
    [having(plain, 1, 'complete'), 0, /1 service \(1 completed\), 0 of 0 tasks running\n$/],
    [having(unstated, 1, 'complete', { startedAt: 0, at: 599_000 }), 0, /0 of 0 tasks running/],
    [having(unstated, 1, 'complete', { startedAt: 0, at: 600_000 }), 1, /Broken: .*exited with code 0/s],
    [having(plain, 1, 'complete', { startedAt: 0, at: 600_000 }), 0, /0 of 0 tasks running/],
    [having(everywhere, 0, 'complete'), 0, /running\n$/],
    [
      having(everywhere, 0, 'failed', { error: 'task: non-zero exit (3)' }),
      1,
      /Broken: .*code 3.*swarmd logs/s,
    ],
    [having(everywhere, 0), 1, /Broken: .*no eligible node/],
    [having(stopped(everywhere), 0), 0, /Note: .*is stopped/],
    [having(stopped(server), 0, 'complete'), 0, /Note: .*compose -p shop start/s],
    [
      having(server, 1, 'running', { container: { containerId: 'c', paused: true } }),
      0,
      /Note: .*-p shop unpause web/s,
    ],
    [
      having(server, 1, 'running', unasked),
      1,
      /Broken: .*on the engine.*swarmd compose -p shop unpause web/s,
    ],
    [having({ ...server, labels: {} }, 1, 'running', unasked), 1, /swarmd service update --force shop_web/],
    [having(server, 1, 'running', { healthy: false, error: 'disk is full' }), 1, /Why: +disk is full/],
  ];
  for (const [cli, exitCode, text] of cases) await expectStatus(cli, exitCode, text);
});

it('a pause that nobody asked of swarmd degrades a service that has another task', async () => {
  const container = { containerId: 'c', pid: 1, paused: true, isPauseUnasked: true } as const;
  const status = { state: 'running', at: 0, message: 'started', error: '', container } as const;
  const tasks = [aTask('a', 'web', 'running', { status }), aTask('b', 'web', 'running', { slot: 2 })];
  const view = { ...aService('web'), taskCounts: { running: 2, desired: 2, completed: 0 } };
  await expectStatus(cluster({}, [serviceSummary(view, tasks, [], 9e6)]), 1, /Degraded: .*1 paused task/);
});

it('a service without its volume is one finding, whose first command is the restore', async () => {
  const health = {
    type: 'Unavailable',
    reason: 'SlowStart',
    message: 'runs 0 of 1 task',
    cause: abandonAdvice(['data']),
  };
  const hint = `${fallbackAdvice('backup', 'swarmd volume restore data')}; ${abandonAdvice(['data'])}`;
  const loss = { type: 'VolumeLost', reason: 'NotFound', message: 'volume data was deleted from n', hint };
  const view = {
    ...aService('db'),
    taskCounts: { running: 0, desired: 1, completed: 0 },
    conditions: [health, loss],
  };
  const { stdout } = await cluster({}, [serviceSummary(view, [], [], 0)]).run('status');
  assert.equal(stdout.match(/^(?:Broken|Degraded)/gm).length, 1);
  assert.equal(/swarmd volume \w+/.exec(stdout)[0], 'swarmd volume restore');
});

it('advice on data is printed whole, without the counts of nodes', async () => {
  for (const advice of [abandonAdvice(['data']), fallbackAdvice('backup', 'swarmd volume restore data')]) {
    const why = `no suitable node (waiting for volume ${'x'.repeat(300)}; ${advice}; no data of volume x on 2 nodes)`;
    const { stdout } = await cluster({}, [service('db', 'Unschedulable', { ...CRASH, why })]).run('status');
    assert.ok(stdout.includes(`${advice}\n`), stdout);
  }
});

it('a crash loop has its cause, its last output and a command', async () => {
  const cli = cluster({ 'task.inspect': aTask('a', 'web', 'failed') }, [service('web', 'CrashLoop', CRASH)]);
  cli.api.logBatches = [{ kind: 'lines', records: [{ stream: 'stderr', line: 'no key' }] } as never];
  const { exitCode, stdout } = await cli.run('status', '--format', 'json');
  const { status, findings } = JSON.parse(stdout) as Report;
  assert.deepEqual([exitCode, status], [1, 'broken']);
  assert.deepEqual(findings, [
    {
      code: 'CrashLoop',
      level: 'broken',
      kind: 'service',
      names: ['web'],
      what: 'keeps failing',
      why: 'exited with code 3',
      output: 'no key',
      fix: '',
      next: 'swarmd logs --tail 20 web',
    },
  ]);
});

it('hundreds of problems fit a screen, stay text, and do not hide unprotected data', async () => {
  const services = Array.from({ length: 300 }, (_, at) =>
    service(`s${at}`, 'CrashLoop', { ...CRASH, why: `\x1b[2J${at}${' word\n'.repeat(90)}` }),
  );
  const cli = cluster(volume(UNPROTECTED), services);
  cli.isTty = true;
  const { stdout } = await cli.run('status');
  const lines = stdout.split('\n');
  assert.ok(
    lines.length <= 40 && lines.every(({ length }) => length <= 100) && !stdout.includes('\x1b'),
    stdout,
  );
  assert.match(stdout, /^300 services are down.*Unprotected: .*--all" for 29\d more findings/s);
  assert.equal((await cli.run('status', '--all')).stdout.match(/^Broken/gm)?.length, 300);
});

it('advice on placement does not replace the way to get data back', async () => {
  const risk: Problem = { severity: 'troubled', what: DATA_AT_RISK, why: 'lost', help: 'restore it' };
  const nodes = [{ hostname: 'n', refusals: [{ reason: 'full', help: 'make room' }] }];
  await expectStatus(
    cluster({ 'service.explain': { nodes } }, [service('db', 'Unschedulable', CRASH, risk)]),
    1,
    /make room.*restore it/s,
  );
});

it('a failed backup, commit or certificate is an alarm', async () => {
  const failure = { kind: 'backup', message: 'disk full' };
  const managed = {
    nodeId: 'n',
    conditions: [],
    operations: [],
    failures: [failure],
    policy: { backup: { schedule: '@daily' } },
  };
  const cases: [Responses, RegExp][] = [
    [volume({ managed: [managed] }), /^1 volume needs attention.*disk full.*swarmd volume backup data/s],
    [
      { 'backup-target.list': [{ id: 's3', clusterFailure: failure }] },
      /^The cluster's backup.*disk full.*save s3/s,
    ],
    [
      {
        'cluster.inspect': {
          dashboard: { url: 'https://d.example', tls: { source: 'acme', error: 'no DNS' } },
        },
      },
      /^The dashboard's certificate needs attention.*d\.example.*no DNS/s,
    ],
    [
      { 'stack.list': [{ id: 'shop', source: { problem: { commit: 'abc', message: 'no build' } } }] },
      /^1 stack is not up to date.*no build.*stack commits shop/s,
    ],
    [
      { 'route.list': [{ ...ROUTE, tls: { source: 'acme', error: 'no DNS' } }] },
      /^1 route needs attention.*not issued.*no DNS/s,
    ],
  ];
  for (const [responses, text] of cases) await expectStatus(cluster(responses), 1, text);
});

it('what it could not see is never called all right', async () => {
  const cases: [Responses, number, RegExp][] = [
    [
      { info: new SwarmdError('UNAVAILABLE', 'refused') },
      2,
      /^The status is unknown: the daemon cannot be reached/,
    ],
    [
      { info: { ...INFO, role: 'worker' }, 'cluster.summary': new SwarmdError('NOT_A_MANAGER', '') },
      2,
      /is a worker.*ssh:\/\/root@10\.0\.0\.1 status/s,
    ],
    [
      { 'cluster.summary': new SwarmdError('NO_LEADER', '') },
      1,
      /^The cluster has no leader.*power them off.*init --force-new-cluster.*Not checked: nodes/s,
    ],
    [
      { info: { ...INFO, fullManagers: ['m2'] }, 'cluster.summary': new SwarmdError('NO_LEADER', '') },
      1,
      /^(?!.*force-new-cluster).*free some space on m2/s,
    ],
    [
      {
        'cluster.summary': new SwarmdError('UNAVAILABLE', '', {
          details: { fullDisk: { hostname: 'm1', why: 'a volume', remedy: 'enlarge it' } },
        }),
      },
      1,
      /^The disk of m1 is full.*a volume.*enlarge it.*resumes by itself/s,
    ],
    [
      { 'volume.list': new SwarmdError('TIMEOUT', 'slow') },
      2,
      /^The status is unknown.*Not checked: volumes/s,
    ],
    [
      { 'backup-target.list': new SwarmdError('PERMISSION_DENIED', '') },
      0,
      /not everything was checked.*own backups/s,
    ],
    [{ whoami: { stacks: ['shop'] } }, 0, /not everything was checked.*limited to shop/s],
    [
      { ...volume({}), info: { ...INFO, featureLevel: { supported: 8 } } },
      0,
      /not everything was checked.*too old/s,
    ],
  ];
  for (const [responses, exitCode, text] of cases) await expectStatus(cluster(responses), exitCode, text);
});

it('a mistake in the command line has an exit code that no verdict has', async () => {
  for (const args of [
    ['shop'],
    ['--bogus'],
    ['--format'],
    ['--format', 'xml'],
    ['--format', 'json', 'shop'],
  ]) {
    const { exitCode, stdout } = await cluster().run('status', ...args);
    assert.deepEqual([exitCode, stdout], [125, ''], args.join(' '));
  }
});

it('the command for a drained or paused node has its name', async () => {
  const node = aNode('n');
  for (const availability of ['drain', 'pause'] as const) {
    const nodes = [nodeSummary({ ...node, spec: { ...node.spec, availability } }, [])];
    await expectStatus(cluster({ 'cluster.summary': { nodes, services: [] } }), 0, /active n"/);
  }
});

const LOSS = {
  type: 'VolumeLost',
  reason: 'NodeDown',
  message: 'volume data is on n, which is down',
  hint: 'restore it',
};

/** Three managers, of which `n` is down with a volume. */
function withDeadNode(...services: ServiceSummary[]): TestCli {
  const nodes = ['a', 'b', 'n'].map((id) => {
    const node = aNode(id);
    const status = { ...node.status, state: id === 'n' ? 'down' : 'ready', message: 'silent' } as const;
    return { ...nodeSummary({ ...node, status }, []), manager: { reachable: id !== 'n' } };
  });
  const error = { ...ROUTE, serviceId: 'db', cause: 'no-task', isFault: true, lastAt: NOW_MS, nodes: [] };
  const nodeProblems = [{ nodeId: 'n', hostname: 'n', message: 'the node is down' }];
  return cluster({
    'cluster.summary': { nodes, services },
    'route.list': [
      { ...ROUTE, serviceId: 'db', service: 'db', nodeProblems, tasks: { ready: 0, desired: 1 } },
    ],
    'route.errors': { errors: [error] },
    ...volume({ managed: [{ nodeId: 'n', conditions: [LOSS], operations: [], failures: [], backups: [] }] }),
  });
}

function waiting(why: string): Problem {
  return { severity: 'broken', what: 'runs 0 of 1 task', why, help: '' };
}

function volumeWait(nodeId: string, name: string): Problem {
  const holders = [{ node: aNode(nodeId) }];
  const binding = { names: [name], holders, nodes: new Set(holders), untilMs: 1 };
  return waiting(unschedulableText([describeWait(binding as never)]));
}

it('what follows from a dead node stands with it, and other problems do not', async () => {
  const risk: Problem = { severity: 'troubled', what: DATA_AT_RISK, why: LOSS.message, help: LOSS.hint };
  const cli = withDeadNode(
    service('db', 'NodeDown', waiting(AWAITS_NODE_MESSAGE), risk),
    service('files', 'Unschedulable', volumeWait('a', 'files')),
    service('web', 'CrashLoop', CRASH),
  );
  const { stdout, exitCode } = await cli.run('status');
  assert.equal(exitCode, 1);
  assert.deepEqual(stdout.split('\n\n')[1]?.split('\n'), [
    'Broken: node n is down',
    '  Why:    silent',
    '  Effect: service db is in an unknown state, and may still run',
    '  Effect: No manager may fail now: 2 of 3 are reachable, and 2 are needed',
    '  Effect: service db has data at risk',
    '  Effect: route a.example reports "not on every node"',
    '  Effect: route a.example reports "requests failed"',
    '  Fix:    start the machine, or run "sudo swarmd doctor" on it to see why it does not connect',
    '  Else:   volume data is on n, which is down; restore it',
    '  Next:   swarmd node ps n',
  ]);
  assert.deepEqual(stdout.match(/(?<=^\w+: \w+ )\S+/gm), ['n', 'files', 'web']);
  assert.equal((await cli.run('status', '--all')).stdout.match(/^\w+: /gm)?.length, 8);
  const { findings } = JSON.parse((await cli.run('status', '--format', 'json')).stdout) as Report;
  assert.equal(findings.filter(({ cause }) => cause === 'node-down').length, 5);
});

it('advice on backups does not hide that a service is about to start empty', async () => {
  const saved = ['a', 'b'].map((name) =>
    service(name, 'NodeDown', { severity: 'troubled', what: DATA_AT_RISK, why: LOSS.message, help: name }),
  );
  const cli = withDeadNode(...saved, service('files', 'Unschedulable', volumeWait('n', 'files')));
  await expectStatus(cli, 1, /Else: .*up to 5 minutes/);
});

it('a dead node with hundreds of volumes fits a screen, and shows how long tasks wait', async () => {
  const services = Array.from({ length: 300 }, (_, at) =>
    service(`s${at}`, 'Unschedulable', volumeWait('n', `v${at}`)),
  );
  const { stdout } = await withDeadNode(...services).run('status');
  assert.ok(stdout.split('\n').length <= 24, stdout);
  assert.match(stdout, /Effect: services s0, s1, s2 and 297 more.*up to 5 minutes.*and 299 more.*--all/s);
});

/** Two projects. `logs` returns the services and containers that were read, or else the error. */
function projects(): { cli: TestCli; logs: (...args: string[]) => Promise<string> } {
  const cli = new TestCli();
  for (const name of ['shop_web', 'shop_db', 'blog_web'])
    cli.api.addService({ ...aService(name).spec, name, labels: { [STACK_LABEL]: name.slice(0, 4) } });
  const read: string[] = [];
  cli.api.serviceLogs = async function* ({ ref } = { ref: '' }) {
    read.push(ref === 'container' ? ref : cli.api.service(ref).spec.name);
    yield* [];
  };
  return { cli, logs: async (...args) => (await cli.run('logs', ...args)).stderr + read.splice(0).join(' ') };
}

it("in a project, ps and logs take the project's names, and logs still takes any other", async () => {
  const { cli, logs } = projects();
  cli.env['COMPOSE_PROJECT_NAME'] = 'shop';
  assert.deepEqual(await cli.run('ps'), await cli.run('compose', 'ps'));
  assert.equal(await logs(), 'shop_db shop_web');
  assert.equal(await logs('web'), 'shop_web');
  assert.equal(await logs('blog_web'), 'blog_web');
  assert.equal(await logs('container'), 'container');
  assert.equal(await logs('--no-color', '--no-log-prefix', '--until', '1s', 'web'), 'shop_web');
  assert.match(await logs('--until', 'soon', 'container'), /--until.*soon/);
  assert.deepEqual(await cli.run('ps', 'shop_web'), await cli.run('ps', 'web'));
  assert.match(await logs('wbe'), /no such service: wbe \(project shop\)/);
  assert.match(await logs('-p', 'wiki'), /project wiki is not deployed/);
});

it('outside a project, ps lists every service, and logs does not guess between projects', async () => {
  const { cli, logs } = projects();
  assert.equal((await cli.run('ps', '--services')).stdout, 'blog_web\nshop_db\nshop_web\n');
  assert.equal((await cli.run('ps', '--format', '{{.Project}}', 'db')).stdout, 'shop\n');
  assert.equal(await logs('db'), 'shop_db');
  assert.equal(await logs('-p', 'blog'), 'blog_web');
  assert.match(await logs('web'), /such as blog_web or shop_web/);
  assert.match(await logs(), /name a project with -p/);
});
