/**
 * One environment or application does not replace another by accident, by any command that deploys (ADR 174).
 * @needs git
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempDisposableSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { failedPrecondition } from '../../../../src/base/errors.ts';
import { keptValues } from '../../../../src/manager/controllers/follow/values.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import {
  aTeam,
  COMPOSE,
  FILES,
  FOLLOW,
  NO_TASKS,
  PRODUCTION,
  STAGING,
  UP,
  URL,
} from '../../../support/fixtures/team.ts';
import type { TestRepository } from '../../../support/git-repository.ts';

test('another branch with its own values needs -p, also after down, and the printed command undoes it', async (t) => {
  const { clone, run, followed } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, '--branch', 'main', ...PRODUCTION]);
  const staging = [...FOLLOW, '--branch', 'staging', ...STAGING];
  const refusal = await run(staging, 1);
  assert.match(
    refusal,
    /\+ service shop_web[^]*branch main; now: branch staging[^]*PASSWORD[^]*add -p shop\n/,
  );
  await run([...staging, '--yes'], 1, 'y');
  assert.match(await run([...staging, '--dry-run']), /would be refused/);
  await run([...FOLLOW, '--branch', 'main', ...STAGING], 1);
  await run([...FOLLOW, '--branch', 'staging', '-e', 'PASSWORD=other'], 1);
  assert.doesNotMatch(await run([...staging, '-p', 'shop-staging'], 0, 'n'), /y\/N|warning: stack/);
  assert.deepEqual(followed(), ['main', 'PLANTED1']);

  const [, undo = ''] = /previous PASSWORD: swarmd (.*)/.exec(await run([...staging, '-p', 'shop'])) ?? [];
  assert.deepEqual(followed(), ['staging', 'PLANTED2']);
  await run([...undo.split(' '), '--no-wait']);
  assert.deepEqual(followed(), ['main', 'PLANTED1']);
  await run([...FOLLOW, '--branch', 'main', ...STAGING], 1);

  await run(['stack', 'unfollow', 'shop']);
  await run(['down']);
  await run(staging, 1);
  await run([...FOLLOW, '--branch', 'main', ...PRODUCTION], 0, 'n');
});

test('another branch with the same values asks on a terminal, and warns in a script', async (t) => {
  const { clone, run, followed } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, '--branch', 'main', ...PRODUCTION]);
  const next = [...FOLLOW, '--branch', 'next', ...PRODUCTION];
  for (const answer of ['', 'n']) assert.match(await run([...next, '-p', 'shop'], 1, answer), /\[y\/N\]/);
  assert.deepEqual(followed(), ['main', 'PLANTED1']);
  await run(next, 0, 'y');
  assert.doesNotMatch(await run([...FOLLOW, '--branch', 'third', '--yes'], 0, 'n'), /y\/N/);
  assert.match(
    await run([...FOLLOW, '--branch', 'main']),
    /warning: stack shop .*\n.*third; now: branch main/,
  );
});

for (const [where, flags] of [
  ['.', []],
  ['.', ['-f', 'compose.yaml']],
  ['deploy', []],
  ['deploy', ['-f', 'compose.yaml']],
] as const)
  test(`a link to ${where} of a release stays the same project, also for --follow ${flags.join(' ')}`, async (t) => {
    const { cli, clone, enter, run, store } = await aTeam(t);
    for (const release of ['release1', 'release2']) {
      const repository = clone(release);
      enter(release, { 'deploy/compose.yaml': COMPOSE });
      repository.commit('Add a directory');
      enter(join(release, where), { '.env': 'PASSWORD=PLANTED1' });
      const link = join(dirname(repository.path), 'live');
      symlinkSync(cli.cwd, `${link}.new`);
      renameSync(`${link}.new`, link);
      cli.env['PWD'] = link;
      assert.doesNotMatch(await run([...UP, ...flags]), /warning: stack/);
      assert.equal(store.get('stack', 'live')?.deployedFrom?.repository, URL);
    }
    assert.match(await run([...FOLLOW, ...flags]), /not in git: PASSWORD/);
    assert.deepEqual(
      Array.from(store.all('source'), ({ id, spec }) => [id, spec.composeFiles]),
      [['live', where === '.' && flags.length === 0 ? [] : [join(where, 'compose.yaml')]]],
    );
  });

test('behind a link, a pipe keeps its values, and --secret-file finds what the shell finds', async (t) => {
  const { cli, clone, run, running, store } = await aTeam(t);
  const { path } = clone('releases/1');
  cli.env['PWD'] = join(path, '../../live');
  symlinkSync(path, cli.env['PWD']);
  writeFileSync(join(path, '../key'), 'k');
  const piped = (name: string): string[] => {
    const pipe = join(path, '..', name);
    execFileSync('mkfifo', [pipe]);
    // Like the pipe of `<(…)`, it is empty for every later reader.
    const writer = spawn('sh', [
      '-c',
      'echo PASSWORD=PLANTED1 >"$0"; for _ in $(seq 50); do sleep 0.1; : >"$0"; done',
      pipe,
    ]);
    t.after(() => writer.kill());
    return ['--env-file', pipe];
  };
  await run([...UP, ...piped('first')]);
  assert.equal(running('live_web'), 'PASSWORD=PLANTED1');
  await run([...FOLLOW, ...piped('second'), '--secret-file', 'key=../key']);
  const { variables, files } = keptValues(store, 'live');
  assert.deepEqual([variables['PASSWORD'], Object.keys(files)], ['PLANTED1', ['key']]);
});

test('an env_file that was also sent as variables is no difference to the same files', async (t) => {
  const { clone, enter, run } = await aTeam(t);
  const repository = clone('shop');
  const compose = `services: {web: {image: web, env_file: .env.app, ${NO_TASKS}}}`;
  enter('shop', { 'compose.yaml': compose, '.env.app': 'API_KEY=PLANTED1' });
  repository.commit('Read a file');
  await run([...FOLLOW, '--secret-file', '.env.app']);
  await run(['stack', 'values', 'shop', '--env-file', '.env.app']);
  await run(['down']);
  enter('shop', { '.env.app': 'API_KEY=PLANTED2' });
  assert.match(await run(UP, 1), /change: \.env\.app\n/);
  enter('shop', {
    '.env.app': 'API_KEY=PLANTED1',
    'compose.yaml': compose.replace('web,', '"web:x$API_KEY",'),
  });
  assert.match(await run(UP, 1), /change: API_KEY\n/);
  enter('shop', { 'compose.yaml': compose });
  await run(UP);
});

test('a script moves a stack to the next tag, with new values, unasked', async (t) => {
  const { clone, run } = await aTeam(t);
  clone('shop');
  for (const tag of ['v1.9', 'v1.10', '2027-01-rc', 'v*'])
    assert.doesNotMatch(
      await run([...FOLLOW, '--tag', tag, ...PRODUCTION, '-e', `VERSION=${tag}`], 0, 'n'),
      /warning: stack/,
    );
  for (const tag of ['staging', 'v*-rc*']) await run([...FOLLOW, '--tag', tag, '-e', 'PASSWORD=other'], 1);
});

test("by hand, a followed stack takes a developer's values only with its name", async (t) => {
  const { clone, run, running } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, ...PRODUCTION]);
  for (const flags of [[], STAGING]) assert.match(await run([...UP, ...flags], 1), /change: PASSWORD\n/);
  await run([...UP, ...PRODUCTION], 1, 'n');
  const deploy = ['stack', 'deploy', '--resolve-image', 'never', '-c', 'compose.yaml', 'shop'];
  assert.match(await run(deploy, 1, 'n'), /\+ service shop_web[^]*y\/N/);
  assert.equal(running(), undefined);
  assert.match(await run([...UP, ...PRODUCTION]), /now: the files on this machine/);
  await run([...UP, ...STAGING, '-p', 'shop']);
  assert.equal(running(), 'PASSWORD=PLANTED2');
});

test('stack deploy --follow asks before it changes the branch', async (t) => {
  const { run, followed } = await aTeam(t);
  const follow = ['stack', 'deploy', '--resolve-image', 'never', '--follow', URL, 'shop', '--branch'];
  await run([...follow, 'main'], 0, 'n');
  assert.match(await run([...follow, 'staging'], 1, 'n'), /web:main.*web:staging[^]*y\/N/);
  assert.equal(followed()[0], 'main');
  await run([...follow, 'staging']);
});

test('up notices another branch and other files, but not a colleague or a new password in its checkout', async (t) => {
  const { clone, enter, run, running, store } = await aTeam(t);
  clone('shop', URL.replace('//', '//ci:PLANTED@'));
  await run([...UP, ...PRODUCTION], 0, 'n');
  assert.equal(store.get('stack', 'shop')?.deployedFrom?.repository, URL);
  for (const flags of [[], STAGING]) assert.match(await run([...UP, ...flags], 1), /change: PASSWORD\n/);
  const colleague = clone('laptop/shop', 'git@git.example.invalid:fork/shop');
  await run([...UP, ...PRODUCTION], 0, 'n');
  enter('laptop/shop', { '.env.production': 'PASSWORD=PLANTED3', 'other.yaml': COMPOSE });
  await run([...UP, ...PRODUCTION], 0, 'n');
  assert.equal(running(), 'PASSWORD=PLANTED3');
  assert.match(await run([...UP, ...PRODUCTION, '-f', 'other.yaml'], 1, 'n'), /now: other.yaml/);
  colleague.git('switch', '-c', 'experiment');
  assert.match(await run([...UP, ...PRODUCTION], 1, 'n'), /now: branch experiment/);
  await run([...UP, ...PRODUCTION]);
});

test('another application under the same derived name needs -p', async (t) => {
  const { clone, enter, run, store } = await aTeam(t);
  const other = /runs another application/;
  const app = (image: string, command = 'serve') => ({
    'compose.yaml': `services: {web: {image: "${image}", command: ${command}}, db: {image: db, command: ${command}}}`,
  });
  enter('shop/app', app('shop:1'));
  await run(UP);
  enter('next/app', app('shop:2'));
  await run(UP, 0, 'n');
  for (const files of [app('blog'), app('shop:2', 'blog')]) {
    enter('blog/app', files);
    assert.match(await run(UP, 1), other);
  }
  enter('next/app', app('rewritten'));
  await run(UP, 0, 'n');

  clone('one');
  enter('one/shop/deploy', FILES);
  await run(UP);
  enter('one/blog/deploy', FILES);
  assert.match(await run(UP, 1), other);
  assert.match(await run([...FOLLOW, '-f', 'compose.yaml'], 1), other);
  clone('two', URL.replace('shop', 'blog'));
  enter('two/shop/deploy', FILES);
  assert.match(await run(UP, 1), other);
  assert.match(await run([...FOLLOW.with(-1, URL.replace('shop', 'blog')), '-f', 'compose.yaml'], 1), other);
  assert.equal(store.count('source'), 0);
  await run([...UP, '-p', 'deploy']);
});

test('a stack from stack deploy is kept from another application of its name', async (t) => {
  const { enter, run } = await aTeam(t);
  const app = (image: string) => ({ 'compose.yaml': `services: {web: {image: "${image}"}}` });
  enter('shop/app', app('shop:1'));
  await run(['stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', 'compose.yaml', 'app']);
  enter('blog/app', app('blog'));
  for (const command of [UP, ['down', '-v']]) assert.match(await run(command, 1), /runs another application/);
  enter('next/app', app('shop:2'));
  await run(UP, 0, 'n');
});

test('--env-file also replaces the kept file that a service reads', async (t) => {
  const { clone, enter, run, store } = await aTeam(t);
  clone('shop');
  const files = { 'compose.yaml': 'services: {web: {image: web, env_file: conf/.env.prod}}' };
  enter('shop', { ...files, 'conf/.env.prod': 'KEY=leaked' });
  await run(FOLLOW);
  const kept = (): string => atob(keptValues(store, 'shop').files['conf/.env.prod']?.data ?? '');
  enter('shop/conf', { '.env.prod': 'KEY=fresh' });
  await run(['stack', 'values', 'shop', '-d', '--env-file', '.env.prod']);
  assert.equal(kept(), 'KEY=fresh');
  await run(['stack', 'values', 'shop', '-d', '--previous-values']);
  assert.equal(kept(), 'KEY=leaked');
});

test('a script may write its new values to another temporary directory each time', async (t) => {
  const { clone, run, running } = await aTeam(t);
  clone('shop');
  const deploy = async (name: string, password: string, exitCode = 0): Promise<void> => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-job-'));
    writeFileSync(join(directory.path, name), `PASSWORD=${password}`);
    await run([...UP, '--env-file', join(directory.path, name)], exitCode);
  };
  await deploy('production.env', 'one');
  await deploy('production.env', 'two');
  await deploy('staging.env', 'three', 1);
  assert.equal(running(), 'PASSWORD=two');
});

for (const deploy of [UP, FOLLOW])
  test(`no verb changes a ${deploy === UP ? 'deployed' : 'followed'} stack with another environment's flags, unless it is named`, async (t) => {
    const { clone, enter, run, running } = await aTeam(t);
    clone('shop');
    enter('shop', { 'other.yaml': 'services: {web: {image: web}}' });
    await run([...deploy, ...PRODUCTION]);
    if (deploy === FOLLOW) await run([...UP, '-p', 'shop', ...PRODUCTION]);
    for (const verb of ['down -v', 'down web', 'rm -sf', 'stop', 'restart', 'kill', 'pause', 'scale web=0'])
      assert.match(
        await run(['compose', ...STAGING, ...verb.split(' ')], 1),
        /before: .env.production; now: .env.staging\n.*PASSWORD\n.*add -p shop;/,
      );
    await run(['down', '-v', '-f', 'other.yaml'], 1);
    assert.match(await run(['down', '-f', 'other.yaml'], 1, 'n'), /y\/N/);
    assert.equal(running(), 'PASSWORD=PLANTED1');
    assert.match(await run(['compose', '-f', 'other.yaml', 'rm']), /warning: stack shop/);
    for (const flags of [[], PRODUCTION, ['-f', './compose.yaml'], [...STAGING, '-p', 'shop']])
      assert.doesNotMatch(await run(['compose', ...flags, 'rm'], 0, 'n'), /another/);
  });

test("the values that down leaves are not deleted with another environment's flags", async (t) => {
  const { clone, run, followed } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, ...PRODUCTION]);
  await run(['down', ...PRODUCTION]);
  assert.match(await run(['down', '-v', ...STAGING], 1), /add -p shop;/);
  assert.equal(followed()[1], 'PLANTED1');
});

test("a .env that is sent beside another environment's file is named, with the flag that replaces it", async (t) => {
  const { clone, enter, run, store } = await aTeam(t);
  const repository = clone('shop');
  repository.commit('Read .env', { 'compose.yaml': 'services: {web: {image: web, env_file: .env}}' });
  enter('shop', { '.env': 'PASSWORD=PLANTED1\nLIVE=PLANTED3' });
  const [, flag = ''] = /your .env is sent too.* add (.*)/.exec(await run([...FOLLOW, ...STAGING])) ?? [];
  assert.doesNotMatch(await run([...FOLLOW, ...STAGING, ...flag.split(' ')]), /is sent too/);
  assert.equal(atob(keptValues(store, 'shop').files['.env']?.data ?? ''), FILES['.env.staging']);
  assert.doesNotMatch(await run(FOLLOW), /--env-file/);
  assert.doesNotMatch(await run([...FOLLOW, '-p', 'production']), /is sent too/);
});

test('a variable that its file has lost is named, with the command that removes it', async (t) => {
  const { clone, enter, run, store } = await aTeam(t);
  clone('shop');
  enter('shop', { '.env.staging': 'PASSWORD=PLANTED2\nTOKEN=PLANTED3' });
  await run([...FOLLOW, ...STAGING]);
  enter('shop', FILES);
  const values = ['stack', 'values', 'shop', '-d'];
  for (const command of [FOLLOW, values])
    assert.match(
      await run([...command, ...STAGING]),
      /not in .env.staging: TOKEN\n.*: swarmd stack values shop --rm TOKEN\n/,
    );
  assert.ok('TOKEN' in keptValues(store, 'shop').variables);
  assert.doesNotMatch(await run([...values, ...STAGING, '--rm', 'TOKEN']), /still keeps/);
});

test('stack values fails if another command has changed one of its values again', async (t) => {
  const { cli, clone, run } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, ...PRODUCTION]);
  const values = ['stack', 'values', 'shop', '-d'];
  for (const [other, exitCode] of [
    [['-e', 'PASSWORD=alice'], 1],
    [['--rm', 'PASSWORD'], 1],
    [['-e', 'PASSWORD=bob', '-e', 'COLOR=red'], 0],
  ] as const) {
    cli.interceptors.set('source.sync', async (call) => {
      const colleague = new ManagedCli(cli.node);
      colleague.interceptors.set('source.attempt', async () => ({
        attempt: { state: 'unchanged' },
        log: '',
      }));
      assert.equal((await colleague.run(...values, ...other)).exitCode, 0);
      return await call();
    });
    assert.equal(
      (await run([...values, '-e', 'PASSWORD=bob'], exitCode)).includes('superseded'),
      exitCode === 1,
    );
  }
});

test('a preview, which builds nothing, does not call the stack up to date', async (t) => {
  const { cli, clone, run } = await aTeam(t);
  clone('shop');
  await run([...FOLLOW, '--tag', 'v1']);
  const withoutChanges = async (call: () => Promise<unknown>): Promise<unknown> => {
    const result = (await call()) as { changes: object };
    return { ...result, changes: { ...result.changes, changes: [] } };
  };
  for (const flags of [['--dry-run'], []]) {
    cli.interceptors.set('source.follow', withoutChanges);
    const output = await run([...FOLLOW, '--branch', 'main', ...flags]);
    assert.match(output, /deployed in another way/);
    assert.doesNotMatch(output, /up to date/);
  }
});

test('the volumes that down leaves are kept from another application or environment', async (t) => {
  const team = await aTeam(t);
  const { run, setData, store } = team;
  const clone = (directory: string, url?: string): TestRepository => {
    const repository = team.clone(directory, url);
    team.enter(directory, { 'compose.yaml': COMPOSE.replace('image: web', `image: web, ${NO_TASKS}`) });
    return repository;
  };
  clone('shop');
  await run([...UP, ...PRODUCTION]);
  setData('shop');
  await run(['down']);
  assert.doesNotMatch(JSON.stringify([...store.all('volume')]), /PLANTED/);
  assert.match(await run([...UP, ...STAGING], 1), /values that change: PASSWORD\n/);
  assert.match(await run(['down', '-v', ...STAGING], 1), /add -p shop;/);
  const blog = URL.replace('shop', 'blog');
  clone('blog/shop', blog);
  for (const command of [UP, ['down', '-v'], FOLLOW.with(-1, blog)])
    assert.match(await run(command, 1), /runs another application/);
  await run(['down', '-v', '-p', 'shop']);
  const fresh = clone('job/shop');
  assert.match(await run(['down', '-v'], 1), /differ: PASSWORD\n.*add -p shop;/);
  assert.doesNotMatch(await run(['down', '-v', ...PRODUCTION], 0, 'n'), /another/);
  fresh.git('switch', '-c', 'staging');
  assert.match(await run(['down', '-v', ...PRODUCTION], 1, 'n'), /now: branch staging/);
  await run([...UP, ...PRODUCTION]);
  fresh.git('switch', '-c', 'next');
  assert.doesNotMatch(await run(['down', '-v'], 0, 'n'), /another/);
  setData('shop', false);
  clone('wiki/shop', URL.replace('shop', 'wiki'));
  await run(UP, 0, 'n');
});

test('without git, down -v knows a moved directory from another application', async (t) => {
  const { cli, enter, run, setData } = await aTeam(t);
  const app = (command: string) => ({
    'compose.yaml': `services: {web: {image: node, ${NO_TASKS}, command: ${command}}}`,
  });
  enter('shop/app', app('shop'));
  const directory = dirname(cli.cwd);
  await run(UP);
  setData('app');
  for (const isDown of [false, true]) {
    if (isDown) await run(['down', '-p', 'app']);
    enter('blog/app', app('blog'));
    for (const command of [UP, ['down', '-v']]) assert.match(await run(command, 1), /another application/);
  }
  renameSync(directory, `${directory}-moved`);
  enter('shop-moved/app');
  await run(['down', '-v'], 0, 'n');
  await run(UP, 0, 'n');
});

/** Only `db` has the password. `web` can be created, and run, without it. */
const WITH_DATABASE = `services:
  web: {image: web, ${NO_TASKS}, depends_on: [db]}
  db: {image: db, ${NO_TASKS}, environment: {PASSWORD: "\${PASSWORD:-none}"}}`;

