import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import { TestCli } from '../../support/cli.ts';

function service(Name: string, container: object = {}, template: object = {}, Replicas = 1): object {
  const Labels = Name.includes('_') ? { [STACK_LABEL]: Name.split('_')[0] } : {};
  const TaskTemplate = { ContainerSpec: { Image: 'registry.example/app:1', ...container }, ...template };
  return { ID: Name, Spec: { Name, Labels, TaskTemplate, Mode: { Replicated: { Replicas } } } };
}

function task(ServiceID: string, Slot: number, NodeID: string, day: number, ContainerID = 'c'): object {
  return {
    ServiceID,
    Slot,
    NodeID,
    CreatedAt: `2024-01-0${day}T00:00:00.123456789Z`,
    Status: { ContainerStatus: { ContainerID } },
  };
}

function volume(Source: string, VolumeOptions?: object): object {
  return { Mounts: [{ Type: 'volume', Source, Target: '/data', VolumeOptions }] };
}

const NODES = ['a', 'b', 'c'].map((ID) => ({
  ID,
  Spec: { Role: 'manager' },
  Description: { Hostname: `host-${ID}` },
}));

async function imported(t: TestContext, answers: Readonly<Record<string, unknown>>, status = 200) {
  const cli = new TestCli();
  cli.cwd = mkdtempSync(join(tmpdir(), 'swarmd-import-'));
  t.after(() => rmSync(cli.cwd, { recursive: true }));
  cli.askEngine = (path) => ({ status, body: answers[path] ?? (path === '/nodes' ? NODES : []) });
  const run = () => cli.run('import', '--engine-host', join(cli.cwd, 'docker.sock'), 'out');
  const out = join(cli.cwd, 'out');
  const read = (name = 'CHECKLIST.txt'): string => readFileSync(join(out, name), 'utf8');
  return { ...(await run()), cli, run, out, read };
}

test('the files are private, and are never overwritten', async (t) => {
  const { exitCode, stderr, out, run, read } = await imported(t, { '/services': [service('shop_web')] });
  assert.equal(exitCode, 0);
  assert.match(stderr, /stop each old service before/);
  assert.match(read(), /docker login registry\.example\n/);
  assert.deepEqual(
    ['', ...readdirSync(out)].map((name) => statSync(join(out, name)).mode & 0o777),
    [0o700, 0o600, 0o600],
  );
  writeFileSync(join(out, 'shop.yml'), 'edited');
  assert.match((await run()).stderr, /already exists; name a new directory/);
  assert.equal(read('shop.yml'), 'edited');
});

test('a service stays on the node where it last ran, not with an older copy of its volume', async (t) => {
  const { read } = await imported(t, {
    '/services': [service('shop_db', volume('data')), service('idle_db', volume('cold'))],
    '/tasks': [task('shop_db', 1, 'b', 2), task('shop_db', 1, 'a', 1), task('shop_db', 1, 'c', 3, '')],
  });
  assert.match(read('shop.yml'), /- node\.hostname==host-b\n/);
  assert.match(read(), /volume data is on host-b; an older copy may be on host-a\n/);
  assert.match(read(), /idle_db: add a constraint for the node that has its data/);
});

test('data that the new tasks will not get is named', async (t) => {
  const { read } = await imported(t, {
    '/services': [
      service('s_slots', volume('d{{.Task.Slot}}'), {}, 2),
      service('s_ids', volume('d{{.Node.ID}}')),
      service('s_anonymous', volume('')),
    ],
    '/tasks': [task('s_slots', 1, 'a', 1), task('s_slots', 3, 'c', 1)],
  });
  assert.match(read('s.yml'), /node\.hostname in \(host-a,host-c\)/);
  for (const note of [
    /slot 1 is on host-a\n/,
    /slot 3 is on host-c.*UNUSED/,
    /s_ids: .*EMPTY/,
    /s_anonymous: .*DELETED/,
  ])
    assert.match(read(), note);
  assert.doesNotMatch(read(), /s\.yml: /);
});

