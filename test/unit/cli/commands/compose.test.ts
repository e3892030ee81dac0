/** `swarmd compose`, against managers that store stacks. No task runs. */
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { restartedWith } from '../../../../src/cli/wait/stack.ts';
import type { ServiceView } from '../../../../src/model/api.ts';
import { NEW_CONTAINER } from '../../../../src/model/status/texts.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { projectVariables } from '../../../../src/projects/find.ts';
import { type RunFlags, variablesOf } from '../../../../src/cli/commands/project/run-flags.ts';
import type { CliEnv } from '../../../../src/cli/context.ts';
import type { ClusterNode, Task } from '../../../../src/model/objects.ts';
import { stopTimeoutMs, stopTimeoutOf } from '../../../../src/model/stack/stop-timeout.ts';
import { makeNode, makeService, makeTask } from '../../../support/fixtures/planner.ts';
import { publishedPortName } from '../../../../src/model/validation/names.ts';
import { wasCutShort } from '../../../../src/cli/commands/project/one-off.ts';
import { stateOf } from '../../../../src/cli/commands/project/ps.ts';
import { workspaceOf } from '../../../../src/cli/commands/stack/compose-files.ts';
import {
  AWAITS_DEPENDENCIES_MESSAGE,
  AWAITS_PORT_MESSAGE,
  AWAITS_PROVIDER_MESSAGE,
} from '../../../support/released-sentences.ts';

const FILE = `services:
  db: {image: postgres}
  web:
    image: nginx
    depends_on: [db]
    ports: ["8080:80"]
    environment: {A: file, B: file}
    configs: [site]
    deploy: {replicas: 2}
  cache: {image: redis}
  tool: {image: busybox, profiles: [tools]}
configs: {site: {content: "\${SITE:-one}"}}`;

