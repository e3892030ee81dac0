/**
 * A command does not replace a stack's values by accident, wherever they come from and wherever they go (ADR 174).
 * @needs git
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { failedPrecondition } from '../../../../src/base/errors.ts';
import { aTeam, FOLLOW, NO_TASKS, PRODUCTION, STAGING, UP } from '../../../support/fixtures/team.ts';

const PASSWORD_REFUSAL = /(?:change|differ): PASSWORD\n[^]*add -p shop/;
const IN_VARIABLE = 'environment: {PASSWORD: "${PASSWORD:-none}"}';
const USES = [
  ['a variable', IN_VARIABLE],
  ['a variable that is passed on', 'environment: [PASSWORD]'],
  ['a flag', 'command: "serve --requirepass ${PASSWORD:-none}"'],
  ['an argument', 'command: [serve, "${PASSWORD}"]'],
] as const;

/** Only `db` has the setting. */
async function aShop(t: TestContext, setting: string, rest = '') {
  const team = await aTeam(t);
  const compose = `services:
  web: {image: web, ${NO_TASKS}, depends_on: [db]}
  db: {image: db, ${NO_TASKS}, ${setting}}
${rest}`;
  const checkOut = (directory: string, files = {}) => {
    const repository = team.clone(directory);
    team.enter(directory, { 'compose.yaml': compose, ...files });
    return repository;
  };
  /** Passes if the command gets as far as its job. */
  const job = async (...args: string[]): Promise<void> => {
    team.cli.interceptors.set('service.create', () => Promise.reject(failedPrecondition('enough')));
    assert.match(await team.run(['compose', ...args], 1), /enough/);
  };
  return { ...team, checkOut, job, repository: checkOut('shop') };
}

for (const [use, setting, rest] of [
  ...USES,
  ['a secret', 'secrets: [password]', 'secrets: {password: {environment: PASSWORD}}'],
])
  test(`a shell without the password does not replace it in ${use}`, async (t) => {
    const { cli, checkOut, run, setData, store } = await aShop(t, setting, rest);
    for (const password of ['first', 'second']) {
      cli.env['PASSWORD'] = password;
      await run(UP, 0, 'n');
    }
    setData('shop');
    const { spec } = store.byName('service', 'shop_db') ?? assert.fail();
    delete cli.env['PASSWORD'];
    const refusal = rest ? /PASSWORD/ : /before: PASSWORD from the shell; now: not set[^]*add -p shop/;
    for (const command of [UP, ['compose', 'run', '--rm', 'web']])
      assert.match(await run(command, 1), refusal);
    checkOut('laptop/shop', { '.env': 'PASSWORD=third' });
    assert.match(await run(UP, 1), refusal);
    assert.deepEqual(store.byName('service', 'shop_db')?.spec, spec);
    await run(['down']);
    assert.match(await run(UP, 1), refusal);
    await run([...UP, '-p', 'shop']);
    await run(UP, 0, 'n');
  });

test('after down, another clone does not replace a password that only a secret has', async (t) => {
  const { checkOut, enter, run, setData } = await aShop(t, 'secrets: [pw]', 'secrets: {pw: {file: .env.pw}}');
  for (const password of ['first', 'PLANTED3']) {
    enter('shop', { '.env.pw': password });
    await run(UP);
  }
  setData('shop');
  await run(['down']);
  checkOut('laptop/shop', { '.env.pw': 'PLANTED4' });
  for (const command of [UP, ['compose', 'run', '--rm', 'web']])
    assert.match(await run(command, 1), /(?:change|differ): shop_pw\n[^]*add -p shop/);
  checkOut('desk/shop', { '.env.pw': 'PLANTED3' });
  await run(UP, 0, 'n');
});

test('a volume that its node has yet to report keeps its password too', async (t) => {
  const { checkOut, enter, run, setData } = await aShop(t, IN_VARIABLE);
  enter('shop', { '.env': 'PASSWORD=first' });
  await run(UP);
  setData('shop', true, false);
  await run(['down']);
  checkOut('laptop/shop', { '.env': 'PASSWORD=second' });
  assert.match(await run(UP, 1), PASSWORD_REFUSAL);
});

