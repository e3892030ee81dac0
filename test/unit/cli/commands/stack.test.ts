/** The stack commands against managers that store stacks, and what the new ones say to managers that do not. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { withoutInternalLabels } from '../../../../src/presentation/diff-entries.ts';
import { composePath, fieldLines } from '../../../../src/presentation/stack-changes.ts';
import { serviceFields } from '../../../../src/stacks/plan/fields.ts';
import { TestCli } from '../../../support/cli.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { load } from '../../../support/fixtures/stack-files.ts';

const FIRST = `
services:
  web: {image: "nginx:1", ports: ["80:80"], environment: {MODE: a, PASSWORD: hush}, configs: [site], secrets: [key]}
  db: {image: redis}
configs: {site: {content: one}}
secrets: {key: {content: sesame}}`;
const SECOND = `
services:
  web:
    image: nginx:2
    ports: ["81:80"]
    environment: {MODE: "b\\e[2J\\nc", PASSWORD: hushed}
    configs: [site]
    secrets: [key]
    deploy: {update_config: {delay: 90s, failure_action: rollback}, resources: {limits: {memory: 64M}}}
  cache: {image: memcached}
configs: {site: {content: two}}
secrets: {key: {content: simsim}}`;

function commandsOf(cli: TestCli) {
  const run = (words: string, stdin = '') => {
    cli.stdin = stdin;
    return cli.run(...words.split(' '));
  };
  const does = async (words: string, stdin?: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(words, stdin);
    assert.equal(exitCode, 0, stdout + stderr);
    return stdout;
  };
  const refuses = async (words: string, stdin?: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(words, stdin);
    assert.equal(exitCode, 1, stdout + stderr);
    return stderr;
  };
  return { run, does, refuses };
}

async function deployed(t: TestContext) {
  const cli = await ManagedCli.start(t);
  const commands = commandsOf(cli);
  await commands.does('stack deploy -c - shop', FIRST);
  const history = (): Promise<string> =>
    commands.does('stack history shop --format {{.Revision}}:{{.Cause}}');
  return { cli, ...commands, history, other: commandsOf(new ManagedCli(cli.node)) };
}

test('deploy, --dry-run, ls and rm print the same lines as with older managers', async (t) => {
  const transcript = async (cli: TestCli): Promise<string[]> => {
    const { run } = commandsOf(cli);
    const lines: string[] = [];
    for (const [words, stdin] of [
      ['stack deploy -c - --dry-run shop', FIRST],
      ['stack deploy -c - shop', FIRST],
      ['stack deploy -c - shop', FIRST],
      ['stack ls --format json'],
      ['stack deploy -c - --prune --dry-run shop', SECOND],
      ['stack deploy -c - --prune shop', SECOND],
      ['stack deploy -c - -q shop', FIRST],
      ['stack deploy -c - shop', 'services: {a: {image: a, secrets: [s]}}\nsecrets: {s: {external: true}}'],
      ['stack ls'],
      ['stack rm shp shop'],
      ['stack ls'],
      ['stack rm shop'],
    ] as const) {
      const { exitCode, stdout, stderr } = await run(words, stdin);
      // The order in which older managers list a stack's objects is not defined.
      const printed = words.startsWith('stack rm') ? stdout.split('\n').toSorted().join('\n') : stdout;
      lines.push(`${words}: ${exitCode}\n${printed.replace(/id: \w{25}/g, 'id: ID')}${stderr}`);
    }
    return lines;
  };
  assert.deepEqual(await transcript(await ManagedCli.start(t)), await transcript(new TestCli()));
});

test('diff shows old and new values by compose key, hides secrets and escapes the rest', async (t) => {
  const { run, does, history } = await deployed(t);
  const text = await does('stack diff -c - --prune shop', SECOND);
  assert.deepEqual(text.replace(/^Plan: \w+$/m, 'Plan: DIGEST').split('\n'), [
    '+ secret shop_key.v2',
    '    data: (hidden)',
    '+ config shop_site.v2',
    '    data.line 1: one -> two',
    '- service shop_db',
    '    stops shop_db.1',
    '+ service shop_cache',
    '~ service shop_web',
    '    configs: [shop_site] -> [shop_site.v2]',
    '    deploy.resources.limits.memory: (not set) -> 64MiB',
    '    deploy.update_config.delay: 0s -> 1m30s',
    '    deploy.update_config.failure_action: pause -> rollback',
    '    environment.MODE: a -> "b\\u001b[2J\\nc"',
    '    environment.PASSWORD: (hidden)',
    '    image: nginx:1 -> nginx:2',
    '    ports: [80:80/tcp] -> [81:80/tcp]',
    '    secrets: [shop_key] -> [shop_key.v2]',
    '    restarts shop_web.1',
    '3 to create, 1 to update, 1 to remove',
    'Plan: DIGEST',
    '',
  ]);
  const json = await does('stack diff -c - --format json shop', SECOND);
  assert.match(
    json,
    /\{"key":"image","path":\["task","container","image"\],"old":"nginx:1","new":"nginx:2"\}/,
  );
  assert.doesNotMatch(text + json, new RegExp(`hush|sesame|simsim|${btoa('simsim')}`));
  assert.equal((await run('stack diff -c - --exit-code shop', SECOND)).exitCode, 2);
  assert.equal(await does('stack diff -c - --exit-code shop', FIRST), 'Stack shop is up to date\n');
  assert.equal(await history(), '1:deploy\n');
});

test('spec fields are named as a compose file writes them', () => {
  const cases = {
    'task container env my_Name': 'environment.my_Name',
    'labels a.bC': 'deploy.labels.a.bC',
    'update maxFailureRatio': 'deploy.update_config.max_failure_ratio',
    'rollback monitorMs': 'deploy.rollback_config.monitor',
    'task logDriver options maxSize': 'logging.options.maxSize',
    'task container tty': 'tty',
    'task sidecars myProxy container args': 'x-sidecars.myProxy.command',
    'task initContainers env container env Ab': 'x-init-containers.env.environment.Ab',
  };
  for (const [path, key] of Object.entries(cases)) assert.equal(composePath(path.split(' ')), key);
});

test('--plan applies the plan that was shown, and nothing if the stack, the file or a flag has changed', async (t) => {
  const { cli, run, does, refuses, history, other } = await deployed(t);
  const deployShown = async (): Promise<string> =>
    `stack deploy -c - --plan ${/^Plan: (\w+)$/m.exec(await does('stack diff -c - shop', SECOND))?.[1]} shop`;
  const stale = await deployShown();
  const refusal = /no longer the one that was shown, so nothing was changed/;
  assert.match(await refuses(stale, SECOND.replace('simsim', 'other')), refusal);
  assert.match(await refuses(`${stale} --prune`, SECOND), refusal);
  await does('service scale -d shop_web=2');
  assert.match(await refuses(stale, SECOND), refusal);
  cli.interceptors.set('stack.apply', (call) => other.does('service scale -d shop_web=3').then(call));
  assert.match(await refuses(await deployShown(), SECOND), refusal);
  assert.equal((await run('stack deploy -c - --plan= shop', SECOND)).exitCode, 125);
  assert.equal(await history(), '1:deploy\n');
  assert.match(await does(await deployShown(), SECOND), /Creating service shop_cache/);
});

test('a plan that nobody saw is made again after a concurrent deployment', async (t) => {
  const { cli, does, history, other } = await deployed(t);
  cli.interceptors.set('stack.apply', (call) => other.does('stack deploy -c - shop', SECOND).then(call));
  assert.match(
    await does('stack deploy -c - shop', SECOND.replace('nginx:2', 'nginx:3')),
    /shop_cache is up to date/,
  );
  assert.equal(await history(), '1:deploy\n2:deploy\n3:deploy\n');
});

test('a deployment whose response is lost in a change of leader is applied once, and reported', async (t) => {
  const { cli, does, history } = await deployed(t);
  cli.interceptors.set('stack.apply', async (call) => {
    await call();
    throw new SwarmdError('OUTCOME_UNKNOWN', 'leadership was lost');
  });
  assert.match(
    await does('stack deploy -c - shop', SECOND),
    /site\.v2\nCreating service shop_cache\nService shop_db is up to date\nUpdating service shop_web \(id: \w{25}\)/,
  );
  assert.equal(await history(), '1:deploy\n2:deploy\n');
});

test('a rollback brings back removed services and old configs, as a new revision', async (t) => {
  const { run, does, refuses, history } = await deployed(t);
  assert.match(await refuses('stack rollback shop'), /no revision to go back to; it has 1\n/);
  await does('stack deploy -c - --prune shop', SECOND);
  assert.match(
    await does('stack diff shop --to 1'),
    /^- service shop_cache$.*^\+ service shop_db$.*nginx:2 -> nginx:1/ms,
  );
  assert.match(
    await does('stack rollback shop --dry-run'),
    /Would create service shop_db\n.*nothing was changed/s,
  );
  assert.match(await does('stack rollback shop'), /Revision 3 of stack shop restores revision 1\n$/);
  assert.equal(await does('stack diff -c - --exit-code shop', FIRST), 'Stack shop is up to date\n');
  await does('stack rollback shop --to 2');
  assert.equal(await history(), '1:deploy\n2:deploy\n3:rollback\n4:rollback\n');
  assert.match(await refuses('stack rollback shop --to 9'), /no revision 9; it has 1, 2, 3, 4\n/);
  assert.match(await refuses('stack rollback shp'), /shp.*"shop"/);
  for (const words of ['rollback shop --to 0', 'rollback shop --to 1x', 'diff shop --to 1 -c -'])
    assert.equal((await run(`stack ${words}`)).exitCode, 125);
});

test('a rollback to the previous revision is refused if another deployment came first', async (t) => {
  const { cli, does, refuses, history, other } = await deployed(t);
  await does('stack deploy -c - shop', SECOND);
  const third = SECOND.replace('nginx:2', 'nginx:3');
  cli.interceptors.set('stack.apply', (call) => other.does('stack deploy -c - shop', third).then(call));
  assert.match(await refuses('stack rollback shop'), /shop was modified concurrently/);
  assert.equal(await history(), '1:deploy\n2:deploy\n3:deploy\n');
});

test('inspect shows the revision, the objects and the drift', async (t) => {
  const { run, does } = await deployed(t);
  await does('service scale -d shop_web=2');
  assert.match(
    await does('stack inspect --pretty shop'),
    /^Name: +shop\nRevision: +1\n.*Services: +shop_db, shop_web\nDrifted: +shop_web\n/s,
  );
  assert.equal(await does('stack inspect -f {{.revision}} shop'), '1\n');
  const { exitCode, stdout, stderr } = await run('stack inspect none shop');
  assert.deepEqual([exitCode, (JSON.parse(stdout) as { id: string }[]).map(({ id }) => id)], [1, ['shop']]);
  assert.match(stderr, /none/);
});

test('a stack without services is not listed, but is mentioned and can be rolled back', async (t) => {
  const { run, does } = await deployed(t);
  await does('service rm shop_web shop_db');
  const { stdout, stderr } = await run('stack ls');
  assert.equal(stdout, 'NAME   SERVICES\n');
  assert.match(stderr, /Stack shop has a history but no services/);

  assert.match(
    await does('stack rollback shop --to 1'),
    /Creating service shop_db\nCreating service shop_web/,
  );
});

test('rm keeps and reports an object that another service uses', async (t) => {
  const { run, does } = await deployed(t);
  await does('service create -d --name reader --secret shop_key busybox');
  const { exitCode, stdout, stderr } = await run('stack rm shop');
  assert.equal(
    stdout,
    'Removing service shop_db\nRemoving service shop_web\nRemoving config shop_site\nRemoving network shop_default\n',
  );
  assert.match(stderr, /^Error: .*shop_key.*reader/);
  assert.equal(exitCode, 1);
});

test('older managers get the file without its newer keys, and the new commands name them', async () => {
  const cli = new TestCli();
  const { run, refuses } = commandsOf(cli);
  const file = 'services: {web: {image: a, depends_on: [db]}, db: {image: b}}';
  const { exitCode, stderr } = await run('stack deploy --strict -c - shop', file);
  assert.match(
    stderr,
    /^warning: service shop_web: depends_on is ignored until the cluster is at feature level 3/,
  );
  assert.deepEqual([exitCode, cli.api.service('shop_web').spec.dependsOn], [0, undefined]);
  for (const words of [
    'diff -c -',
    'history',
    'rollback',
    'inspect',
    'deploy -c - --atomic',
    'deploy -c - --plan 1',
  ])
    assert.match(
      await refuses(`stack ${words} shop`, file),
      /needs feature level 3; upgrade swarmd on these managers first: alpha\n/,
    );
});

test('the export of a stack deploys without a change, and an earlier revision returns to it', async (t) => {
  const { does, refuses } = commandsOf(await ManagedCli.start(t));
  await does('stack deploy -c - shop', FIRST);
  await does('stack deploy -c - --prune shop', SECOND);
  const history = await does('stack history shop --format {{.Revision}}');
  await does('stack deploy -c - --prune', await does('stack export shop'));
  assert.equal(await does('stack history shop --format {{.Revision}}'), history);
  assert.match(await does('stack export shop --revision 1'), /image: nginx:1\n[^]*content: one\n/);
  assert.match(await refuses('stack export shap'), /nothing found in stack: shap\. Did you mean/);
});

test('--privileged, --pull and --runtime are set and reset by flags', async (t) => {
  const { does, refuses } = commandsOf(await ManagedCli.start(t));
  const settings = async (): Promise<unknown[]> => {
    const { task } = JSON.parse(await does('service inspect a.b'))[0].spec;
    return [task.container.privileged, task.container.pullPolicy, task.engineRuntime];
  };
  await does('service create -d --name a.b --privileged --pull daily --runtime nvidia nginx');
  await does('service update -d --user 1 a.b');
  assert.deepEqual(await settings(), [true, 'daily', 'nvidia']);
  await does('service update -d --privileged=false --pull default --runtime docker a.b');
  assert.deepEqual(await settings(), [undefined, undefined, undefined]);
  assert.match(await refuses('service update -d --pull often a.b'), /--pull: invalid pull policy 'often'/);
});

test('on a terminal, services that are not up are redrawn below those that are', async () => {
  const cli = new TestCli();
  cli.isTty = true;
  const screen: string[] = [];
  const text = await commandsOf(cli).does(
    'stack deploy --detach=false -c - shop',
    'services: {a: {image: a}, b: {image: b}}',
  );
  assert.match(text, /shop_a: 1 out of 1 tasks; verifying\n/);
  for (const part of text.split('\u001B[')) {
    const up = /^(\d+)A/.exec(part)?.[1];
    if (up !== undefined) screen.splice(-Number(up));
    else if (part.startsWith('2K')) screen.push(part.slice(2).trim());
  }
  assert.deepEqual(screen.toSorted(), ['shop_a: running', 'shop_b: running']);
});

test('several problems that the managers find are printed one per line', async (t) => {
  const { refuses } = commandsOf(await ManagedCli.start(t));
  const file =
    'services: {web: {image: x, secrets: [a, b]}}\nsecrets: {a: {external: true}, b: {external: true}}';
  assert.match(
    await refuses('stack deploy -c - shop', file),
    /cannot be deployed:\n {2}.*secret not found: a .*\n {2}.*secret not found: b .*\n$/,
  );
});

test('a diff leaves out the labels that no file has', () => {
  const labels = ['tier', 'swarmd.pause-on-failure', 'swarmd.preferred-node'];
  const fields = labels.map((label) => ({ path: ['labels', label], new: 'x' }));
  const shown = withoutInternalLabels({ kind: 'service', name: 'web', action: 'update', fields });
  assert.deepEqual(shown.fields, fields.slice(0, 1));
});

test('a diff shows the details that are all that changed in an item of a list', () => {
  const serviceOf = (settings: string): ServiceSpec => {
    const declared = 'secrets: {a: {content: x}, b: {content: y}}\nnetworks: {n: {}}';
    return load(`services: {web: {image: web, ${settings}}}\n${declared}`, { stack: 's' }).services[0]!;
  };
  for (const [before, after, line] of [
    [
      'secrets: [a, b]',
      'secrets: [{source: a, x-variable: KEY}, b]',
      'secrets: [s_a (target: a), s_b] -> [s_a (x-variable: KEY), s_b]',
    ],
    [
      'secrets: [a]',
      'secrets: [{source: a, mode: 0o400}]',
      'secrets: [s_a (mode: 0444)] -> [s_a (mode: 0400)]',
    ],
    [
      'networks: [n]',
      'networks: {n: {aliases: [www]}}',
      'networks: [s_n (aliases: ["web"])] -> [s_n (aliases: ["www","web"])]',
    ],
  ] as const) {
    const fields = serviceFields(serviceOf(before), serviceOf(after));
    assert.deepEqual(fieldLines({ kind: 'service', fields }), [line]);
  }
});