async function project(t: TestContext, text = FILE) {
  const cli = await ManagedCli.start(t);
  cli.cwd = mkdtempSync(join(tmpdir(), 'swarmd-compose-'));
  t.after(() => rmSync(cli.cwd, { recursive: true }));
  writeFileSync(join(cli.cwd, 'app.yml'), text);
  const compose = async (line: string, exitCode = 0): Promise<string> => {
    const result = await cli.run('compose', '-f', 'app.yml', '-p', 'app', ...line.split(' '));
    assert.equal(result.exitCode, exitCode, result.stdout + result.stderr);
    return exitCode === 0 ? result.stdout : result.stderr;
  };
  const services = async (): Promise<string> => {
    const { stdout } = await cli.run('service', 'ls', '--format', '{{.Name}}={{.Replicas}}');
    return stdout
      .replaceAll(/app_|0\//g, '')
      .trim()
      .replaceAll('\n', ' ');
  };
  return { cli, compose, services };
}

test('up deploys the named services with their dependencies, and keeps the others', async (t) => {
  const { compose, services } = await project(t);
  await compose('up --no-wait --no-deps web');
  assert.equal(await services(), 'web=2');
  await compose('up --no-wait --scale web=3 web');
  assert.equal(await services(), 'db=1 web=3');
  await compose('up --no-wait --remove-orphans tool');
  assert.equal(await services(), 'db=1 tool=1 web=3');
});

test('bad input changes nothing', async (t) => {
  const { compose, services } = await project(t);
  assert.match(await compose('up cach', 1), /no such service: cach \(project app\).*cache/);
  assert.match(await compose('up --scale web=x', 125), /SERVICE=NUMBER/);
  assert.match(await compose('run -v data:/data web', 125), /--volume takes a path/);
  assert.match(await compose('run --labels a=b --volumes data:/data web', 125), /--volume takes a path/);
  assert.match(await compose('exec --index 0 web sh', 125), /a number from 1/);
  assert.match(await compose('stop -t soon', 125), /--timeout takes 0 to/);
  assert.match(await compose('up --no-start --atomic', 125), /cannot be combined/);
  assert.match(await compose('up -V --no-recreate', 125), /cannot be combined/);
  assert.match(await compose('down --dry-run', 125), /--dry-run is refused/);
  assert.match(await compose('down wbe', 1), /no such service/);
  assert.match(await compose('push', 1), /compose build/);
  assert.match(await compose('scale web', 125), /SERVICE=NUMBER/);
  assert.match(await compose('up -d --exit-code-from web', 1), /--detach cannot be combined/);
  assert.match(await compose('up --attach cache web', 1), /cannot attach to cache/);
  assert.match(await compose('wait web', 1), /no containers/);
  for (const verb of ['kill', 'pause', 'events', 'top', 'up --exit-code-from'])
    assert.match(await compose(`${verb} nope`, 1), /no such service: nope/);
  assert.equal(await compose('pause web'), '');
  assert.match(await compose('run --name tool web', 1), /has a service tool/);
  assert.match(await compose('run --env-from-file absent web', 1), /cannot read absent/);
  assert.match(await compose('start', 1), /not deployed/);
  assert.equal(await services(), '');
});

test("Compose's settings and variables come from the shell and from .env", async (t) => {
  const { cli, compose, services } = await project(t);
  await compose('up --no-wait');
  writeFileSync(join(cli.cwd, 'app.yml'), `services: {db: {image: "\${IMAGE:-plain}"}}`);
  writeFileSync(join(cli.cwd, '.env'), 'IMAGE=dotenv\nCOMPOSE_REMOVE_ORPHANS=True');
  writeFileSync(join(cli.cwd, 'other.env'), 'IMAGE=other\nCOPY=$IMAGE-$B');
  await compose('up --no-wait');
  assert.equal(await services(), 'db=1');
  assert.equal(await compose('config --images'), 'dotenv\n');
  const shell = { cwd: cli.cwd, env: { B: 'shell' } } as unknown as CliEnv;
  const flags = { env: ['IMAGE', 'B', 'UNSET'], envFromFile: ['other.env'] } as unknown as RunFlags;
  const variables = await projectVariables(workspaceOf(shell), { file: ['app.yml'], envFile: [] });
  assert.deepEqual(variablesOf(shell, flags, variables).slice(1), [
    'COPY=dotenv-shell',
    'IMAGE=dotenv',
    'B=shell',
  ]);
  cli.env['COMPOSE_DISABLE_ENV_FILE'] = '1';
  assert.equal(await compose('config --images'), 'plain\n');
  cli.env['COMPOSE_ENV_FILES'] = '.env,other.env';
  assert.equal(await compose('config --images'), 'other\n');
});

test("an included secret takes its variable from the include's env_file", async (t) => {
  const { cli, compose } = await project(t, 'include: [{path: part.yml, env_file: part.env}]');
  const part = '{services: {a: {image: a, secrets: [key]}}, secrets: {key: {environment: KEY}}}';
  writeFileSync(join(cli.cwd, 'part.yml'), part);
  writeFileSync(join(cli.cwd, 'part.env'), 'KEY=hunter2');
  await compose('up --no-wait');
  assert.doesNotMatch(await compose('config'), /hunter2/);
});

test('a missing env_file stops only the commands that need its service', async (t) => {
  const { compose } = await project(
    t,
    'services: {a: {image: a}, b: {image: b, env_file: absent}, c: {image: c, depends_on: {b: {}}}}',
  );
  await compose('up --no-wait a');
  for (const line of ['up', 'up b', 'up c']) assert.match(await compose(line, 1), /no such file.*absent/);
});

test('a missing secret, config or external network stops only the commands that need it', async (t) => {
  for (const [use, declaration] of [
    ['secrets', '{environment: ABSENT, labels: {a: b}}'],
    ['secrets', '{external: true, name: absent}'],
    ['configs', '{file: absent}'],
    ['networks', '{external: true, name: absent}'],
  ]) {
    const services = `{a: {image: a}, b: {image: b, ${use}: [x]}, c: {image: c, depends_on: [b]}}`;
    const { compose } = await project(t, `{services: ${services}, ${use}: {x: ${declaration}}}`);
    await compose('up --no-wait --strict a');
    for (const line of ['build', 'stop b', 'down --volume b']) await compose(line);
    for (const line of ['up', 'up b', 'up c']) assert.match(await compose(line, 1), /absent/i);
  }
});

test("--compatibility gives containers Compose 1's names, and replaces no task", async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a}}');
  await compose('up --no-wait');
  const { task } = await specOf(cli, 'a');
  await compose('--compatibility up --no-wait');
  assert.equal(await compose('ps --format {{.Name}}'), 'app_a_1\n');
  assert.deepEqual((await specOf(cli, 'a')).task, task);
  writeFileSync(join(cli.cwd, '.env'), 'COMPOSE_COMPATIBILITY=true');
  assert.match(await compose('up --no-wait'), /up to date/);
});

test('config prints the selected services and lists', async (t) => {
  const { compose } = await project(t);
  assert.equal(await compose('config --images web'), 'postgres\nnginx\n');
  assert.equal(await compose('config --profiles'), 'tools\n');
  assert.match(await compose('--profile tools config --services'), /^tool$/m);
  assert.match(await compose('config db'), /^name: app\nservices:\n {2}db:\n {4}image: postgres\nconfigs:/);
});

/** Changes every later result of a method that lists. */
function editList<T>(cli: ManagedCli, method: 'task.list' | 'node.list', edit: (all: T[]) => T[]): void {
  cli.interceptors.set(method, async (call) => {
    editList(cli, method, edit);
    return edit((await call()) as T[]);
  });
}

async function specOf(cli: ManagedCli, key: string): Promise<ServiceView['spec']> {
  let found: ServiceView[] = [];
  cli.interceptors.set('service.list', async (call) => (found = (await call()) as ServiceView[]));
  await cli.run('service', 'ls');
  return found.find(({ spec }) => spec.name === `app_${key}`)?.spec ?? assert.fail(key);
}

test('a restart of the project starts no run of a scheduled job', async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a, deploy: {x-schedule: "@yearly"}}}');
  await compose('up --no-wait');
  await compose('restart');
  assert.equal((await specOf(cli, 'a')).task.forceUpdate, 0);
  assert.equal((await cli.run('service', 'ps', '--quiet', 'app_a')).stdout, '');
});

