/** Where a task's data is, in each state of its volume. Services first run on n3. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planAbandonment } from '../../../../src/manager/planning/volumes/abandon.ts';
import { hasHome } from '../../../../src/manager/planning/volumes/binding.ts';
import { type DataPlace, dataOf } from '../../../../src/manager/state/task-data.ts';
import { serviceVolumeConditions } from '../../../../src/manager/state/volume-conditions.ts';
import type { Task } from '../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../src/model/stack/project.ts';
import { N1, N3, Site, using } from '../../../support/fixtures/volume-site.ts';
import { listing, removeNode, report, specWith } from '../../../support/fixtures/volumes.ts';

const required = specWith({ placement: { volumeAffinity: 'required' } });
const project = { ...specWith({ source: '' }), labels: { [PROJECT_LABEL]: 'true' } };
const PREFIX = 'swarmd-anonymous-svc-1';
const ANONYMOUS = `${PREFIX}-ab`;

function describe(place: DataPlace): string {
  switch (place.kind) {
    case 'none':
      return 'none';
    case 'at':
      return `at ${place.node.id}`;
    case 'lost':
      return `lost (${place.cause})`;
    case 'moving':
      return `moving (${place.operation}), ${describe(place.recorded)}`;
    case 'unconfirmed':
      return `unconfirmed (${place.doubt.reason}), ${describe(place.recorded)}`;
  }
}

interface Case {
  readonly name: string;
  readonly spec: Partial<ServiceSpec>;
  /** The planners do not run afterwards, unless it lets them. */
  readonly change?: (site: Site) => void;
  /** How the task differs from the one that ran on n3. */
  readonly task?: Partial<Task>;
  readonly data: readonly string[];
  readonly hasHome: boolean;
}

function abandon(site: Site): void {
  site.setNode(N3, 'down');
  const plan = planAbandonment(site.store, 'data', null);
  site.apply(plan.ok ? plan.value : assert.fail(plan.reason));
}

function doubt(site: Site, name: string): void {
  site.manage(name, { isUnconfirmed: true });
  report(site, N3, listing([name]));
  report(site, N1, listing([name]));
}

const cases: readonly Case[] = [
  { name: 'no mounts', spec: using([]), data: [], hasHome: false },
  {
    name: 'volumes that no successor would look for',
    spec: using(['', '{{.Node.ID}}', '{{.Task.ID}}']),
    data: [],
    hasHome: false,
  },
  { name: 'a remote volume', spec: specWith({ volume: { driver: 'ebs' } }), data: [], hasHome: false },
  { name: 'a fixed name', spec: specWith({}), data: ['data: at n3'], hasHome: true },
  { name: 'the affinity "required"', spec: required, data: ['data: at n3, required'], hasHome: true },
  {
    name: 'two volumes, one named after the slot',
    spec: using(['logs', 'data-{{.Task.Slot}}']),
    data: ['logs: at n3', 'data-1: at n3, required'],
    hasHome: true,
  },
  { name: 'a further replica', spec: required, task: { slot: 2 }, data: ['data: none'], hasHome: false },
  {
    name: 'a node that is down',
    spec: required,
    change: (site) => site.setNode(N3, 'down'),
    data: ['data: at n3, required'],
    hasHome: true,
  },
  {
    name: 'a removed node',
    spec: required,
    change: (site) => removeNode(site, N3),
    data: ['data: lost (node-removed), required'],
    hasHome: false,
  },
  {
    name: 'a removed node, with the affinity "preferred"',
    spec: specWith({}),
    change: (site) => removeNode(site, N3),
    data: ['data: lost (node-removed)'],
    hasHome: false,
  },
  {
    name: 'a machine that has rejoined without the volume',
    spec: required,
    change: (site) => rejoin(site, []),
    data: ['data: lost (rejoined-without), required'],
    hasHome: false,
  },
  {
    name: 'a machine that has rejoined with the volume',
    spec: required,
    change: (site) => rejoin(site, ['data']),
    data: ['data: at n4, required'],
    hasHome: true,
  },
  {
    name: 'a deleted volume',
    spec: required,
    change: (site) => report(site, N3, listing([])),
    data: ['data: lost (deleted), required'],
    hasHome: true,
  },
  { name: 'abandoned data', spec: required, change: abandon, data: ['data: none'], hasHome: false },
  {
    name: 'a move',
    spec: required,
    change: (site) => site.hold(),
    data: ['data: moving (move), at n3, required'],
    hasHome: true,
  },
  {
    name: 'a finished move, which makes the data required',
    spec: specWith({}),
    change: (site) => {
      site.hold();
      site.advance(60_000);
      site.finish();
    },
    data: ['data: at n2, required'],
    hasHome: true,
  },
  {
    name: 'a recovered cluster that finds the name on two nodes',
    spec: required,
    change: (site) => doubt(site, 'data'),
    data: ['data: unconfirmed (Moved), at n3, required'],
    hasHome: true,
  },
  {
    name: 'a volume that was restored under a new name',
    spec: using([]),
    change: (site) => site.manage('copy', { nodeId: N1 }),
    task: { spec: using(['copy']).task ?? assert.fail() },
    data: ['copy: at n1, required'],
    hasHome: true,
  },
  {
    name: 'a global service, which has no record',
    spec: specWith({ mode: { kind: 'global' } }),
    task: { nodeId: N1 },
    data: ['data: at n1'],
    hasHome: true,
  },
  {
    name: "a project's anonymous volumes",
    spec: project,
    change: (site) => report(site, N3, listing([ANONYMOUS])),
    data: [`${PREFIX}: at n3, required`],
    hasHome: true,
  },
  {
    name: 'a project whose slot has no anonymous volumes',
    spec: { ...project, ...using([]) },
    data: [`${PREFIX}: none, required`],
    hasHome: false,
  },
];

