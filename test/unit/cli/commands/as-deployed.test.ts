/** The verbs of a project that is followed, or is operated from outside its checkout. No task runs. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { CliEnv } from '../../../../src/cli/context.ts';
import type { Caller } from '../../../../src/model/access/caller.ts';
import type { ServiceView } from '../../../../src/model/api.ts';
import { isOneOff } from '../../../../src/model/stack/one-off.ts';
import { isStoppedService } from '../../../../src/model/stack/stopped.ts';
import { sharedBundles } from '../../../../src/model/stack/sent-files.ts';
import type { ClusterNode, Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

const FILE = `services:
  db: {image: postgres, environment: {PASSWORD: "\${PASSWORD}"}}
  web: {image: "web:\${TAG:-1}", depends_on: [db], environment: {PASSWORD: "\${PASSWORD}"}}
  tool: {image: busybox, profiles: [tools], depends_on: [db]}`;

/** Its nodes can run one-offs, and it can say that every stack follows a repository. */
class ShopCli extends ManagedCli {
  isFollowed = false;

  override cliEnv(write?: Parameters<ManagedCli['cliEnv']>[0]): CliEnv {
    const env = super.cliEnv(write);
    const edit = (method: string, result: unknown): unknown => {
      if (method === 'stack.inspect' && this.isFollowed) return { ...(result as object), source: {} };
      // No node ends the task of a job that is removed.
      if (method === 'task.list')
        return (result as Task[]).filter((one) => !isOneOff(one.serviceAnnotations));
      if (method !== 'node.list') return result;
      return (result as ClusterNode[]).map((one) => ({
        ...one,
        description: { ...one.description, featureLevel: 10 },
      }));
    };
    const connect: CliEnv['connect'] = (endpoint) => {
      const api = env.connect(endpoint);
      return {
        ...api,
        call: async (method, ...rest) => edit(method, await api.call(method, ...rest)) as never,
      };
    };
    return { ...env, connect };
  }
}

/** Production, deployed with its own variables from a directory that also has a developer's. */
async function shop(t: TestContext, text = FILE) {
  const cli = new ShopCli((await ManagedCli.start(t)).node);
  const root = mkdtempSync(join(tmpdir(), 'swarmd-deployed-'));
  t.after(() => rmSync(root, { recursive: true }));
  const enter = (name: string, files: Record<string, string> = {}): void => {
    mkdirSync((cli.cwd = join(root, name)), { recursive: true });
    for (const [file, content] of Object.entries(files)) writeFileSync(join(cli.cwd, file), content);
  };
  const swarmd = async (line: string, exitCode = 0): Promise<string> => {
    const { stdout, stderr, ...result } = await cli.run(...line.split(' '));
    assert.equal(result.exitCode, exitCode, stdout + stderr);
    return stdout + stderr;
  };
  const service = (name: string) => cli.node.log.store.byName('service', name) ?? assert.fail(`no ${name}`);
  /** The job that `run` creates, before the test ends the command. */
  const job = async (line: string): Promise<ServiceSpec> => {
    const jobs: ServiceView[] = [];
    cli.interceptors.set('service.create', async (call) => {
      jobs.push((await call()) as ServiceView);
      cli.interceptors.set('service.inspect', () => Promise.reject(new SwarmdError('UNAVAILABLE', 'enough')));
      return jobs[0];
    });
    assert.match(await swarmd(line, 1), /enough/);
    return jobs[0]?.spec ?? assert.fail('no job');
  };
  enter('shop', { 'compose.yaml': text, '.env': 'PASSWORD=development', 'prod.env': 'PASSWORD=production' });
  await swarmd('up --no-wait --env-file prod.env');
  return { cli, enter, swarmd, service, job };
}

const settings = ({ task: { container } }: ServiceSpec): string =>
  [container.image, ...container.env].join(' ');