test('stop suspends schedules, and what starts the project resumes them without a run', async (t) => {
  const { cli, compose } = await project(
    t,
    'services: {a: {image: a, deploy: {x-schedule: "@yearly"}}, b: {image: b, deploy: {x-schedule: {cron: "@yearly", suspended: true}}}}',
  );
  const suspended = async (): Promise<unknown[]> => [
    (await specOf(cli, 'a')).schedule?.suspended,
    (await specOf(cli, 'b')).schedule?.suspended,
  ];
  await compose('up --no-wait');
  for (const line of ['start', 'up --no-wait', 'up --no-wait --no-recreate']) {
    assert.equal(await compose('stop'), 'Suspended the schedule of app_a\n');
    assert.deepEqual(await suspended(), [true, true]);
    await compose(line);
    assert.deepEqual(await suspended(), [false, true], line);
  }
  assert.equal((await cli.run('service', 'ps', '--quiet', 'app_a')).stdout, '');
});

test('stop stops global services too, and fails for a job after it has stopped the rest', async (t) => {
  const { cli, compose, services } = await project(
    t,
    'services: {a: {image: a}, b: {image: b, deploy: {mode: global}}, c: {image: c, deploy: {mode: replicated-job}}}',
  );
  await compose('up --no-wait');
  // No worker reports that a task has stopped.
  editList<Task>(cli, 'task.list', (tasks) => tasks.filter(({ spec }) => spec.container.image === 'c'));
  assert.match(await compose('stop --force', 1), /app_c did not stop/);
  assert.match(await services(), /^a=0 b=0 c=1/);
  assert.deepEqual((await specOf(cli, 'b')).task.placement.constraints, ['node.labels.swarmd.stopped==true']);
  await compose('up --no-wait --no-recreate');
  assert.match(await services(), /^a=1 /);
  assert.deepEqual((await specOf(cli, 'b')).task.placement.constraints, []);
});

test('rm takes what is stopped, and down SERVICE also takes the dependants', async (t) => {
  const { cli, compose, services } = await project(t);
  await compose('up --no-wait');
  editList<Task>(cli, 'task.list', () => []);
  await compose('stop cache');
  await compose('rm');
  assert.equal(await services(), 'cache=0 db=1 web=2', 'nobody has confirmed it');
  assert.equal(await compose('rm -f'), 'Removed app_cache\n');
  for (const line of ['rm -sf cache', 'stop cache', 'down cache']) assert.equal(await compose(line), '');
  await compose('up --no-wait');
  assert.equal(await compose('down db'), 'Removed app_web\nRemoved app_db\n');
  assert.equal(await services(), 'cache=1');
});

test('create holds a job only if it is new or changed, and rm spares a held service that runs', async (t) => {
  const { cli, compose } = await project(
    t,
    `services: {a: {image: "\${IMAGE:-a}", deploy: {mode: replicated-job}}}`,
  );
  await compose('up --no-wait');
  const before = await specOf(cli, 'a');
  editList<Task>(cli, 'task.list', () => []);
  await compose('create');
  assert.deepEqual(await specOf(cli, 'a'), before);
  cli.env['IMAGE'] = 'b';
  for (let round = 0; round < 2; round++) assert.equal(await compose('create'), 'Created app_a\n');
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.map((task) => ({ ...task, desiredState: 'running', status: { ...task.status, state: 'running' } })),
  );
  assert.equal(await compose('rm -f'), '');
});

test('-V is one update of the same service, which later deployments keep and a rollback undoes', async (t) => {
  const { cli, compose } = await project(t);
  const state = async (): Promise<unknown[]> => {
    const { id, spec } = cli.node.log.store.byName('service', 'app_db');
    return [id, spec.task.volumeGeneration];
  };
  await compose('up --no-wait -V');
  const first = await state();
  assert.match(await compose('up --no-wait -V', 1), /-V needs all nodes upgraded/);
  const [node] = cli.node.log.store.all('node');
  const object = { ...node, description: { ...node.description, featureLevel: 9 } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  cli.interceptors.set('stack.apply', () => Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'no')));
  await compose('up --no-wait -V db', 1);
  await compose('up --no-wait -V web');
  assert.deepEqual(await state(), [first[0], undefined]);
  const generations = new Set([first[1]]);
  for (const rollback of ['stack rollback -d app', 'service rollback -d app_db']) {
    await compose('up --no-wait --force-recreate -V db');
    const renewed = await state();
    generations.add(renewed[1]);
    await compose('up --no-wait');
    assert.deepEqual(await state(), renewed);
    await cli.run(...rollback.split(' '));
    assert.deepEqual(await state(), first);
  }
  assert.equal(generations.size, 3);
});

test('a recreation that is refused discards no stopped container', async (t) => {
  const { cli, compose } = await project(t);
  await compose('up --no-wait db');
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.map((task) => ({ ...task, kept: true, desiredState: 'shutdown' })),
  );
  cli.interceptors.set('task.remove', () => Promise.resolve({}));
  cli.interceptors.set('stack.plan', () =>
    Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'port in use')),
  );
  assert.match(await compose('up --no-wait --force-recreate db', 1), /port in use/);
  assert.ok(cli.interceptors.has('task.remove'));
  await compose('up --no-wait --force-recreate db');
  assert.ok(!cli.interceptors.has('task.remove'));
});

