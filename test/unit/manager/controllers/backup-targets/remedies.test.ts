/** Each command that a message about data names is run as printed, in a fresh copy of the state that printed it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failedPrecondition } from '../../../../../src/base/errors.ts';
import { dataChecks } from '../../../../../src/manager/controllers/volumes/core/reports.ts';
import { volumeConditions } from '../../../../../src/manager/state/volume-conditions.ts';
import { reportedInventory } from '../../../../../src/model/stack/project.ts';
import { stayWithData } from '../../../../../src/stacks/plan/project/stay-with-data.ts';
import { DAY_MS, removeNode } from '../../../../support/fixtures/volumes.ts';
import { shown } from '../../../../support/fixtures/waits.ts';
import { pinnedTo, replicas, Site } from './site.ts';
import { commandsIn } from '../../../../support/fixtures/remedies.ts';
import { requireExistingVolumes } from '../../../../../src/worker/runtime/existing-volumes.ts';

const COPIES = {
  volumePolicies: [
    { source: 'data', backup: { to: 'offsite', schedule: '@daily' }, copies: { count: 1, everyMs: 60_000 } },
  ],
};
const DATA = { name: 'data', node: 'n1' };

interface Trouble {
  /** The verbs of the commands that are named. */
  readonly verbs: string;
  readonly hasCopies?: true;
  readonly isUnprotected?: true;
  /** Returns any message besides those of the state. */
  cause(site: Site): unknown;
}

function lose(site: Site, ...nodes: string[]): void {
  for (const id of nodes) site.setState(id, 'down');
}

const troubles: Record<string, Trouble> = {
  'a node is down': { verbs: 'abandon restore', cause: (site) => lose(site, 'n1') },
  'two nodes are down': { verbs: 'abandon restore', cause: (site) => lose(site, 'n1', 'n2') },
  'a node was removed': { verbs: 'abandon restore', cause: (site) => removeNode(site.cluster, 'n1') },
  '`node rm` leaves data behind while another node is down': {
    verbs: 'abandon restore',
    cause(site) {
      lose(site, 'n1', 'n2');
      return site.type('swarmd node rm n1');
    },
  },
  "`node rm` finds the copy's node down": {
    verbs: 'abandon restore',
    hasCopies: true,
    cause(site) {
      const volume = [...site.view.all('managedVolume')].find(({ nodeId }) => nodeId === 'n1');
      lose(site, 'n1', volume?.copies[0]?.nodeId ?? '');
      return site.type('swarmd node rm n1');
    },
  },
  'nodes miss their volumes': {
    verbs: 'abandon restore',
    cause(site) {
      const tasks = site.cluster.up('db').map((task) => ({ ...task, existingVolumes: ['data'] }));
      lose(site, 'n1', 'n2');
      return Promise.all(tasks.map((task) => requireExistingVolumes(task, async () => false).catch(String)));
    },
  },
  'a node is drained': {
    verbs: 'abandon move',
    cause: (site) => site.cluster.setNode('n1', 'ready', 'drain'),
  },
  'a copy is newer than the backup': {
    verbs: 'abandon failover restore',
    hasCopies: true,
    cause(site) {
      lose(site, 'n1');
      return site.refusal({ kind: 'restore', ...DATA });
    },
  },
  "the copy's node is down too": {
    verbs: 'abandon restore',
    hasCopies: true,
    cause(site) {
      const volume = [...site.view.all('managedVolume')].find(({ nodeId }) => nodeId === 'n1');
      lose(site, 'n1', volume?.copies[0]?.nodeId ?? '');
      return site.refusal({ kind: 'restore', ...DATA });
    },
  },
  'a volume was emptied': {
    verbs: 'accept failover restore',
    hasCopies: true,
    cause: (site) => void site.nodes.disk('n1').volumes.set('data', ''),
  },
  'an operation hangs': {
    verbs: 'cancel',
    cause(site) {
      site.nodes.before = () => new Promise(() => {});
      site.request({ kind: 'backup', ...DATA });
      return site.refusal({ kind: 'restore', ...DATA });
    },
  },
  'backups are overdue': {
    verbs: 'backup',
    async cause(site) {
      site.nodes.before = () => Promise.reject(failedPrecondition('the target is full'));
      await site.pass(2 * DAY_MS, DAY_MS / 8);
      site.nodes.before = () => {};
    },
  },
  'a recovery finds no backup': { verbs: 'abandon', isUnprotected: true, cause: (site) => site.recover() },
  'a recovery is restoring': {
    verbs: '',
    cause(site) {
      site.nodes.before = () => new Promise(() => {});
      return site.recover();
    },
  },
};