for (const place of ['followed', 'without its flags', 'no files', 'a clone', 'another application'] as const)
  test(`${place}: the verbs use what is deployed, and replace nothing`, async (t) => {
    const { cli, enter, swarmd, service, job } = await shop(t);
    cli.isFollowed = place === 'followed';
    cli.env['TAG'] = '2';
    if (place === 'no files') enter('empty');
    if (place === 'a clone') {
      await swarmd('up --no-wait -p shop --yes');
      enter('clone/shop', { 'compose.yaml': FILE, '.env': 'PASSWORD=colleague' });
    }
    if (place === 'another application')
      enter('blog', {
        'compose.yaml': 'services: {db: {image: mysql}, web: {image: ghost, depends_on: [db]}}',
      });
    const compose = place === 'followed' ? 'compose -f compose.yaml' : 'compose -p shop';
    const [db, web] = [service('shop_db'), service('shop_web')];
    assert.equal(settings(await job(`${compose} run --rm -e A=1 web`)), `${settings(web.spec)} A=1`);
    assert.match(await swarmd(`${compose} create`), /nothing to create/);
    cli.interceptors.set('source.job', () =>
      Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'no such service: wbe')),
    );
    for (const verb of ['run wbe', 'scale wbe=2', 'create wbe'])
      assert.match(await swarmd(`${compose} ${verb}`, 1), /no such service: wbe/);
    for (const flag of ['run --remove-orphans web', 'create --force-recreate'])
      assert.match(await swarmd(`${compose} ${flag}`, 1), /uses what is deployed; leave out --/);
    assert.equal(service('shop_web').specVersion, web.specVersion);
    cli.interceptors.set('service.update', async (call) => {
      await call();
      throw new SwarmdError('FAILED_PRECONDITION', 'enough');
    });
    assert.match(await swarmd(`${compose} scale web=3`, 1), /enough/);
    assert.deepEqual(service('shop_web').spec, { ...web.spec, mode: { kind: 'replicated', replicas: 3 } });
    assert.equal(service('shop_db').specVersion, db.specVersion);
  });

test("a followed stack runs a profile's service of its commit, and knows none that only the files have", async (t) => {
  const { cli, swarmd, service, job } = await shop(t);
  cli.isFollowed = true;
  const { spec: web } = service('shop_web');
  const answer = (dependency: string): void => {
    const dependsOn = web.dependsOn?.map((one) => ({ ...one, service: dependency }));
    cli.interceptors.set('source.job', async () => ({ spec: { ...web, name: 'shop_tool', dependsOn } }));
  };
  answer('shop_db');
  assert.equal(settings(await job('compose run tool')), settings(web));
  answer('shop_cache');
  assert.match(await swarmd('compose run tool', 1), /depends on cache, .*--no-deps/);
  answer('shop_cache');
  await job('compose run --no-deps tool');
  let reads = 0;
  const older = async (call: () => Promise<unknown>): Promise<unknown> => {
    if (reads++ === 0) cli.interceptors.set('cluster.inspect', older);
    return { ...((await call()) as object), featureLevel: 9 };
  };
  cli.interceptors.set('cluster.inspect', older);
  assert.match(
    await swarmd('compose run tool', 1),
    /no such service: tool[^]*follows a repository\n.*\(db, web\): swarmd compose -p shop run --rm SERVICE COMMAND/,
  );
  for (const verb of ['stop', 'pull'])
    assert.match(await swarmd(`compose ${verb} tool`, 1), /no such service: tool/);
  assert.match(await swarmd('compose run --build web', 1), /leave out --build/);
});

test('a CI job in a fresh clone migrates with its new image, and replaces nothing', async (t) => {
  const { cli, enter, swarmd, service, job } = await shop(t);
  await swarmd('up --no-wait -p shop --yes');
  const { specVersion } = service('shop_db');
  cli.env['TAG'] = '2';
  enter('job/shop', {
    'compose.yaml': FILE.replace('postgres', 'postgres:17'),
    '.env': 'PASSWORD=development',
  });
  assert.match(settings(await job('compose run web')), /^web:2/);
  assert.equal(service('shop_db').specVersion, specVersion);
});