test('a service outside stacks gets a stack of its own, and keeps the options of its volume', async (t) => {
  const nfs = volume('{{.Service.Name}}-files', { DriverConfig: { Options: { type: 'nfs' } } });
  const { read } = await imported(t, {
    '/services': [service('shop_web'), service('shop', nfs)],
    '/tasks': [task('shop', 1, 'a', 1)],
  });
  assert.match(read('shop-2.yml'), /name: shop-files\n +driver_opts:\n +type: nfs/);
  assert.doesNotMatch(read('shop-2.yml'), /external|constraints/);
  assert.match(read(), /docker service rm shop\n/);
  assert.doesNotMatch(read(), /\.yml: /);
});

test('a stack keeps the capitals of its name, which are in those of its volumes', async (t) => {
  const { read } = await imported(t, {
    '/services': [service('Shop_db', volume('Shop_data', { Labels: { [STACK_LABEL]: 'Shop' } }))],
  });
  assert.match(read(), /-c Shop\.yml Shop\n/);
  assert.doesNotMatch(read(), /\.yml: /);
});

test('constraints on node ids name the host, or are listed', async (t) => {
  const Placement = { Constraints: ['node.id != a', 'node.id==gone'] };
  const { read } = await imported(t, { '/services': [service('shop_web', {}, { Placement })] });
  assert.match(read('shop.yml'), /- node\.hostname!=host-a\n +- node\.id==gone\n/);
  assert.match(read(), /replace the constraint node\.id==gone/);
});

test('a stack is deployed after the one whose network it uses; a network that no file declares is created', async (t) => {
  const network = (Name: string): object => ({ Name, Driver: 'overlay', Labels: { [STACK_LABEL]: 'proxy' } });
  const { read } = await imported(t, {
    '/services': [
      service('app_web', {}, { Networks: [{ Target: '1' }, { Target: '2' }] }),
      service('proxy_web', {}, { Networks: [{ Target: '1' }] }),
    ],
    '/networks/1': network('proxy_edge'),
    '/networks/2': network('proxy_spare'),
  });
  assert.deepEqual(read().match(/network create.*|-c \w.*/g), [
    'network create --driver overlay proxy_spare',
    '-c proxy.yml proxy',
    '-c app.yml app',
  ]);
});

test('an unsupported service fails the command, and is not among those to remove', async (t) => {
  const csi = service('shop_db', { Mounts: [{ Type: 'cluster', Source: 'x', Target: '/x' }] });
  const { exitCode, stderr, read } = await imported(t, { '/services': [csi, service('shop_web')] });
  assert.equal(exitCode, 1);
  assert.match(stderr, /the files lack service shop_db: mounts of type cluster/);
  assert.match(read(), /docker service rm shop_web\n/);
});

test('names and labels stay text in paths and commands', async (t) => {
  const { cli, read } = await imported(t, {
    '/services': [service('../up_web')],
    '/nodes': [{ ID: 'a', Spec: { Labels: { note: '$(id)\n' }, Availability: 'drain' } }],
  });
  assert.deepEqual(readdirSync(cli.cwd), ['out']);
  assert.ok(read().includes(String.raw`--label-add 'note=$(id)\u000a' --availability drain a`));
});

test('a failed import leaves nothing behind', async (t) => {
  for (const [body, status, message] of [
    [{ message: 'This node is not a swarm manager.' }, 503, /not a swarm manager/],
    [[{ Spec: 7 }], 200, /cannot read \/services/],
    [[], 200, /has no services/],
    [[service('a'), service('x'.repeat(300))], 200, /cannot write/],
  ] as const) {
    const { cli, exitCode, stderr } = await imported(t, { '/services': body }, status);
    assert.equal(exitCode, 1);
    assert.match(stderr, message);
    assert.deepEqual(readdirSync(cli.cwd), []);
  }
});
