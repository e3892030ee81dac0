/** Where the data of the machines n1, n2 and n3 goes when a, b and c take their place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failedPrecondition } from '../../../../../src/base/errors.ts';
import { DAY_MS, reportContainer } from '../../../../support/fixtures/volumes.ts';
import { pinnedTo, replicas, Site } from './site.ts';

async function recovered(source = 'db-{{.Task.Slot}}'): Promise<Site> {
  const site = new Site();
  await site.add('db', [source], replicas(3));
  await site.add('shop', ['orders'], pinnedTo('n2'));
  await site.add('blog', ['posts'], pinnedTo('n2'));
  await site.protect();
  assert.deepEqual(site.recover(), []);
  return site;
}

const moves = ({ view }: Site): number =>
  [...view.all('volumeOperation')].filter(({ kind }) => kind === 'move').length;

function assertAsBefore(site: Site): void {
  const tasks = site.running('db', 'shop', 'blog').split(' ');
  assert.deepEqual(
    tasks.map((one) => one.slice(2)),
    ['n1', 'n2', 'n3', 'n2', 'n2'],
  );
  assert.deepEqual(
    [...new Set(tasks)].map((one) => one.charAt(0)).sort((a, b) => a.localeCompare(b)),
    ['a', 'b', 'c'],
  );
}

for (const [source, alone] of [
  ['db-{{.Task.Slot}}', 'a:n1 a:n2 a:n3 a:n2 a:n2'],
  ['db', 'a:n1 a:n2 a:n2'],
]) {
  test(`machines that join soon get their data without a move, with volume ${source}`, async () => {
    const site = await recovered(source);
    for (const id of ['b', 'c']) {
      await site.pass(15_000);
      site.join(id);
    }
    await site.wait();
    assertAsBefore(site);
    assert.equal(moves(site), 0);
  });

  test(`one machine serves, and later ones take their share, with volume ${source}`, async () => {
    const site = await recovered(source);
    await site.wait();
    assert.equal(site.running('db', 'shop', 'blog'), alone);
    for (const id of ['b', 'c', 'd']) {
      await site.pass(2 * DAY_MS, DAY_MS);
      site.join(id);
      await site.wait();
    }
    assertAsBefore(site);
  });
}

async function twoProjects(): Promise<Site> {
  const site = new Site();
  await site.add('shop', ['orders'], pinnedTo('n1'));
  await site.add('blog', ['posts'], pinnedTo('n2'));
  await site.add('proxy', ['/var/run/docker.sock', '/var/log'], pinnedTo('n2'));
  await site.protect();
  assert.deepEqual(site.recover(), []);
  await site.wait();
  return site;
}

test('without replicas, data moves only on the first day, and stays with the pinned services of its machine', async () => {
  for (const [afterMs, shop] of [
    [DAY_MS / 2, 'b'],
    [DAY_MS, 'a'],
  ] as const) {
    const site = await twoProjects();
    await site.pass(afterMs, afterMs);
    site.join('b');
    await site.wait();
    assert.equal(site.running('shop', 'blog', 'proxy'), `${shop}:n1 a:n2 a`);
  }
});

test('a move that fails is given up, and one that a person cancels or undoes is not repeated', async () => {
  for (const [command, count] of [
    ['', 3],
    ['cancel orders', 1],
    ['move orders a', 2],
  ] as const) {
    const site = await twoProjects();
    site.nodes.before = async (node) => {
      if (node === 'b' && command === '') throw failedPrecondition('no room');
      if (node === 'b' && command.startsWith('cancel')) await new Promise(() => {});
    };
    site.join('b');
    await site.pass(20_000);
    if (command !== '') await site.type(`swarmd volume ${command}`);
    await site.pass(900_000, 30_000);
    assert.deepEqual([site.running('shop'), moves(site)], ['a:n1', count]);
  }
});

test('a restore that keeps failing on one node goes to another', async () => {
  const site = new Site();
  await site.add('shop', ['orders']);
  await site.protect();
  site.recover();
  site.nodes.before = (node, { step }) => {
    if (node === 'a' && step === 'stage') throw failedPrecondition('no room');
  };
  site.join('b');
  await site.wait();
  assert.equal(site.running('shop'), 'b:n1');
});

test('a volume that opts out starts empty, on one node for all who share it', async () => {
  const site = new Site();
  const settings = { ...pinnedTo('n2'), volumePolicies: [{ source: 'cache', noBackup: true } as const] };
  await site.add('shop', ['orders', 'cache'], settings);
  await site.add('web', ['cache'], settings);
  await site.protect();
  assert.deepEqual(site.recover(), ['volume cache opted out of backups, and starts empty']);
  site.join('b');
  await site.wait();
  assert.equal(site.running('shop', 'web'), 'a:n2:empty a:empty');
});

test('replicas get their own anonymous volumes back, apart', async () => {
  const site = new Site();
  await site.add('db', [], { ...pinnedTo('n1'), placement: {}, ...replicas(2) });
  const nameOf = (slot: number): string => `swarmd-anonymous-db-${slot}-0123456789ab`;
  for (const task of site.cluster.up('db')) {
    reportContainer(site.cluster, task, 'running');
    site.nodes.disk(task.nodeId).volumes.set(nameOf(task.slot), 'rows');
  }
  await site.protect();
  assert.deepEqual(site.recover(), []);
  site.cluster.fate = ({ nodeId, slot }) => {
    assert.equal(site.nodes.disk(nodeId).volumes.get(nameOf(slot)), 'rows');
    return 'run';
  };
  await site.wait();
  assert.equal(site.running('db'), 'a a');
  site.join('b');
  await site.wait();
  assert.equal(site.running('db'), 'a b');
});

test('a pinned service with a constraint runs on the node that is labelled for it', async () => {
  const site = new Site();
  const label = (id: string): void =>
    site.changeNode(id, ({ spec }) => ({ spec: { ...spec, labels: { edge: '1' } } }));
  label('n2');
  await site.add('proxy', ['/var/run/docker.sock'], pinnedTo('n2', 'node.labels.edge==1'));
  assert.match(String(site.recover()), /join or label one/);
  site.join('b');
  label('b');
  await site.wait();
  assert.equal(site.running('proxy'), 'b');
});

test('a volume that is named after its host goes to the new node of that name', async () => {
  const site = new Site(['n1', 'n2']);
  await site.add('g', ['g-{{.Node.Hostname}}'], { mode: { kind: 'global' } });
  // This draws the rest of that machine's data to the first manager.
  await site.add('web', [], pinnedTo('n2'));
  site.nodes.disk('n2').volumes.set('g-host-n2', 'old');
  await site.protect();
  site.recover();
  site.join('b');
  site.changeNode('b', ({ description }) => ({ description: { ...description, hostname: 'host-n2' } }));
  await site.wait();
  assert.equal(site.disk('b'), 'g-host-n2=old');
});