test('stop, start and restart warn of edited files, and of managers that keep no container', async (t) => {
  const { cli, compose } = await project(t);
  await compose('up --no-wait');
  const warningsOf = (line: string): Promise<string> => {
    cli.interceptors.set('service.update', () =>
      Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'no')),
    );
    return compose(line, 1);
  };
  editList<ClusterNode>(cli, 'node.list', () => []);
  assert.doesNotMatch(await warningsOf('stop web'), /warning/);
  cli.hidesLevel = true;
  assert.match(await warningsOf('stop web'), /app_web will start in new containers/);
  assert.match(await warningsOf('restart web'), /new containers/);
  assert.doesNotMatch(await warningsOf('restart web'), /differ/);
  cli.env['SITE'] = 'two';
  assert.match(await warningsOf('restart web'), /of app_web differ from your files/);
  cli.hidesLevel = false;
  editList<Task>(cli, 'task.list', () => []);
  await compose('stop web');
  assert.match(await warningsOf('start web'), /of app_web differ from your files/);
  await compose('up --no-wait');
  await compose('stop web');
  assert.doesNotMatch(await warningsOf('start web'), /differ/);
});

test('restart from a laptop warns of a sent file only after an edit', async (t) => {
  const { cli, compose } = await project(t, 'services: {web: {image: a, volumes: ["./site:/site:ro"]}}');
  writeFileSync(join(cli.cwd, 'site'), 'one');
  await compose('up --no-wait -H ssh://server');
  editList<Task>(cli, 'task.list', () => []);
  await compose('stop');
  for (const content of ['one', 'two']) {
    writeFileSync(join(cli.cwd, 'site'), content);
    cli.interceptors.set('service.update', () =>
      Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'no')),
    );
    assert.equal(/app_web differ/.test(await compose('restart -H ssh://server', 1)), content === 'two');
  }
});

test('stop names the sharers that go down too, and the next up shows a start', async (t) => {
  const { cli, compose } = await project(
    t,
    'services: {a: {image: a}, b: {image: b, network_mode: "service:a"}}',
  );
  await compose('up --no-wait');
  editList<Task>(cli, 'task.list', () => []);
  const { stderr } = await cli.run('compose', '-f', 'app.yml', '-p', 'app', 'stop', 'a');
  assert.match(stderr, /app_b shares a namespace of app_a/);
  assert.match(await compose('up --no-wait'), /app_a\n +deploy.replicas: 0 -> 1\n +starts again\n/);
});

test('up --no-recreate adds and scales, and applies no edit', async (t) => {
  const { cli, compose, services } = await project(t);
  await compose('up --no-wait web');
  const { task } = await specOf(cli, 'web');
  cli.env['SITE'] = 'two';
  await compose('up --no-wait --no-recreate --scale web=3');
  assert.equal(await services(), 'cache=1 db=1 web=3');
  assert.deepEqual((await specOf(cli, 'web')).task, task);
});

test('a timeout reaches only the present tasks of the services that are replaced', async (t) => {
  const { cli, compose } = await project(t);
  assert.match(await compose('up -t 3', 1), /a timeout for stopping needs feature level 8/);
  editList<ClusterNode>(cli, 'node.list', (nodes) =>
    nodes.map((node) => ({
      ...node,
      description: { ...node.description, featureLevel: 8 },
    })),
  );
  await compose('up --no-wait --no-deps web cache');
  cli.env['SITE'] = 'two';
  // Plans list only running tasks.
  const changes = [{ name: 'app_web', restarts: ['app_web.1'] }, { name: 'app_cache' }];
  cli.interceptors.set('stack.plan', () => Promise.resolve({ changes }));
  await compose('up --no-wait --no-deps --timeout 30 web cache');
  assert.equal(stopTimeoutOf(await specOf(cli, 'cache')), undefined);
  const timeout = stopTimeoutOf(await specOf(cli, 'web')) ?? assert.fail('no timeout');
  const graceOf = (createdAt: number) =>
    stopTimeoutMs({ meta: { ...makeTask('t').meta, createdAt } }, timeout);
  assert.deepEqual([graceOf(timeout.createdByMs), graceOf(timeout.createdByMs + 1)], [30_000, undefined]);
});

test('stop and restart refuse a service whose anonymous volumes would not last', async (t) => {
  const { cli, compose, services } = await project(t);
  await cli.run('stack', 'deploy', '-c', 'app.yml', 'app');
  for (const verb of ['stop', 'restart'])
    assert.match(await compose(`${verb} db`, 1), /app_db could lose its anonymous volumes/);
  assert.equal(await services(), 'cache=1 db=1 web=2');
});

test('stop and down say once that a lost engine holds them', async (t) => {
  for (const verb of ['stop', 'down']) {
    const { cli, compose } = await project(t);
    await compose('up --no-wait db');
    const node = makeNode('n1', { description: { runtimes: [] } });
    const task = makeTask('t', { node: 'n1', status: { state: 'running' } });
    const always = (method, answer) =>
      cli.interceptors.set(method, () => {
        always(method, answer);
        return Promise.resolve(answer());
      });
    let polls = 0;
    always('node.list', () => [node]);
    always('task.list', () => (polls++ < 5 ? [task] : []));
    const { stderr } = await cli.run('compose', '-f', 'app.yml', '-p', 'app', verb);
    assert.equal(
      stderr.match(/host-n1 cannot be stopped while its engine does not respond/g)?.length,
      1,
      stderr,
    );
  }
});

