/** `reference.list` and `volume.list`, for an admin and for a scoped caller. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listReferences } from '../../../../src/manager/api/references.ts';
import { listVolumes } from '../../../../src/manager/api/volumes/list.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { type Authority, LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { NetworkId, NodeId } from '../../../../src/model/ids.ts';
import { NEW_META, STACK_LABEL } from '../../../../src/model/meta.ts';
import type { Service, TableName } from '../../../../src/model/objects.ts';
import type { Mount, ServiceSpec, TaskSpec } from '../../../../src/model/spec.ts';
import { LISTED_HOLDERS_MAX, LISTED_VOLUMES_MAX } from '../../../../src/model/resource-api.ts';
import {
  aNetwork,
  aNode,
  aService,
  aServiceSpec,
  aTask,
  aTaskSpec,
} from '../../../support/fixtures/builders.ts';
import { clusterOf } from '../../../support/fixtures/dispatcher.ts';

const SHOP: Authority = { role: 'viewer', stacks: ['shop'] };

const create = (table: TableName, object: object): Action => ({ kind: 'create', table, object }) as Action;
const labelsOf = (name: string) => ({ [STACK_LABEL]: name.split('_')[0] ?? '' });
const service = (name: string, task: TaskSpec, over: Partial<ServiceSpec> = {}): Service =>
  aService(name, { spec: aServiceSpec(name, { labels: labelsOf(name), task, ...over }) });
const network = (name: string): Action =>
  create('network', aNetwork(name, { spec: { ...aNetwork(name).spec, labels: labelsOf(name) } }));
const on = (...names: string[]): TaskSpec =>
  aTaskSpec({ networks: names.map((name) => ({ target: name as NetworkId, aliases: [] })) });
const mounting = (...mounts: Partial<Mount>[]): TaskSpec =>
  aTaskSpec({
    container: {
      ...aTaskSpec().container,
      mounts: mounts.map((mount) => ({ type: 'volume', target: '/data', readOnly: false, ...mount })),
    },
  });
const holder = (id: string, local: string[], other: string[] = []): Action =>
  create(
    'node',
    aNode(id, { description: { ...aNode(id).description, volumes: { engineId: id, local, other } } }),
  );

test("a scoped caller learns that a neighbour uses its network, and nothing of the neighbour's", () => {
  const view = clusterOf(
    ...['shop_net', 'shop_idle', 'bank_net', 'bank_vault'].map(network),
    create('service', service('shop_web', on('shop_net', 'bank_net'))),
    create('service', service('bank_web', on('shop_net', 'bank_net', 'bank_vault'))),
    create('service', { ...service('shop_old', on('shop_idle')), pendingDelete: true }),
  );
  assert.deepEqual(listReferences(view, SHOP, 'network'), [
    { id: 'shop_net', serviceIds: ['shop_web'], hasOthers: true },
    { id: 'bank_net', serviceIds: ['shop_web'] },
  ]);
  assert.deepEqual(listReferences(view, LOCAL_ADMIN, 'network'), [
    { id: 'shop_net', serviceIds: ['shop_web', 'bank_web'] },
    { id: 'bank_net', serviceIds: ['shop_web', 'bank_web'] },
    { id: 'bank_vault', serviceIds: ['bank_web'] },
  ]);
});

test("a route's password file counts as a use of that secret", () => {
  const routes = [
    { scheme: 'http', host: 'a.test', path: '/', targetPort: 80, basicAuth: { id: 'users', name: 'users' } },
  ];
  const view = clusterOf(
    create('secret', { id: 'users', meta: NEW_META, spec: { name: 'users', labels: {}, data: '' } }),
    create('service', service('shop_web', aTaskSpec(), { routes } as unknown as Partial<ServiceSpec>)),
  );
  assert.deepEqual(listReferences(view, LOCAL_ADMIN, 'secret'), [{ id: 'users', serviceIds: ['shop_web'] }]);
  assert.deepEqual(listReferences(view, LOCAL_ADMIN, 'config'), []);
});

test('volumes come from mounts, records and reports, and a scoped caller gets only its own', () => {
  const task = mounting(
    { source: 'data-{{.Task.Slot}}' },
    { source: 'logs' },
    { source: 'tmp', volume: { scope: 'task' } },
    {},
  );
  const user = { taskId: 't0', service: 'shop_db', slot: 2, createdAt: 0, constraints: [] };
  const view = clusterOf(
    holder('n1', ['data-1', 'logs']),
    holder('n2', ['data-2', 'logs', 'forgotten'], ['nfs']),
    create('service', service('shop_db', task)),
    create('service', service('bank_db', mounting({ source: 'logs' }))),
    create('task', aTask('t1', 'shop_db', 'running', { spec: task, nodeId: 'n1' as NodeId })),
    create('volume', { id: 'data-2', meta: NEW_META, nodeId: 'n2', user }),
  );
  const rows = (caller: Authority, name: string | null = null): string[] =>
    listVolumes(view, caller, { name }, 0).volumes.map(
      (one) => `${one.name} ${one.isLocal} [${one.serviceIds.join()}] [${one.nodeIds.join()}]`,
    );
  assert.deepEqual(rows(SHOP), [
    'data-1 true [shop_db] [n1]',
    'logs true [shop_db] [n1]',
    'data-2 true [shop_db] [n2]',
  ]);
  assert.deepEqual(rows(SHOP, 'forgotten'), []);
  assert.deepEqual(rows(LOCAL_ADMIN), [
    'data-1 true [shop_db] [n1]',
    'logs true [shop_db,bank_db] [n1,n2]',
    'data-2 true [shop_db] [n2]',
    'forgotten true [] [n2]',
    'nfs false [] [n2]',
  ]);
});

test('a list of volumes is bounded, and a volume by name has all its nodes', () => {
  const names = (node: number): string[] => Array.from({ length: 250 }, (_, at) => `v${node}-${at}`);
  const view = clusterOf(
    ...Array.from({ length: 21 }, (_, node) => holder(`n${node}`, ['all', ...names(node)])),
  );
  const { volumes, total } = listVolumes(view, LOCAL_ADMIN, { name: null }, 0);
  assert.deepEqual([volumes.length, total], [LISTED_VOLUMES_MAX, 21 * 250 + 1]);
  assert.deepEqual([volumes[0]?.nodeIds.length, volumes[0]?.nodes], [LISTED_HOLDERS_MAX, 21]);
  assert.equal(listVolumes(view, LOCAL_ADMIN, { name: 'all' }, 0).volumes[0]?.nodeIds.length, 21);
});