test('no verb brings a removed stack back from elsewhere, or makes it forget its origin', async (t) => {
  const { cli, clone, enter, run, running, setData, store } = await aTeam(t);
  for (const [directory, url] of [
    ['blog/shop', URL.replace('shop', 'blog')],
    ['shop', URL],
  ] as const) {
    clone(directory, url);
    enter(directory, { 'compose.yaml': WITH_DATABASE });
  }
  await run([...UP, ...PRODUCTION]);
  setData('shop');
  const requireGuarded = async (): Promise<void> => {
    for (const flags of [STAGING, []])
      for (const verb of ['run --rm web', 'create', 'scale db=1', 'up'])
        assert.match(await run(['compose', ...flags, ...verb.split(' ')], 1), /PASSWORD\n[^]*add -p shop/);
    assert.match(await run(['down', '-v', ...STAGING], 1), /add -p shop;/);
    enter('blog/shop');
    for (const verb of ['run --rm web', 'create', 'down -v'])
      assert.match(await run(['compose', ...verb.split(' ')], 1), /runs another application/);
    enter('shop');
  };
  await run(['down']);
  await requireGuarded();
  assert.equal(store.count('service'), 0);

  cli.interceptors.set('service.create', () => Promise.reject(failedPrecondition('no node runs the job')));
  assert.match(await run(['compose', ...PRODUCTION, 'run', '--rm', '--no-deps', 'web'], 1), /no node runs/);
  assert.ok(store.get('stack', 'shop'));
  await requireGuarded();
  await run(['down']);
  await requireGuarded();

  await run([...UP, ...PRODUCTION, '--no-deps', 'web']);
  for (const command of [
    [...UP, ...STAGING],
    ['compose', ...STAGING, 'run', '--rm', 'web'],
  ])
    assert.match(await run(command, 1), /PASSWORD\n[^]*add -p shop/);
  await run(['down']);
  await requireGuarded();
  await run([...UP, ...PRODUCTION], 0, 'n');
  assert.equal(running('shop_db'), 'PASSWORD=PLANTED1');
});