test("run makes a job from the service's present files, and removes it after a failure", async (t) => {
  const { cli, compose, services } = await project(t);
  await compose('up --no-wait web');
  cli.env['SITE'] = 'two';
  assert.match(await compose('run web', 1), /needs feature level 8 on all nodes/);
  cli.interceptors.set('node.list', () => Promise.resolve([{ description: { featureLevel: 8 } }]));
  const jobs: ServiceView[] = [];
  cli.interceptors.set('service.inspect', async (call) => {
    jobs.push((await call()) as ServiceView);
    throw new SwarmdError('UNAVAILABLE', 'the connection broke');
  });
  assert.match(await compose('run --rm -e B=flag web ls -l', 1), /the connection broke/);
  const { name, task, endpoint } = jobs[0]?.spec ?? assert.fail('no job');
  assert.equal(name, 'app_web-run-1');
  assert.deepEqual(task.container.args, ['ls', '-l']);
  assert.deepEqual(task.container.env, ['A=file', 'B=flag']);
  assert.equal(task.container.configs[0]?.name, 'app_site.v2');
  assert.deepEqual([endpoint.ports, task.networks[0]?.aliases], [[], []]);
  assert.equal(await services(), 'db=1 web=2');
});

test('run tells a command that the cluster stopped from one that ended', () => {
  const states = ['running', 'shutdown', 'complete', 'failed'] as const;
  assert.deepEqual(
    states.filter((state) => wasCutShort(makeTask('t', { desiredState: 'shutdown', status: { state } }))),
    ['running', 'shutdown'],
  );
  assert.equal(wasCutShort(makeTask('t', { desiredState: 'complete', status: { state: 'running' } })), false);
});

test('an executable file stays so, and up names the modes and templates that differ from Compose', async (t) => {
  const { cli } = await project(
    t,
    `services:
  a:
    image: a
    environment: {A: "hunter2{{.Node.ID}}", B: "{{ year }}"}
    hostname: "a{{.Task.Slot}}"
    secrets: [key, {source: key, target: own, mode: 0400}]
    configs: [run, {source: run, target: /text, mode: 0444}]
secrets: {key: {file: key}}
configs: {run: {file: run}}`,
  );
  for (const [name, mode] of Object.entries({ key: 0o600, run: 0o755 })) {
    writeFileSync(join(cli.cwd, name), 'x');
    chmodSync(join(cli.cwd, name), mode);
  }
  const modes = async (): Promise<string> => {
    const { secrets, configs } = (await specOf(cli, 'a')).task.container;
    return [...secrets, ...configs].map(({ file }) => file.mode.toString(8)).join();
  };
  const { stderr } = await cli.run('up', '-f', 'app.yml', '-p', 'app', '--no-wait', '--strict');
  assert.equal(await modes(), '444,400,555,444');
  assert.match(stderr, /a.secrets\[0\]: the file is private, .* restrict it\n/);
  assert.match(stderr, /a.configs\[1\]: `mode` restricts .* ignores it; remove `mode` [^(]*?\n/);
  assert.match(stderr, /a.environment.A: .* as a template.*\(also: services.a.hostname\)\n/);
  assert.doesNotMatch(stderr, /hunter2/);
  assert.doesNotMatch((await cli.run('stack', 'deploy', '-c', 'app.yml', 'app')).stderr, /note: app.yml/);
  assert.equal(await modes(), '444,400,444,444');
  const isPlain = ({ spec }: Task): boolean => spec.container.configs[0]?.file.mode === 0o444;
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.filter(isPlain).map((task) => ({ ...task, nodeId: cli.node.nodeId })),
  );
  editList<ClusterNode>(cli, 'node.list', (nodes) =>
    nodes.map((node) => ({
      ...node,
      status: { ...node.status, state: 'ready' },
      description: { ...node.description, featureLevel: 7 },
    })),
  );
  // An older node would delete the anonymous volumes of the replaced task.
  assert.match(
    (await cli.run('up', '-f', 'app.yml', '-p', 'app', '--no-wait')).stderr,
    /do not become executable/,
  );
  assert.equal(await modes(), '444,400,444,444');
});

test('a command for some services names the others that keep a copy of what they write', async (t) => {
  const { cli } = await project(t, 'services: {web: {image: a, volumes: ["./src:/src:ro"]}}');
  const up = async (...keys: string[]): Promise<string> => {
    const result = await cli.run(
      'up',
      '-f',
      'app.yml',
      '-p',
      'app',
      '--no-wait',
      '-H',
      'ssh://server',
      ...keys,
    );
    assert.equal(result.exitCode, 0, result.stderr);
    return result.stderr;
  };
  await up();
  writeFileSync(
    join(cli.cwd, 'app.yml'),
    'services: {web: {image: a, volumes: ["./src:/src:ro"]}, tool: {image: a, profiles: [t], volumes: ["./src:/src"]}}',
  );
  assert.match(await up('tool'), /app_web \(.\/src\) will not see what other services write/);
  await up();
  assert.doesNotMatch(await up('tool'), /will not see/);
});