test("a clone's job runs the deployed build, whatever image has its name now", async (t) => {
  const { cli, enter, swarmd, job } = await shop(t);
  await swarmd('up --no-wait -p shop --yes');
  const deployed = `web:1@sha256:${'a'.repeat(64)}`;
  const { id, meta, spec } = cli.node.log.store.byName('service', 'shop_web') ?? assert.fail();
  const task = { ...spec.task, container: { ...spec.task.container, image: deployed } };
  const update = JSON.stringify({ ref: id, version: meta.version, spec: { ...spec, task } });
  assert.equal((await cli.node.send('POST', '/swarmd/v1/service.update', update)).status, 200);
  enter('clone/shop', {
    'compose.yaml': FILE.replace('web: {', 'web: {build: ., '),
    '.env': 'PASSWORD=development',
  });
  assert.equal(settings(await job('compose run web')), `${deployed} PASSWORD=development`);
});

test('scale gives a deployed database no second server', async (t) => {
  const { cli, swarmd, service } = await shop(
    t,
    'services: {db: {image: postgres, volumes: ["rows:/data"]}}\nvolumes: {rows: {}}',
  );
  cli.isFollowed = true;
  cli.interceptors.set('volume.inventory', async (call) => ({
    ...((await call()) as object),
    nodes: [{ databases: ['shop_rows'] }],
  }));
  assert.match(await swarmd('compose scale db=2', 1), /shop_db cannot have 2 replicas/);
  assert.deepEqual(service('shop_db').spec.mode, { kind: 'replicated', replicas: 1 });
});

test('run starts a stopped dependency as it was deployed', async (t) => {
  const { cli, swarmd, service, job } = await shop(t);
  const { spec } = service('shop_db');
  cli.interceptors.set('service.update', async (call) => {
    await call();
    throw new SwarmdError('FAILED_PRECONDITION', 'stopped');
  });
  await swarmd('compose stop db', 1);
  await job('compose run --no-deps web');
  assert.notDeepEqual(service('shop_db').spec, spec);
  await job('compose run web');
  assert.deepEqual(service('shop_db').spec, spec);
});

test('other files give the job its settings, and only the checkout updates a dependency', async (t) => {
  const { cli, service, job } = await shop(t);
  const { specVersion } = service('shop_db');
  assert.match(settings(await job('compose -f compose.yaml run web')), /PASSWORD=development/);
  assert.match(settings(await job('compose -f compose.yaml run tool')), /busybox/);
  assert.equal(service('shop_db').specVersion, specVersion);
  cli.env['PASSWORD'] = 'new';
  await job('compose --env-file prod.env run web');
  assert.match(settings(service('shop_db').spec), /PASSWORD=new/);
});

test("a deployer's run gains no right from an admin's deployment", async (t) => {
  const { cli, enter, job } = await shop(
    t,
    'services: {web: {image: a}, agent: {image: b, privileged: true}}',
  );
  enter('empty');
  const admin = cli.node.caller;
  const as = (role: Caller['role']): void => void (cli.node.caller = { ...admin, role, stacks: ['shop'] });
  as('deployer');
  await job('compose -p shop run web');
  const refused = await cli.run('compose', '-p', 'shop', 'run', 'agent');
  assert.deepEqual([refused.exitCode, /privileged/.test(refused.stderr)], [1, true], refused.stderr);
  assert.equal(cli.node.log.store.byName('service', 'shop_agent-run-1'), undefined);
  as('viewer');
  for (const verb of [['run', 'web'], ['config']])
    assert.match((await cli.run('compose', '-p', 'shop', ...verb)).stderr, /deployer/);
});

test('config prints the deployed stack where there is no file', async (t) => {
  const { enter, swarmd } = await shop(t);
  enter('empty');
  assert.match(await swarmd('compose -p shop config db'), /^name: shop\n[^]*PASSWORD.+production/);
  assert.equal(await swarmd('compose -p shop config --services'), 'db\nweb\n');
  assert.match(await swarmd('compose -p shop config wbe', 1), /no such service/);
  assert.match(await swarmd('compose -p other config', 1), /nothing found in stack/);
});