for (const [use, setting] of [
  ['a variable', 'environment: {PASSWORD: "${PASSWORD:-none}"}'],
  ['a command', 'command: "serve --requirepass ${PASSWORD:-none}"'],
  ['an optional env_file', 'env_file: [{path: .env, required: false}]'],
])
  test(`a missing .env does not replace the password in ${use}`, async (t) => {
    const { clone, enter, run, setData } = await aTeam(t);
    const files = { 'compose.yaml': `services: {web: {image: web, ${NO_TASKS}, ${setting}}}` };
    clone('shop');
    for (const password of ['PLANTED0', 'PLANTED1']) {
      enter('shop', { ...files, '.env': `PASSWORD=${password}` });
      await run(UP, 0, 'n');
    }
    setData('shop');
    clone('fresh/shop');
    enter('fresh/shop', files);
    const refusal = /before: .env; now: no .env\n.*change: PASSWORD\n/;
    assert.match(await run(UP, 1), refusal);
    await run(['down'], 0, 'n');
    for (const command of [UP, ['compose', 'run', '--rm', 'web']])
      assert.match(await run(command, 1), refusal);
    await run([...UP, '-p', 'shop']);
    await run(UP, 0, 'n');
  });

test('the shell may give the values of a missing .env, and the stack still remembers the file', async (t) => {
  const { cli, clone, enter, run, running } = await aTeam(t);
  clone('shop');
  enter('shop', { '.env': 'PASSWORD=PLANTED1\nUNUSED_TOKEN=PLANTED3' });
  await run(UP);
  clone('job/shop');
  cli.env['PASSWORD'] = 'PLANTED1';
  assert.doesNotMatch(await run(UP, 0, 'n'), /warning: stack/);
  cli.env['PASSWORD'] = 'PLANTED2';
  assert.match(await run(UP, 1), /now: no .env/);
  delete cli.env['PASSWORD'];
  assert.match(await run(UP, 1), /now: no .env/);
  assert.match(await run(['compose', 'create']), /nothing to create: stack shop was deployed from .env/);
  assert.equal(running(), 'PASSWORD=PLANTED1');
});