test('a shell need not have what the command does not replace', async (t) => {
  const { cli, checkOut, job, run, setData } = await aShop(t, IN_VARIABLE);
  setData('shop', false);
  cli.env['PASSWORD'] = 'PLANTED1';
  await run(UP);
  delete cli.env['PASSWORD'];
  await run([...UP, '--no-deps', 'web'], 0, 'n');
  await run([...UP, '--no-recreate'], 0, 'n');
  await job('run', '--no-deps', 'web');
  checkOut('laptop/shop', { '.env': 'PASSWORD=PLANTED1' });
  await run(UP, 0, 'n');
});

test('a missing setting of the shell asks, unless its default is back in the same directory', async (t) => {
  const { cli, checkOut, run } = await aShop(t, 'environment: {HOST: "${HOST}", DEBUG: "${DEBUG:-0}"}');
  const up = (shell: object, exitCode: number, answer?: string): Promise<string> => {
    Object.assign(cli.env, { HOST: undefined, DEBUG: undefined }, shell);
    return run(UP, exitCode, answer);
  };
  await up({ HOST: 'a', DEBUG: '1' }, 0);
  assert.match(await up({}, 1, 'n'), /before: HOST from the shell/);
  await up({ HOST: 'a' }, 0, 'n');
  await up({ HOST: 'a', DEBUG: '1' }, 0, 'n');
  checkOut('laptop/shop');
  assert.match(await up({ HOST: 'b' }, 1, 'n'), /before: DEBUG from the shell/);
  assert.match(await up({}, 0), /warning: stack shop .*\n.*DEBUG, HOST from the shell/);
});

for (const [use, setting] of USES)
  test(`another --env-file does not replace the password in ${use}`, async (t) => {
    const { enter, run, setData } = await aShop(t, setting);
    enter('shop', {
      '.env.production': 'PASSWORD=live',
      '.env.staging': 'PASSWORD=trial',
      'copy.env': 'PASSWORD=live',
    });
    await run([...UP, ...PRODUCTION]);
    setData('shop');
    for (const verb of ['up', 'restart', 'run web'])
      assert.match(await run(['compose', ...STAGING, ...verb.split(' ')], 1), PASSWORD_REFUSAL);
    await run(['down']);
    assert.match(await run([...UP, ...STAGING], 1), PASSWORD_REFUSAL);
    await run([...UP, '--env-file', 'copy.env']);
  });

test("a flag shows a password that its variable's name does not", async (t) => {
  const { enter, run } = await aShop(t, 'command: "serve --requirepass ${REDIS} --port ${PORT}"');
  const variables = {
    '.env': 'REDIS=a\nPORT=1',
    'port.env': 'REDIS=a\nPORT=2',
    'other.env': 'REDIS=b\nPORT=1',
  };
  enter('shop', variables);
  await run(UP);
  assert.match(await run([...UP, '--env-file', 'other.env'], 1), /change: --requirepass\n/);
  await run([...UP, '--env-file', 'port.env']);
});

for (const hasVolume of [true, false])
  test(`after down of a followed stack ${hasVolume ? 'with' : 'without'} a volume, up and run compare its branch, files and values`, async (t) => {
    const { enter, repository, run, setData } = await aShop(t, IN_VARIABLE);
    await run([...FOLLOW, '--branch', 'main', ...PRODUCTION]);
    if (hasVolume) setData('shop');
    await run(['down']);
    for (const flags of [STAGING, []])
      for (const verb of ['up', 'run web'])
        assert.match(await run(['compose', ...flags, ...verb.split(' ')], 1), PASSWORD_REFUSAL);
    enter('shop', { 'other.yaml': 'services: {web: {image: web}}' });
    assert.match(await run([...UP, ...PRODUCTION, '-f', 'other.yaml'], 1, 'n'), /now: other.yaml/);
    repository.git('switch', '-c', 'staging');
    assert.match(await run([...UP, ...PRODUCTION], 1, 'n'), /branch main; now: branch staging/);
    repository.git('switch', 'main');
    assert.doesNotMatch(await run([...UP, ...PRODUCTION], 0, 'n'), /warning: stack/);
  });

test('a followed stack without values remembers its branch after down', async (t) => {
  const { repository, run, setData } = await aShop(t, 'user: a');
  await run([...FOLLOW, '--branch', 'main']);
  setData('shop');
  await run(['down']);
  repository.git('switch', '-c', 'staging');
  for (const command of [UP, [...FOLLOW, '--branch', 'staging']])
    assert.match(await run(command, 1, 'n'), /branch main; now: branch staging/);
});