test("the cluster's commands take short names in a project", async (t) => {
  const { cli, enter, swarmd, service } = await shop(t);
  const nameOf = (ref: string, exitCode = 0) => swarmd(`service inspect -f {{.Spec.Name}} ${ref}`, exitCode);
  assert.equal(await nameOf('db'), 'shop_db\n');
  await swarmd('service scale -d db=0');
  assert.deepEqual(service('shop_db').spec.mode, { kind: 'replicated', replicas: 0 });
  assert.match(await swarmd('task explain web.1'), /shop_web\.1/);
  for (const line of ['port-forward wbe 80', 'events --filter service=wbe', 'service ps wbe'])
    assert.match(await swarmd(line, 1), /wbe not found/);
  await swarmd('service create -d --no-resolve-image --name web nginx');
  assert.equal(await nameOf('web'), 'web\n');
  enter('shop', { 'compose.yaml': 'services: [' });
  assert.equal(await nameOf('shop_db'), 'shop_db\n');
  enter('empty');
  assert.match(await nameOf('db', 1), /not found/);
  cli.env['COMPOSE_PROJECT_NAME'] = 'shop';
  assert.equal(await nameOf('db'), 'shop_db\n');
});

test('ps shows the image of the container, not that of an update which has not reached it', async (t) => {
  const { cli, swarmd } = await shop(t, 'services: {web: {image: "web:${TAG:-1}"}}');
  const tasks = [...cli.node.log.store.all('task')];
  cli.env['TAG'] = '2';
  await swarmd('up --no-wait --env-file prod.env');
  cli.interceptors.set('task.list', () => Promise.resolve(tasks));
  assert.equal(await swarmd('ps --format {{.Image}}'), 'web:1\n');
});

test("a project outside a token's scope does not keep it from its own services", async (t) => {
  const { cli, enter, swarmd } = await shop(t);
  enter('blog', { 'compose.yaml': FILE });
  cli.node.caller = { ...cli.node.caller, role: 'deployer', stacks: ['shop'] };
  assert.equal(await swarmd('service inspect -f {{.Spec.Name}} shop_db'), 'shop_db\n');
});

test("a clone that replaces no service does not become the stack's checkout", async (t) => {
  const { enter, swarmd, service, job } = await shop(t);
  const { specVersion } = service('shop_db');
  enter('clone/shop', { 'compose.yaml': FILE, '.env': 'PASSWORD=colleague' });
  await swarmd('up --no-wait --no-recreate -p shop');
  assert.match(settings(await job('compose run web')), /PASSWORD=production/);
  assert.equal(service('shop_db').specVersion, specVersion);
});

test("a clone becomes the stack's checkout only once it deploys all services", async (t) => {
  const { cli, enter, swarmd, service, job } = await shop(t);
  const { specVersion } = service('shop_db');
  enter('clone/shop', { 'compose.yaml': FILE, '.env': 'PASSWORD=colleague' });
  await swarmd('up --no-wait --no-deps -p shop web');
  await job('compose run web');
  assert.equal(service('shop_db').specVersion, specVersion);
  await swarmd('up --no-wait -p shop web');
  cli.env['PASSWORD'] = 'new';
  assert.match(settings(await job('compose run web')), /PASSWORD=new/);
});

test('a job from other files unpacks nothing into the volume of a deployed service', async (t) => {
  const { cli, enter, swarmd, service, job } = await shop(t, 'services: {web: {image: a}}');
  const text = `services:
    web: {image: a, volumes: ["./site:/site"]}
    cache: {image: a, profiles: [tools], volumes: ["./site:/site"]}
    tool: {image: a, profiles: [tools], depends_on: [cache], volumes: ["./site:/site"]}`;
  const checkOut = (name: string, page: string): void => {
    enter(`${name}/site`, { page });
    enter(name, { 'compose.yaml': text });
  };
  const bundles = ({ task }: ServiceSpec): number => sharedBundles(task).size;
  cli.env['SWARMD_HOST'] = 'ssh://node';
  checkOut('shop', 'released');
  await swarmd('up --no-wait -p shop');
  assert.equal(bundles(service('shop_web').spec), 1);
  const warns = async (): Promise<boolean> => {
    cli.interceptors.set('service.create', () =>
      Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'enough')),
    );
    return (await swarmd('compose run web', 1)).includes('sees the deployed files');
  };
  checkOut('clone/shop', 'released');
  assert.equal(await warns(), false);
  checkOut('clone/shop', 'draft');
  assert.deepEqual([await warns(), await warns()], [true, true]);
  assert.equal(bundles(await job('compose run web')), 0);
  assert.deepEqual([bundles(await job('compose run tool')), bundles(service('shop_cache').spec)], [0, 0]);
  checkOut('shop', 'draft');
  assert.equal(bundles(await job('compose run web')), 1);
});

