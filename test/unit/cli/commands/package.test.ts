/** The `package` commands with managers that store stacks, and as they work with older ones. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

const PACKAGE = `x-package:
  name: db
  version: 1.10
  options:
    USER: {description: who owns it}
    SIZE: {type: integer, min: 1, max: 20, default: 1}
    PASSWORD: {type: secret, generate: true}
  notes: Log in as $USER.
services:
  main:
    image: db:1
    environment: {OWNER: $USER}
    secrets: [password]
    deploy: {replicas: $SIZE}
secrets:
  password: {environment: PASSWORD}
`;

/** `package ...words` with the text on standard input. */
async function setUp(t: TestContext, isOlder: boolean, text = PACKAGE) {
  const cli = await ManagedCli.start(t);
  cli.hidesLevel = isOlder;
  const { store } = cli.node.log;
  cli.stdin = text;
  const ends =
    (isDone: boolean) =>
    async (words: string): Promise<string> => {
      const { exitCode, stdout, stderr } = await cli.run('package', ...words.split(' '));
      assert.equal(exitCode === 0, isDone, stdout + stderr);
      return stdout + stderr;
    };
  const running = () => {
    const { task, mode } = store.byName('service', 'db_main')?.spec ?? assert.fail();
    const { image, env, secrets } = task.container;
    const password = atob(store.get('secret', secrets[0]?.id ?? '')?.spec.data ?? '');
    return { image, env: env.join(), replicas: mode.kind === 'replicated' && mode.replicas, password };
  };
  const objects = (): number =>
    [...store.all('service')].filter(({ pendingDelete }) => !pendingDelete).length +
    store.count('secret') +
    store.count('config') +
    store.count('revision');
  return { cli, does: ends(true), refuses: ends(false), running, objects };
}