for (const isPartial of [true, false])
  test(`run from another clone gives ${isPartial ? 'a partly deployed' : 'a removed'} stack no database with another password`, async (t) => {
    const { checkOut, enter, job, run, running, setData } = await aShop(t, IN_VARIABLE);
    enter('shop', { '.env': 'PASSWORD=PLANTED1' });
    await run(UP);
    setData('shop');
    await run(['down']);
    if (isPartial) await run([...UP, '--no-deps', 'web']);
    checkOut('laptop/shop', { '.env': 'PASSWORD=PLANTED2' });
    assert.match(await run(['compose', 'run', '--build', 'web'], 1), PASSWORD_REFUSAL);
    await job('run', '--build', '--no-deps', 'web');
    assert.equal(running('shop_db'), undefined);
    enter('laptop/shop', { '.env': 'PASSWORD=PLANTED1' });
    await job('run', '--build', 'web');
    assert.equal(running('shop_db'), 'PASSWORD=PLANTED1');
  });

test('stack deploy has the images pulled first if it waits', async (t) => {
  const { cli, run, store } = await aShop(t, 'user: a');
  cli.interceptors.set('stack.pull', () => Promise.resolve({ problem: 'the disk is full' }));
  const deploy = ['stack', 'deploy', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop'];
  assert.match(await run([...deploy, '--detach=false'], 1), /the disk is full; nothing was changed/);
  assert.equal(store.count('service'), 0);
  await run(deploy);
});

for (const [use, setting, rest] of [
  ...USES,
  ['a URL', 'environment: {DATABASE: "postgres://app:${PASSWORD}@db/app"}'],
  ['a secret', 'secrets: [PASSWORD]', 'secrets: {PASSWORD: {environment: PASSWORD}}'],
])
  test(`another clone neither replaces the password in ${use}, nor deletes its data`, async (t) => {
    const { checkOut, cli, enter, run, setData, store } = await aShop(t, setting, rest);
    const refused = async (...verbs: string[]): Promise<void> => {
      for (const verb of verbs)
        assert.match(
          await run(['compose', ...verb.split(' '), ...(verb === 'up' ? UP.slice(1) : [])], 1),
          /another directory; now: this directory\n.*PASSWORD[^]*add -p shop/,
        );
    };
    enter('shop', { '.env': 'PASSWORD=live' });
    await run(UP);
    setData('shop');
    const { spec } = store.byName('service', 'shop_db') ?? assert.fail();
    checkOut('staging/shop', { '.env': 'PASSWORD=trial' });
    await refused('up', 'down -v');
    assert.deepEqual(store.byName('service', 'shop_db')?.spec, spec);

    checkOut('job/shop', { '.env': 'PASSWORD=live' });
    assert.doesNotMatch(await run(UP, 0, 'n'), /warning: stack/);
    enter('job/shop', { '.env': 'PASSWORD=edited' });
    await run(UP, 0, 'n');
    enter('shop');
    cli.env['PASSWORD'] = 'rotated';
    await run(UP, 0, 'n');
    delete cli.env['PASSWORD'];
    await run([...UP, '-p', 'shop']);
    if (rest) return;

    await run(['down']);
    enter('staging/shop');
    await refused('up', 'run db', 'down -v');
    assert.equal(store.count('service'), 0);
    enter('job/shop', { '.env': 'PASSWORD=live' });
    await run(['down', '-v'], 0, 'n');
  });

const [LIVE, TRIAL] = [{ '.env': 'PASSWORD=PLANTED1' }, { '.env': 'PASSWORD=PLANTED2' }];

test('another clone may add a password or a secret, and change a setting', async (t) => {
  const { checkOut, enter, run } = await aShop(t, 'environment: {MODE: a}');
  await run(UP);
  checkOut('job/shop', LIVE);
  enter('job/shop', {
    'compose.override.yaml': `services: {db: {environment: {MODE: b, PASSWORD: $PASSWORD}, secrets: [key]}}
secrets: {key: {environment: PASSWORD}}`,
  });
  assert.doesNotMatch(
    await run([...UP, '-f', 'compose.yaml', '-f', 'compose.override.yaml']),
    /values that change/,
  );
});

test('another clone neither replaces nor deletes the password that a followed stack keeps', async (t) => {
  const { checkOut, enter, followed, run } = await aShop(t, IN_VARIABLE);
  const follow = [...FOLLOW, '--env-file', '.env'];
  for (const files of [{ '.env': 'PASSWORD=PLANTED0' }, LIVE]) {
    enter('shop', files);
    await run(follow, 0, 'n');
  }
  checkOut('staging/shop', TRIAL);
  for (const command of [follow, ['down', '-v']]) assert.match(await run(command, 1), PASSWORD_REFUSAL);
  assert.match(await run(['down']), /stack shop no longer follows https:.*\n.*again: swarmd up --follow/);
  for (const command of [follow, ['down', '-v']]) assert.match(await run(command, 1), PASSWORD_REFUSAL);
  assert.equal(followed()[1], 'PLANTED1');

  checkOut('job/shop', { '.env': 'PASSWORD=PLANTED1\nMODE=a' });
  await run(follow, 0, 'n');
  enter('staging/shop');
  await run([...follow, '-e', 'PASSWORD=PLANTED3'], 0, 'n');
  await run([...follow, '-p', 'shop']);
  assert.equal(followed()[1], 'PLANTED2');
});

test('another clone does not begin to follow with its own password', async (t) => {
  const { checkOut, enter, run } = await aShop(t, IN_VARIABLE);
  enter('shop', LIVE);
  await run(UP);
  checkOut('staging/shop', TRIAL);
  assert.match(await run(FOLLOW, 1), PASSWORD_REFUSAL);
  enter('staging/shop', LIVE);
  await run(FOLLOW);
});

for (const flags of [[], ['--no-deps']])
  test(`no rollback returns to the revision of "${['run', ...flags].join(' ')}"`, async (t) => {
    const { enter, job, run, running, setData, store } = await aShop(t, IN_VARIABLE);
    const rollback = ['stack', 'rollback', '--detach', 'shop'];
    setData('shop', false);
    enter('shop', LIVE);
    await job('run', ...flags, 'web');
    await run([...UP, '--atomic']);
    assert.equal(store.get('stack', 'shop')?.atomic?.previous, 0);
    assert.match(await run(rollback, 1), /has no revision to go back to/);
    assert.match(await run([...rollback, '--to', '1'], 1), /made by "compose run"/);
    assert.equal(store.count('service'), 2);

    // `up` makes a release of what `run` has deployed, even if nothing is left to change.
    enter('shop', TRIAL);
    await job('run', ...flags, 'web');
    await run(UP);
    await run(rollback);
    assert.equal(running('shop_db'), 'PASSWORD=PLANTED1');
  });

for (const [use, setting, rest] of [
  ['a config', 'configs: [site]', 'configs: {site: {content: "login ${TOKEN}"}}'],
  ['an argument', 'command: [login, "${TOKEN}"]'],
  ['a quoted word', 'command: "sh -c \'cli -a${TOKEN} ping\'"'],
  ['a health check', 'healthcheck: {test: [CMD, cli, -a, "${TOKEN}"]}'],
  ['a variable with another name', 'environment: ["LOGIN=me/${TOKEN}"]'],
  ['a label', 'labels: {login: "${TOKEN}"}'],
])
  test(`no diff or record has a password that a variable has put into ${use}`, async (t) => {
    const { cli, enter, run } = await aShop(t, setting, rest);
    // `run` fails on any output with such a value.
    for (const token of ['PLANTED3', 'PLANTED4']) {
      cli.env['TOKEN'] = token;
      await run([...UP, '--dry-run']);
      await run(UP);
    }
    delete cli.env['TOKEN'];
    enter('shop', { 'compose.yaml': `services: {db: {image: db, ${NO_TASKS}, user: visible}}` });
    assert.match(await run([...UP, '-p', 'shop']), /visible/);
    for (const format of ['text', 'json'])
      await run(['stack', 'diff', 'shop', '--to', '1', '--format', format]);
    await run(['stack', 'rollback', 'shop', '--detach']);
  });

test('a variable with a telling name hides only the settings that got its value', async (t) => {
  const { cli, enter, run } = await aShop(t, 'user: a');
  Object.assign(cli.env, { AUTH_ENABLED: 'true', DB_PASSWORD: 'postgres' });
  const up = (version: number): Promise<string> => {
    enter('shop', {
      'compose.yaml': `services: {db: {image: "postgres:${version}", ${NO_TASKS}, command: [serve, "\${AUTH_ENABLED}", v${version}],
  environment: {DB_PASSWORD: "\${DB_PASSWORD}", ENGINE: postgres${version}}}}`,
    });
    return run(UP);
  };
  await up(16);
  const diff = await up(17);
  for (const shown of ['postgres:17', 'v17', 'postgres17']) assert.ok(diff.includes(shown), diff);
});