test("ps and exec use Compose's names once all managers know them", async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a, container_name: sql}, b: {image: b}}');
  assert.equal(await compose('ps -q b'), '');
  await compose('up --no-wait');
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.map((task) => {
      const container = { containerId: ''.padEnd(64, task.spec.container.image[0]), pid: 0 };
      return { ...task, status: { ...task.status, container } };
    }),
  );
  assert.equal(await compose('ps --format {{.Name}}={{.ID}}'), 'sql=aaaaaaaaaaaa\napp-b-1=bbbbbbbbbbbb\n');
  assert.equal(await compose('ps -q b'), `${'b'.repeat(64)}\n`);
  assert.match(await compose('exec sql sh', 1), /container "sql" is not running/);
  assert.match(await compose('exec --index 2 b sh', 1), /service "b" is not running container #2/);
  assert.match(await compose('logs app-b-2', 1), /no such service: app-b-2/);
  assert.equal(await compose('logs b-1'), await compose('logs app-b-1'));
  cli.hidesLevel = true;
  assert.match(await compose('ps --format {{.Name}}={{.ID}}={{.Task}} a'), /^app_a\.1=(\w{12})=\1\n$/);
});

test('logs -f of a named service goes on after down and up, without the other services', async (t) => {
  const { cli, compose } = await project(
    t,
    'services: {a: {image: a, deploy: {replicas: 0}}, b: {image: b, deploy: {replicas: 0}}}',
  );
  await compose('up --no-wait');
  const idOf = (): string => cli.node.log.store.byName('service', 'app_b')?.id ?? assert.fail();
  const [expected, refs, again] = [[idOf()], [] as string[], Promise.withResolvers<void>()];
  const follower = new ManagedCli(cli.node);
  const envOf = follower.cliEnv.bind(follower);
  const serviceLogs = async function* ({ ref }: { ref: string }) {
    if (refs.push(ref) > 1) return again.resolve();
    await compose('down');
    await compose('up --no-wait');
    expected.push(idOf());
    await again.promise;
    yield* [];
  };
  follower.cliEnv = (write) => {
    const env = envOf(write);
    return { ...env, connect: (...args) => ({ ...env.connect(...args), serviceLogs }) };
  };
  assert.equal((await follower.run('compose', '-p', 'app', 'logs', '-f', 'b')).exitCode, 0);
  assert.deepEqual(refs, expected);
});

test('ps tells a container that is paused, or waits for its restart, from one that runs', async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a}}');
  await compose('up --no-wait');
  const member = { name: '', state: 'backoff', isReady: false, restarts: 0, run: { exitCode: 3 } } as const;
  for (const [status, expected] of [
    [{ container: { containerId: 'a', pid: 1, paused: true } }, 'paused=0\n'],
    [{ members: [member] }, 'restarting=3\n'],
  ] as const) {
    editList<Task>(cli, 'task.list', (tasks) =>
      tasks.map((task) => ({ ...task, status: { ...task.status, state: 'running', ...status } })),
    );
    assert.equal(await compose('ps --format {{.State}}={{.ExitCode}}'), expected);
  }
  assert.match(await compose('exec a sh', 1), /service "a" is not running/);
});

test('ps counts the uptime from the start of the container, not from its last report', () => {
  const task = makeTask('task');
  const status = { ...task.status, state: 'running', at: 600_000, startedAt: 0 } as const;
  assert.equal(stateOf({ ...task, status }, false, 600_000)['Status'], 'Up 10 minutes');
  const run = { startedAt: 300_000 };
  const members = [{ name: '', state: 'running', isReady: true, restarts: 1, run }] as const;
  assert.equal(
    stateOf({ ...task, status: { ...status, members } }, false, 600_000)['Status'],
    'Up 5 minutes',
  );
});

test('ps shows a replica that waits for another service as created, also if it has run before', () => {
  const task = makeTask('task');
  for (const [state, message] of [
    ['new', AWAITS_DEPENDENCIES_MESSAGE],
    ['pending', AWAITS_PROVIDER_MESSAGE],
  ] as const)
    assert.partialDeepStrictEqual(
      stateOf({ ...task, status: { state, message, at: 0, error: '' } }, true, 0),
      {
        State: 'created',
        Status: `Created: ${message}`,
      },
    );
});