async function afflicted(trouble: Trouble, count: number): Promise<[Site, string[]]> {
  const site = new Site(['n1', 'n2', 'n3', 'n4']);
  const { view, cluster } = site;
  await site.add('db', ['data'], { ...replicas(count), ...(trouble.hasCopies && COPIES) });
  if (!trouble.isUnprotected) await site.protect();
  if (trouble.hasCopies) await site.run({ kind: 'backup', ...DATA }).then(() => site.wait());
  const printed = await trouble.cause(site);
  await site.pass(70_000, 10_000);
  const conditions = [...view.all('managedVolume')].map((one) => volumeConditions(view, one, cluster.nowMs));
  const tasks = cluster.active('db').map((task) => shown(cluster, task));
  return [site, commandsIn([printed, conditions, tasks, dataChecks(view, cluster.nowMs)])];
}

for (const [name, trouble] of Object.entries(troubles))
  for (const count of [1, 2])
    test(`${name}, with ${count} of the same name`, async () => {
      const [, commands] = await afflicted(trouble, count);
      assert.equal(
        [...new Set(commands.map((one) => one.split(' ')[2]))].sort((a, b) => a.localeCompare(b)).join(' '),
        trouble.verbs,
      );
      for (const command of commands) {
        const [site] = await afflicted(trouble, count);
        const before = site.cluster.up('db').length;
        await site.type(command.replace('NODE', 'n4'));
        await site.pass(70_000, 10_000);
        assert.equal(site.cluster.up('db').length, Math.min(count, before + 1), command);
      }
    });

test('`up` names the move that unites a recovered volume with the source tree', async () => {
  const site = new Site();
  const { view, cluster } = site;
  await site.add('db', ['data', '/srv/shop'], pinnedTo('n1'));
  await site.protect();
  site.recover();
  site.join('b');
  await site.wait();
  const errorsOfUp = (here: string): readonly string[] => {
    const [nodes, service] = [[...view.all('node')], cluster.service('db')];
    const { task } = service.spec;
    const spec = { ...service.spec, task: { ...task, placement: { ...task.placement, constraints: [] } } };
    const inventory = {
      nodes: nodes.map((one) => reportedInventory(one, ['data'])),
      records: [],
      searched: ['data'],
    };
    return stayWithData('', [spec], {
      nodes,
      inventory,
      deployed: [service],
      tasks: [],
      here,
      bound: new Set(['db']),
    }).errors;
  };
  assert.deepEqual(errorsOfUp('a'), []);
  await site.type(commandsIn(errorsOfUp('b'))[0] ?? assert.fail());
  await site.wait();
  assert.deepEqual(errorsOfUp('b'), []);
});

for (const count of [1, 2])
  test(`a failover names a backup that is newer than its copy, with ${count} of the same name`, async () => {
    const site = new Site(['n1', 'n2', 'n3', 'n4']);
    await site.add('db', ['data'], { ...replicas(count), ...COPIES });
    await site.wait();
    site.nodes.mayPull = () => false;
    site.nodes.disk('n1').volumes.set('data', 'later');
    await site.run({ kind: 'backup', ...DATA });
    lose(site, 'n1');
    const printed = await site.type('swarmd volume failover data --node n1');
    site.nodes.mayPull = () => true;
    await site.wait();
    assert.match(site.running('db'), /^n.:n1/);
    await site.type(commandsIn(printed)[0] ?? assert.fail(printed));
    await site.wait();
    assert.match(site.running('db'), /^n.:later/);
  });
