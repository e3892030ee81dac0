/** After a recovery, no task starts without the volume that was named after its former node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failedPrecondition } from '../../../../../src/base/errors.ts';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { nodeBoundVolumes } from '../../../../../src/model/placement/local-volumes.ts';
import { commandsIn } from '../../../../support/fixtures/remedies.ts';
import { DAY_MS } from '../../../../support/fixtures/volumes.ts';
import { pinnedTo, replicas, Site } from './site.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';

const GLOBAL = { mode: { kind: 'global' } } as const;

class NamedSite extends Site {
  /** What each task found when it started, as `SLOT@NODE:CONTENT`. */
  readonly #starts = new Set<string>();

  #namesOf(task: Task): string[] {
    return nodeBoundVolumes(task, this.cluster.node(task.nodeId));
  }

  async fill(sources: string[], settings: Parameters<Site['add']>[2]): Promise<this> {
    await this.add('g', sources, settings);
    for (const task of this.cluster.up('g'))
      for (const name of this.#namesOf(task)) this.nodes.disk(task.nodeId).volumes.set(name, task.nodeId);
    await this.protect();
    return this;
  }

  override recover(): readonly string[] {
    const notes = super.recover();
    this.cluster.fate = (task) => {
      for (const name of this.#namesOf(task))
        this.#starts.add(
          `${task.slot}@${task.nodeId}:${this.nodes.disk(task.nodeId).volumes.getOrInsert(name, 'empty')}`,
        );
      return 'run';
    };
    return notes;
  }

  joinAs(id: string, hostname: string): void {
    this.join(id);
    this.changeNode(id, ({ description }) => ({ description: { ...description, hostname } }));
  }

  async starts(): Promise<string> {
    await this.wait();
    return [...this.#starts].sort().join(' ');
  }

  remedy(): string {
    return commandsIn(this.view.all('task').map(({ status }) => status))[0] ?? assert.fail('no remedy');
  }
}

for (const field of ['Hostname', 'ID']) {
  const sources = [`g-{{.Node.${field}}}`, `x-{{.Node.${field}}}`];
  const lost = async (
    nodes: string[],
    settings: Parameters<Site['add']>[2] = GLOBAL,
    more: string[] = [],
  ) => {
    const site = await new NamedSite(nodes).fill([...sources, ...more], settings);
    site.recover();
    return site;
  };

  test(`${field}: new machines get the volumes, and a further one starts empty`, async () => {
    const site = await lost(['n1', 'n2'], GLOBAL, ['fixed']);
    site.join('b');
    assert.match(await site.starts(), /^0@a:(n.) 0@b:(?!\1)n.$/);
    site.join('c');
    assert.match(await site.starts(), / 0@c:empty$/);
  });

  test(`${field}: a machine that returns late under its name gets its own, and the new one the other`, async () => {
    for (const [own, other] of [
      ['n1', 'n2'],
      ['n2', 'n1'],
    ]) {
      const site = await lost(['n1', 'n2']);
      assert.equal(await site.starts(), '');
      site.joinAs('b', `host-${own}`);
      assert.equal(await site.starts(), `0@a:${other} 0@b:${own}`);
    }
  });

  test(`${field}: it gets its own even after that was given away`, async () => {
    const site = await lost(['n1'], GLOBAL, ['fixed']);
    assert.equal(await site.starts(), '0@a:n1');
    const { volumes } = site.nodes.disk('a');
    for (const name of volumes.keys()) volumes.set(name, 'later');
    await site.pass(3 * DAY_MS, DAY_MS / 2);
    site.joinAs('b', 'host-n1');
    assert.match(await site.starts(), /^[^b]*b:n1$/);
  });

  test(`${field}: with too few machines, the task's remedy works`, async () => {
    const site = await lost(['n1', 'n2']);
    assert.equal(await site.starts(), '');
    assert.match(await site.type(site.remedy()), /becomes g-(host-)?a/);
    assert.equal(await site.starts(), '0@a:n1');
  });

  test(`${field}: volumes that cannot be restored can be abandoned`, async () => {
    const site = await lost(['n1']);
    site.nodes.before = (_node, { step }) => {
      if (step === 'stage') throw failedPrecondition('no repository');
    };
    assert.equal(await site.starts(), '');
    const { view, cluster } = site;
    const conditions = view.all('managedVolume').map((one) => volumeConditions(view, one, cluster.nowMs));
    for (const command of commandsIn(conditions)) if (command.includes('abandon')) await site.type(command);
    assert.equal(await site.starts(), '0@a:empty');
  });

  test(`${field}: each replica follows its own, apart`, async () => {
    for (const more of [[], ['d-{{.Task.Slot}}']]) {
      const site = await lost(['n1', 'n2'], replicas(2), more);
      assert.equal(await site.starts(), '1@a:n1');
      site.join('b');
      site.joinAs('c', 'host-n2');
      assert.equal(await site.starts(), '1@a:n1 2@c:n2');
    }
  });

  test(`${field}: a project's pinned service gets its own`, async () => {
    assert.equal(await (await lost(['n1', 'n2'], pinnedTo('n2'))).starts(), '1@a:n2');
  });
}

test('a later join takes no replica from its volume', async () => {
  const sources = ['g-{{.Task.Slot}}-{{.Node.ID}}', 'd-{{.Task.Slot}}'];
  const site = await new NamedSite(['n1', 'n2']).fill(sources, replicas(2));
  site.recover();
  await site.wait();
  site.join('b');
  assert.equal(await site.starts(), '1@a:n1 2@a:n2');
});

test('the volumes of a stopped service are renamed too', async () => {
  const site = await new NamedSite(['n1', 'n2']).fill(['g-{{.Task.Slot}}-{{.Node.ID}}'], replicas(2));
  const scale = (count: number): void => {
    const [service] = site.view.all('service');
    site.cluster.apply([put('service', { ...service, spec: { ...service.spec, ...replicas(count) } })]);
  };
  scale(0);
  await site.wait();
  site.recover();
  site.join('b');
  assert.equal(await site.starts(), '');
  scale(2);
  assert.equal(await site.starts(), '1@a:n1 2@b:n2');
});

test('a volume that its replica had left is restored on request', async () => {
  const site = await new NamedSite(['n1', 'n2']).fill(['g-{{.Node.ID}}', 'x-{{.Node.ID}}'], replicas(1));
  site.changeNode('n1', ({ spec }) => ({ spec: { ...spec, availability: 'drain' } }));
  site.nodes.disk('n2').volumes.set('g-n2', 'n2').set('x-n2', 'n2');
  await site.wait();
  const [printed] = commandsIn(site.recover().filter((one) => one.startsWith('volume g-n1 ')));
  assert.equal(await site.starts(), '1@a:n2');
  const command = printed.replace('NODE_ID', 'a');
  await assert.rejects(site.type(command.replace(' g-', ' x-')), /no such backup/);
  await site.type(command);
  assert.equal(site.nodes.disk('a').volumes.get('g-a'), 'n1');
});

test("they are backed up and restored in place at one moment with their task's other volumes", async () => {
  const labels = { 'com.docker.stack.namespace': 'shop' };
  const site = await new NamedSite(['n1', 'n2']).fill(['data', 'x-{{.Node.Hostname}}'], {
    ...pinnedTo('n1'),
    labels,
  });
  const captures = () =>
    Array.from(
      Map.groupBy(site.view.all('volumeBackup'), (one) => one.operationId).values(),
      (one) => one.length,
    );
  await site.run((await site.call('stack.backup', { stack: 'shop' })).id);
  assert.deepEqual(captures(), [2, 2]);

  const { volumes } = site.nodes.disk('n1');
  const saved = new Map(volumes);
  for (const restore of [
    () => site.call('volume.restore', { name: 'data' }),
    () => site.call('stack.restore', { stack: 'shop', into: 'shop' }),
  ]) {
    for (const name of saved.keys()) volumes.set(name, 'later');
    await site.run((await restore()).id);
    await site.wait();
    for (const [name, content] of saved) assert.equal(volumes.get(name), content, name);
  }
  assert.doesNotMatch(site.recover().join(), /disagree/);
});