test('ps lists published and exposed ports, in JSON as Publishers', async (t) => {
  const file = 'services: {a: {image: a, ports: ["127.0.0.1:8001:80", "53:53/udp"], expose: [90-91]}}';
  const { cli, compose } = await project(t, file);
  await compose('up --no-wait');
  assert.equal(await compose('ps --format {{json(.Publishers)}}'), '[]\n');
  const exposedPorts = ['443/tcp', '80/tcp', '90/tcp'];
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.map((task) => ({ ...task, status: { ...task.status, state: 'running', exposedPorts } })),
  );
  assert.match(await compose('ps'), /->\d+\/\w+, 90-91\/tcp, 443\/tcp\n/);
  assert.deepEqual((JSON.parse(await compose('ps --format json')) as { Publishers: unknown }).Publishers, [
    { URL: '0.0.0.0', TargetPort: 53, PublishedPort: 53, Protocol: 'udp' },
    { URL: '127.0.0.1', TargetPort: 80, PublishedPort: 8001, Protocol: 'tcp' },
    ...[90, 91, 443].map((TargetPort) => ({ URL: '', TargetPort, PublishedPort: 0, Protocol: 'tcp' })),
  ]);
  assert.match(await compose('ps --format {{.Prots}}', 1), /no field "Prots"/);
});

test("a job's container_name adds no label, which would run a deployed job again", async (t) => {
  const file = 'services: {a: {image: a, container_name: seed, deploy: {mode: replicated-job}}}';
  const { cli, compose } = await project(t, file);
  await compose('up --no-wait');
  assert.ok(!Object.values((await specOf(cli, 'a')).labels).includes('seed'));
});

test('ps shows ports in host mode too', async (t) => {
  const { cli, compose } = await project(
    t,
    'services: {a: {image: a, ports: ["81:81", {target: 80, published: 8096, mode: host}]}}',
  );
  await compose('up --no-wait');
  const ports = [
    { targetPort: 80, hostPort: 8096, protocol: 'tcp' },
    { targetPort: 81, hostPort: 40_000, protocol: 'tcp' },
  ] as const;
  editList<Task>(cli, 'task.list', (tasks) =>
    tasks.map((task) => ({ ...task, status: { ...task.status, state: 'running', ports } })),
  );
  assert.equal(await compose('ps --format {{.Ports}}'), '*:81->81/tcp, *:8096->80/tcp\n');
});

test('only the up that starts a task warns of its new container', async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a, scale: 0}}');
  await compose('up --no-wait');
  const task = {
    ...makeTask('t', {
      status: { state: 'running', message: `started (warning: ${NEW_CONTAINER}; warning: other)` },
    }),
    serviceAnnotations: { name: 'app_a', labels: {} },
    conditions: [NEW_CONTAINER, 'other'].map((message) => ({
      type: 'Warning',
      reason: 'TaskWarning',
      message,
    })),
  };
  cli.interceptors.set('stack.apply', (call) => {
    editList<unknown>(cli, 'task.list', () => [task]);
    return call();
  });
  for (const isFirst of [true, false]) {
    const { stderr } = await cli.run('up', '-f', 'app.yml', '-p', 'app');
    assert.deepEqual([stderr.includes(NEW_CONTAINER), stderr.includes('warning: other')], [isFirst, true]);
  }
});

test('up warns of a port that a node cannot open, even with --quiet', async (t) => {
  const { cli, compose } = await project(t, 'services: {a: {image: a, scale: 0, ports: ["8100:80"]}}');
  await compose('up --no-wait');
  const node = cli.node.log.store.get('node', cli.node.nodeId) ?? assert.fail();
  const warning = `${publishedPortName('tcp', 8100, 'app_a')} is in use`;
  const object = { ...node, description: { ...node.description, warnings: [warning] } };
  cli.node.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  const { stderr } = await cli.run('up', '-f', 'app.yml', '-p', 'app', '-q');
  assert.ok(stderr.includes(`warning: ${node.description.hostname}: ${warning}\n`), stderr);
});

test('a command also waits for the active dependants that it restarts', () => {
  const state = (name: string, on: string, restart: boolean, tasks = [makeTask(name)]) => {
    const dependsOn = [{ service: on, condition: 'started', ...(restart && { restart }) }];
    const made = makeService(name);
    const service = { ...made, spec: { ...made.spec, dependsOn } } as ServiceView;
    return [name, { service, tasks, nodes: [] }] as const;
  };
  const states = new Map([
    state('proxy', 'web', true),
    state('web', 'db', true),
    state('plain', 'db', false),
    state('stopped', 'db', true, []),
  ]);
  assert.deepEqual(restartedWith(states, new Set(['db'])), ['web', 'proxy']);
});

test('up spares the dependants that it was not asked for', async (t) => {
  const { cli, compose } = await project(
    t,
    'services: {db: {image: "db:1$TAG"}, web: {image: a, links: [db]}}',
  );
  await compose('up --no-wait');
  for (const [tag, words, spared] of [
    ['a', 'db', ['app_web']],
    ['b', 'web', undefined],
    ['b', '--force-recreate db', ['app_web']],
  ] as const) {
    cli.env['TAG'] = tag;
    await compose(`up --no-wait ${words}`);
    assert.deepEqual(cli.node.log.store.byName('service', 'app_db')?.dependencyStatus?.spared, spared);
  }
});