test("a profile's service gets no other variables than the stack's unasked", async (t) => {
  const { enter, swarmd, job } = await shop(
    t,
    FILE.replace('profiles:', 'environment: [PASSWORD], profiles:'),
  );
  const [, flags] = /before the verb: (.*)/.exec(await swarmd('compose run tool', 1)) ?? [];
  assert.equal(flags, '--env-file prod.env');
  assert.match(await swarmd('compose --env-file .env run tool', 1), /PASSWORD\n.*add -p shop;/);
  assert.match(await swarmd('compose -f compose.yaml run wbe', 1), /variables from prod.env; add --env-file/);
  assert.match(settings(await job(`compose ${flags} run tool`)), /PASSWORD=production/);
  await swarmd('up --no-wait -p shop');
  enter('clone/shop', { 'compose.yaml': FILE, '.env': 'PASSWORD=colleague' });
  assert.match(await swarmd('compose run tool', 1), /another directory\n.*-f compose.yaml/);
});

test('a script that changes variables migrates with them, and a colleague is told of the old image', async (t) => {
  const text = FILE.replace(
    '[db], environment: {',
    '[db], environment: {VERSION: "${TAG:-1}", MODE: "${MODE:-}", ',
  );
  const { cli, enter, swarmd, service, job } = await shop(t, text);
  await swarmd('up --no-wait -p shop --yes');
  const { specVersion } = service('shop_db');
  const prepare = (dotEnv: string, shell: Record<string, string> = {}): void => {
    enter('job/shop', { 'compose.yaml': text, '.env': `PASSWORD=development\n${dotEnv}` });
    Object.assign(cli.env, { TAG: undefined, MODE: undefined, PASSWORD: undefined }, shell);
  };
  for (const [dotEnv, shell, expected] of [
    ['', { TAG: '2' }, /^web:2 .*VERSION=2/],
    ['TAG=3', {}, /^web:3 .*VERSION=3/],
    ['', { MODE: 'slow' }, /MODE=slow/],
    ['', { TAG: '4', PASSWORD: 'rotated' }, /^web:4 .*PASSWORD=rotated/],
    ['MODE=debug', {}, /^web:1 .*MODE=( |$)/],
  ] as const) {
    prepare(dotEnv, shell);
    assert.match(settings(await job('compose run web')), expected);
  }
  assert.equal(service('shop_db').specVersion, specVersion);
  prepare('TAG=5\nPASSWORD=colleague');
  cli.interceptors.set('service.create', () =>
    Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'enough')),
  );
  assert.match(await swarmd('compose run web', 1), /put -f compose.yaml .*\nwarning: .* not run web:5/);
});

for (const moment of ['stack.apply', 'service.list'] as const)
  test(`an attached up fails once a deployment after its ${moment} supersedes it, but not for a scaling`, async (t) => {
    const { cli, swarmd, service } = await shop(t, 'services: {web: {image: "web:${TAG:-1}"}}');
    const colleague = Object.assign(new ShopCli(cli.node), { cwd: cli.cwd });
    colleague.env['TAG'] = '3';
    const steps = [
      'service scale -d shop_web=2',
      'service scale -d shop_web=3',
      'up --no-wait --env-file prod.env',
    ];
    if (moment === 'stack.apply') steps.splice(0, 2);
    const next = async (call: () => Promise<unknown>): Promise<unknown> => {
      const result = await call();
      assert.equal((await colleague.run(...(steps.shift() ?? '').split(' '))).exitCode, 0);
      if (steps.length > 0) cli.interceptors.set('service.list', next);
      return result;
    };
    cli.interceptors.set('stack.apply', (call) => {
      if (moment === 'stack.apply') return next(call);
      cli.interceptors.set('service.list', next);
      return call();
    });
    cli.env['TAG'] = '2';
    assert.match(await swarmd('up --env-file prod.env --exit-code-from web', 1), /superseded: stack shop/);
    assert.deepEqual(steps, []);
    assert.match(settings(service('shop_web').spec), /^web:3/);
    assert.ok(!isStoppedService(service('shop_web').spec));
  });