function rejoin(site: Site, volumes: string[]): void {
  const { description } = site.node(N3);
  removeNode(site, N3);
  site.nowMs += 1_000;
  site.addNode('n4', { description: { ...description, volumes: listing(volumes) } });
}

for (const { name, spec, change, task: fields, ...expected } of cases) {
  test(`the data of a task with ${name}`, () => {
    const site = new Site({ svc: spec });
    const task = { ...(site.up()[0] as Task), ...fields };
    change?.(site);
    const data = dataOf(site.store, task, site.nowMs).map(
      (one) => `${one.name}: ${describe(one.place)}${one.isRequired ? ', required' : ''}`,
    );
    assert.deepEqual({ data, hasHome: hasHome(site.store, task) }, expected);
  });
}

const conditionsOf = (site: Site, name: string): string[] =>
  serviceVolumeConditions(site.store, site.store.byName('service', name) ?? assert.fail(), site.nowMs).map(
    ({ type, reason }) => `${type} ${reason}`,
  );

test("a service that waits for another service's lost volume has its condition too", () => {
  const site = new Site({ svc: required });
  site.manage('data');
  site.setNode(N3, 'down');
  site.create(specWith({}), 'reader');
  site.advance(60_000);
  assert.deepEqual(site.up('reader'), []);
  assert.deepEqual(conditionsOf(site, 'reader'), ['VolumeLost NodeDown']);
});

test("a service tells of another's deleted volume that its task must not create, and of data that is kept", () => {
  const site = new Site({ svc: required });
  const kept = 'data.kept-20260131-120000';
  report(site, N3, listing([kept]));
  site.advance(60_000);
  const [task = assert.fail()] = site.up();
  const status = { ...task.status, state: 'preparing' } as const;
  // A further slot has no data of its own.
  site.apply([
    { kind: 'create', table: 'task', object: { ...task, id: 'next' as Task['id'], slot: 2, status } },
  ]);
  const service = site.store.byName('service', 'svc') ?? assert.fail();
  const [condition] = serviceVolumeConditions(site.store, service, site.nowMs);
  assert.equal(condition?.message, 'volume data was deleted from host-n3');
  assert.match(condition.hint ?? '', new RegExp(`^the node still has earlier data of it in volume ${kept};`));
});

test('a service has the conditions of its anonymous volumes', () => {
  const site = new Site({ svc: project });
  doubt(site, ANONYMOUS);
  assert.deepEqual(conditionsOf(site, 'svc'), ['VolumeLost Moved']);
});