for (const isOlder of [false, true])
  describe(isOlder ? 'revisions in configs' : 'revisions of the stack', () => {
    test('an upgrade keeps set options and takes new defaults; a rollback restores all but secrets', async (t) => {
      const { cli, does, running, objects } = await setUp(t, isOlder);
      assert.match(await does('describe -'), /^db 1.10\n.*SIZE +a whole number from 1 up to 20 +1\n/s);
      await does('install - --set USER=ann --dry-run');
      assert.equal(objects(), 0);
      assert.match(
        await does('install - --set USER=ann'),
        /db 1.10 is deployed as stack db\nLog in as ann\.\n/,
      );
      const first = running();
      assert.match(first.password, /^[0-9a-z]{32}$/);

      cli.stdin = PACKAGE.replace('1.10', '2.0')
        .replace('db:1', 'db:2')
        .replace('default: 1', 'default: 3')
        .replace('\nsecrets:', '\n  extra: {image: x}\nsecrets:');
      await does('upgrade db -');
      assert.deepEqual(running(), { ...first, image: 'db:2', replicas: 3 });
      cli.env['PASSWORD'] = 'hunter2';
      await does('upgrade db --set PASSWORD --set SIZE=5');
      await does('upgrade db --unset SIZE');
      assert.equal(running().replicas, 3);
      assert.match(await does('rollback db 1'), /Removing service db_extra/);
      assert.deepEqual(running(), { ...first, password: 'hunter2' });

      assert.equal(
        await does('history db --format {{.Version}}:{{.Options}}'),
        '1.10:USER=ann\n2.0:USER=ann\n2.0:USER=ann,SIZE=5\n2.0:USER=ann\n1.10:USER=ann\n',
      );
      assert.match(await does('ls'), /\ndb +5 +db +1.10 /);
      const { store } = cli.node.log;
      const stored = [...store.all('config')].map(({ spec }) => atob(spec.data));
      assert.doesNotMatch(
        JSON.stringify([stored, [...store.all('revision')], [...store.all('part')]]),
        /hunter2/,
      );
      await does('uninstall db');
      assert.equal(objects(), 0);
    });

    test('a password in single quotes is literal, and survives a renamed key but not a changed type', async (t) => {
      const { cli, does, refuses, running } = await setUp(t, isOlder);
      await using directory = await mkdtempDisposable(join(tmpdir(), 'swarmd-options-'));
      cli.cwd = directory.path;
      await writeFile(join(directory.path, 'options'), "\uFEFFUSER=ann\r\nPASSWORD='a$b #c' # mine\r\n");
      await does('install - --options options');
      cli.stdin = PACKAGE.replaceAll('password', 'key');
      await does('upgrade db -');
      assert.equal(running().password, 'a$b #c');
      await does('upgrade db --set PASSWORD=other');
      assert.equal(await does('ls --format {{.Revision}}'), '3\n');
      cli.stdin = PACKAGE.replace('type: secret, generate: true', 'default: changeme');
      assert.match(await refuses('upgrade db -'), /PASSWORD is a secret in only one of the two versions/);
    });

    test('ten revisions are kept, and a deployment without changes adds none', async (t) => {
      const { does, refuses } = await setUp(t, isOlder);
      await does('install - --set USER=ann');
      assert.match(await refuses('rollback db'), /no revision to go back to/);
      for (let size = 2; size <= 12; size++) await does(`upgrade db --set SIZE=${size}`);
      assert.match(await does('upgrade db'), /up to date/);
      assert.match(await refuses('rollback db 2'), /it has 3, 4, 5, 6, 7, 8, 9, 10, 11, 12\n/);
    });

    test('invalid options are reported together; duplicate and unknown names are errors', async (t) => {
      const { cli, does, refuses, objects } = await setUp(t, isOlder);
      assert.match(
        await refuses('install - --set SIZE=21 --set USRE=a'),
        /unknown option USRE.*USER is required \(who owns it\).*SIZE must be .* up to 20, but is "21"/s,
      );
      assert.equal(objects(), 0);
      await does('install - shop --set USER=a');
      assert.match(await refuses('install - shop --set USER=a'), /shop is already installed/);
      assert.match(await refuses('upgrade shp'), /Did you mean "shop"/);
      cli.stdin = PACKAGE.replace('name: db', 'name: web');
      assert.match(await refuses('upgrade shop -'), /shop is the package db, not web/);
      cli.stdin = 'services: {a: {image: a}}';
      await cli.run('stack', 'deploy', '-c', '-', 'plain');
      assert.match(await refuses('uninstall plain'), /no package is installed as "plain"/);
      cli.stdin = PACKAGE;
      assert.match(await refuses('install - plain --set USER=a'), /a stack plain already exists/);
      await cli.run('secret', 'create', '--label', 'com.docker.stack.namespace=left', 'left_key', '-');
      assert.match(await refuses('install - left --set USER=a'), /a stack left already exists/);
      assert.match(await refuses(`install - ${'x'.repeat(41)}`), /40 characters or fewer/);
    });

    test('a package that is invalid, or reads files or the environment, leaves nothing behind', async (t) => {
      const cases: [from: string, to: string, RegExp][] = [
        ['x-package', 'x-other', /is not a package/],
        ['  version: 1.10\n', '', /needs a `version`/],
        ['default: 1', 'default: 0', /:6: x-package.options.SIZE.default must be/],
        ['generate: true', 'default: x', /unknown key "x-package.options.PASSWORD.default"/],
        [', generate: true', '', /PASSWORD is required/],
        ['OWNER: $USER', 'OWNER: $PASSWORD', /PASSWORD must be the content of one secret/],
        ['secrets: [password]', 'env_file: /etc/passwd', /cannot read other files/],
        ['secrets: [password]', 'volumes: ["./data:/data"]', /cannot use relative paths/],
        ['OWNER: $USER', 'OWNER: "${TOKEN:?}"', /TOKEN/],
        [
          '\nsecrets:',
          '\nsecrets:\n  other: {external: true}',
          /secret not found: other is declared as external/,
        ],
      ];
      for (const [from, to, reason] of cases) {
        const { cli, refuses, objects } = await setUp(t, isOlder, PACKAGE.replace(from, to));
        cli.env['TOKEN'] = 'private';
        assert.match(await refuses('install - --set USER=a'), reason);
        assert.equal(objects(), 0);
      }
    });

    test('of two upgrades from the same revision, the later one is refused', async (t) => {
      const { cli, does, refuses, running } = await setUp(t, isOlder);
      await does('install - --set USER=ann');
      const other = new ManagedCli(cli.node);
      other.hidesLevel = isOlder;
      cli.interceptors.set(isOlder ? 'config.create' : 'stack.apply', (call) =>
        other.run('package', 'upgrade', 'db', '--set', 'SIZE=2').then(call),
      );
      assert.match(
        await refuses('upgrade db --set USER=bob'),
        /db was modified concurrently; see swarmd package history db/,
      );
      assert.deepEqual([running().env, running().replicas], ['OWNER=ann', 2]);
    });

    test('a new version with the same services is a revision, and a manual change is none', async (t) => {
      const { cli, does } = await setUp(t, isOlder);
      await does('install - --set USER=ann');
      cli.stdin = PACKAGE.replace('1.10', '1.11');
      await does('upgrade db -');
      await cli.run('service', 'scale', '-d', 'db_main=7');
      await does('upgrade db --set SIZE=2');
      await does('rollback db');
      assert.equal(
        await does('history db --format {{.Version}}:{{.Options}}'),
        '1.10:USER=ann\n1.11:USER=ann\n1.11:USER=ann,SIZE=2\n1.11:USER=ann\n',
      );
    });
  });