test('up and start fail while a container of their services stays paused', async (t) => {
  const { cli, compose } = await project(t);
  await compose('up --no-wait');
  editList<ClusterNode>(cli, 'node.list', (all) =>
    all.map((node) => ({ ...node, description: { ...node.description, featureLevel: 9 } })),
  );
  const container = { containerId: 'c', pid: 1, paused: true } as const;
  const task = makeTask('t', { status: { state: 'running', container } });
  editList<unknown>(cli, 'task.list', () => [
    { ...task, serviceAnnotations: { name: 'app_db', labels: {} } },
  ]);
  for (const line of ['up', 'up --no-wait web', 'up --no-recreate', 'start', 'run web'])
    assert.match(await compose(line, 1), /cannot start a paused container.*unpause db"/);
  await compose('up --no-wait cache');
  await compose('up --no-wait --force-recreate db');
});

test('up shows what it scales and starts, without internal labels', async (t) => {
  const text = (more: string) =>
    `services: {a: {image: a}, b: {image: b, ${more}}, c: {image: c, deploy: {mode: global}}}`;
  const { cli, compose } = await project(t, text(''));
  await compose('up --no-wait');
  assert.match(
    await compose('up --no-wait --no-recreate --scale a=3'),
    /replicas: 1 -> 3\n.*\n0 to create, 1 to/,
  );
  assert.match(await compose('up --no-wait --force-recreate b'), /restarts app_b\n0 to create, 1 to/);
  editList(cli, 'task.list', () => []);
  await compose('stop');
  writeFileSync(
    join(cli.cwd, 'app.yml'),
    text('restart: always, container_name: bee, deploy: {endpoint_mode: vip}'),
  );
  const output = await compose('up --no-wait');
  assert.match(output, /container_name: \(not set\) -> bee\n +deploy.endpoint_mode: \(not set\) -> vip/);
  assert.doesNotMatch(output, /swarmd\./);
});

test('PWD and --project-directory follow Compose, except in a cluster of an earlier release', async (t) => {
  const { cli } = await project(t);
  mkdirSync(join(cli.cwd, 'sub'));
  writeFileSync(
    join(cli.cwd, 'sub/compose.yaml'),
    'services: {a: {image: "$IMAGE", working_dir: $PWD/data}}',
  );
  writeFileSync(join(cli.cwd, 'sub/.env'), 'IMAGE=inner');
  writeFileSync(join(cli.cwd, '.env'), 'IMAGE=outer');
  const { log } = cli.node;
  const service = () => log.store.byName('service', 'sub_a') ?? assert.fail();
  const up = async (...flags: string[]) => {
    const { stderr } = await cli.run('compose', ...flags, 'up', '--no-wait');
    const { image, dir } = service().spec.task.container;
    return [image.slice(0, 5), dir, stderr.includes('before 0.4.0')];
  };
  for (const run of ['first', 'second'])
    assert.deepEqual(await up('--project-directory', 'sub'), ['inner', `${cli.cwd}/data`, false], run);
  const [{ firstLevel: _level, ...object }] = log.store.all('cluster');
  log.apply([{ kind: 'update', table: 'cluster', object, expect: object.meta.version }]);
  assert.deepEqual(await up('--project-directory', 'sub'), ['outer', '/data', true]);
  assert.deepEqual(await up('-f', 'sub/compose.yaml'), ['inner', '/data', true]);
  editList<Task>(cli, 'task.list', () => []);
  for (const removal of ['rm -sf a', 'down a']) {
    const { id } = service();
    await cli.run('compose', '-f', 'sub/compose.yaml', ...removal.split(' '));
    assert.deepEqual(await up('--project-directory', 'sub'), ['outer', '/data', true], removal);
    assert.notEqual(service().id, id, removal);
  }
});

test('restart during an update restarts both versions, and waits only for the one that served', async (t) => {
  const { cli, compose } = await project(t, 'services: {web: {image: "web:$TAG"}}');
  for (const tag of ['good', 'bad']) {
    cli.env['TAG'] = tag;
    await compose('up --no-wait');
  }
  const serviceId = cli.node.log.store.byName('service', 'app_web')?.id;
  const bad = makeTask('bad', {
    serviceId,
    status: { state: 'starting', message: `${AWAITS_PORT_MESSAGE} 80` },
  });
  const good = makeTask('good', { serviceId, status: { state: 'running' } });
  editList<Task>(cli, 'task.list', () => [bad, good]);
  const again = (task: Task, isReady: boolean): Task => {
    const member = { name: '', state: 'running', restarts: 0, isReady, run: { startedAt: 1 } } as const;
    return { ...task, status: { ...task.status, members: [member] } };
  };
  const answers = [bad, again(bad, false), good, again(good, false), again(good, true)];
  let restarts = 0;
  const inspect = async (): Promise<Task> => {
    cli.interceptors.set('task.inspect', inspect).set('task.control', async () => restarts++);
    return answers.shift() ?? assert.fail('it waits for the new version');
  };
  cli.interceptors.set('task.inspect', inspect);
  assert.match(await compose('restart'), /^Restarting app_web\napp_web is still being updated.*\n$/);
  assert.deepEqual([restarts, answers], [2, []]);
});

test('start and restart fail for a service that a failed dependency keeps down', async (t) => {
  const { cli, compose } = await project(t, 'services: {db: {image: a}, web: {image: b, depends_on: [db]}}');
  await compose('up --no-wait');
  await cli.run('service', 'rm', 'app_db');
  for (const line of ['restart web', 'start web'])
    assert.match(await compose(line, 1), /dependency app_db failed: it does not exist/);
});