test('revisions in configs are continued by the stack, and removed once they are too old', async (t) => {
  const { cli, does, running } = await setUp(t, true);
  await does('install - --set USER=ann');
  for (let size = 2; size <= 10; size++) await does(`upgrade db --set SIZE=${size}`);
  const { password } = running();
  cli.hidesLevel = false;
  const numbers = async (): Promise<string> =>
    (await does('history db --format {{.Revision}}')).trim().replaceAll('\n', ' ');
  await does('upgrade db');
  assert.equal(await numbers(), '1 2 3 4 5 6 7 8 9 10');
  await does('rollback db 3');
  await does('upgrade db --set USER=bob');
  assert.equal(await numbers(), '3 4 5 6 7 8 9 10 11 12');
  assert.equal(cli.node.log.store.count('config'), 10);
  assert.deepEqual(running(), { image: 'db:1', env: 'OWNER=bob', replicas: 3, password });
});

test('a command line that knows only configs shares the history, and neither undoes the other', async (t) => {
  const { cli, does, running } = await setUp(t, true);
  await does('install - --set USER=ann');
  const steps = [
    [false, 'SIZE=2'],
    [true, 'USER=bob'],
    [true, 'USER=cy'],
    [true, 'USER=di'],
    [false, 'SIZE=3'],
    [true, 'SIZE=4'],
  ] as const;
  for (const [isOlder, option] of steps) {
    cli.hidesLevel = isOlder;
    await does(`upgrade db --set ${option}`);
  }
  const history = (): Promise<string> => does('history db --format {{.Revision}}:{{.Options}}');
  const older = await history();
  assert.match(older, /^3:USER=bob,SIZE=2$.*^6:USER=di,SIZE=3\n7:USER=di,SIZE=4\n$/ms);
  cli.hidesLevel = false;
  assert.equal(await history(), older);
  assert.equal((await cli.run('stack', 'rollback', 'db', '--to', '2', '--detach')).exitCode, 0);
  await does('upgrade db --set SIZE=5');
  assert.deepEqual([running().env, running().replicas], ['OWNER=ann', 5]);
});

test('plain HTTP requires the digest of the package', async (t) => {
  const server = createServer(({ url }, response) => {
    if (url === '/db') response.end(PACKAGE);
    else if (url === '/large') response.end(Buffer.alloc(1 << 20));
    else if (url === '/moved' || url === '/loop')
      response.writeHead(302, { location: url === '/loop' ? url : '/db' }).end();
    else response.writeHead(404).end();
  }).listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const at = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const pinned = `describe --sha256 ${hash('sha256', PACKAGE)} ${at}`;
  const { does, refuses } = await setUp(t, false);
  assert.match(await does(`${pinned}/moved`), /^db 1.10/);
  assert.match(await refuses(`describe ${at}/db`), /use https, or pass the digest/);
  assert.match(await refuses(`describe --sha256 00 ${at}/db`), /does not match --sha256/);
  assert.match(await refuses(`${pinned}/none?token=x`), /cannot fetch \S+\/none: its server answered 404/);
  assert.match(await refuses(`${pinned}/large`), /more than 262144 bytes/);
  assert.match(await refuses(`${pinned}/loop`), /too many redirects/);
});

/** Installs the package, and upgrades it twice. The history then says `working` of the second revision's failure. */
async function afterFailedUpgrade(t: TestContext, working: object) {
  const bed = await setUp(t, false);
  await bed.does('install - --set USER=ann');
  for (const user of ['bob', 'cy']) await bed.does(`upgrade db --set USER=${user}`);
  const lastWorking = { revision: 1, services: ['db_main'], hasOtherChanges: false, ...working };
  const mark = async (call: () => Promise<unknown>): Promise<unknown> => {
    bed.cli.interceptors.set('stack.history', mark);
    const history = (await call()) as object[];
    return history.with(-1, { ...history.at(-1), lastWorking });
  };
  bed.cli.interceptors.set('stack.history', mark);
  return bed;
}

test('a rollback skips an upgrade that has failed', async (t) => {
  const { does, running } = await afterFailedUpgrade(t, {});
  assert.match(await does('rollback db'), /Returning to revision 1, since the update of db_main/);
  assert.equal(running().env, 'OWNER=ann');
});

test('a rollback needs a number if skipping a failed upgrade would undo other changes', async (t) => {
  const { does, refuses, running } = await afterFailedUpgrade(t, { hasOtherChanges: true });
  assert.match(await refuses('rollback db'), /name a revision with "swarmd package rollback db REVISION"/);
  await does('rollback db 2');
  assert.equal(running().env, 'OWNER=bob');
});

test('a rollback does not return to the upgrade that --atomic has rolled back', async (t) => {
  const { cli, does, refuses } = await setUp(t, false);
  await does('install - --set USER=ann');
  for (const user of ['bob', 'ann']) await does(`upgrade db --set USER=${user}`);
  const stack = cli.node.log.store.get('stack', 'db') ?? assert.fail();
  const atomic = { revision: 2, previous: 1, state: 'rolled-back', deadline: 0, message: '' } as const;
  cli.node.log.apply([
    { kind: 'update', table: 'stack', object: { ...stack, atomic }, expect: stack.meta.version },
  ]);
  assert.match(await refuses('rollback db'), /revision 2 of stack db failed and is already rolled back/);
});
