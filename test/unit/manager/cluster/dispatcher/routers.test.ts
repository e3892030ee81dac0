import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LEVEL_0_3, ROUTES_LEVEL } from '../../../../../src/base/feature-level.ts';
import { DispatcherCore } from '../../../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../../src/manager/state/store.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Service, Tables } from '../../../../../src/model/objects.ts';
import type { RouteConfig } from '../../../../../src/model/routes/route.ts';
import { ROUTER_HOST } from '../../../../../src/model/routes/settings.ts';
import type { AssignmentItem } from '../../../../../src/model/session/messages.ts';
import { parseSessionMessage } from '../../../../../src/worker/connection/session-message.ts';
import { HEARTBEAT, Mirror, normal } from '../../../../support/fixtures/dispatcher.ts';
import {
  makeCluster,
  makeNode,
  makeService,
  makeStore,
  makeTask,
} from '../../../../support/fixtures/planner.ts';

const META = { version: 0, createdAt: 0, updatedAt: 0 };
const KINDS = ['router', 'routedService', 'certificate'];
const USERS = { id: 'users' as SecretId, name: 'users' };
const ACME = { email: 'a@example.com', directory: 'https://ca.test/dir' };

const route = (host: string, more: Partial<RouteConfig> = {}): RouteConfig => ({
  scheme: 'https',
  host,
  path: '/',
  targetPort: 80,
  ...more,
});
const routed = (id: string, ...routes: RouteConfig[]): Service =>
  makeService(id, { spec: routes.length === 0 ? {} : { routes } });
const labelled = (id: string, edge: boolean, featureLevel = ROUTES_LEVEL): ClusterNode =>
  makeNode(id, { spec: { labels: { edge: String(edge) } }, description: { featureLevel } });
const certificate = (id: string, keyPem = 'key'): Tables['certificate'] => ({
  id,
  meta: META,
  issued: { by: 'cluster', chainPem: 'chain', keyPem, notBefore: 0, notAfter: 1 },
});
const users = { id: USERS.id, meta: META, spec: { name: 'users', labels: {}, data: btoa('ann:hash') } };
const edgeOnly = { router: { constraints: ['node.labels.edge==true'] } };

/** A dispatcher with a session for each node. */
class Bed {
  readonly store: Store;
  readonly #core: DispatcherCore;
  readonly #mirrors = new Map<string, Mirror>();

  constructor(store: Store) {
    this.store = store;
    this.#core = new DispatcherCore(store, HEARTBEAT);
    for (const node of store.all('node')) {
      const mirror = new Mirror();
      this.#mirrors.set(node.id, mirror);
      for (const message of this.#core.open(store, node, node.id, 0)) mirror.take(message);
    }
  }

  /** Creates or replaces an object, and returns the router's items that were sent, as `node kind/id`. */
  put<T extends keyof Tables>(table: T, object: Tables[T]): string[] {
    const expect = this.store.get(table, object.id)?.meta.version;
    return this.#apply(
      (expect === undefined
        ? { kind: 'create', table, object }
        : { kind: 'update', table, object, expect }) as Action,
    );
  }

  items(nodeId: string): AssignmentItem[] {
    return [...(this.#mirrors.get(nodeId)?.items.values() ?? [])].filter(({ kind }) => KINDS.includes(kind));
  }

  keys(nodeId: string): string[] {
    return this.items(nodeId)
      .map(({ kind, id }) => `${kind}/${id}`)
      .sort();
  }

  #apply(action: Action): string[] {
    const { result, changes } = this.store.apply(this.store.index + 1, { at: 1, actions: [action] });
    assert.ok(result.ok, JSON.stringify(result));
    this.#core.changed(this.store, changes);
    // Routes do not wait for the next broadcast.
    return this.#core
      .flush(this.store, () => true, false)
      .flatMap(({ nodeId, messages }) =>
        messages.flatMap((message) => {
          assert.ok(parseSessionMessage(message).ok);
          this.#mirrors.get(nodeId)?.take(message);
          return [...message.put, ...message.remove].map(({ kind, id }) => `${nodeId} ${kind}/${id}`);
        }),
      );
  }
}

const threeNodes = (): Bed =>
  new Bed(
    makeStore({
      clusters: [makeCluster(edgeOnly)],
      nodes: [labelled('edge', true), labelled('inner', false), labelled('old', true, ROUTES_LEVEL - 1)],
    }),
  );

test('only selected nodes of a version with routes get routes and keys, and only while a route exists', () => {
  const bed = threeNodes();
  assert.deepEqual(bed.put('certificate', certificate('a.test')), []);
  bed.put('service', routed('web', route('a.test')));
  const all = ['certificate/a.test', 'routedService/web', 'router/router'];
  assert.deepEqual([bed.keys('edge'), bed.keys('inner'), bed.keys('old')], [all, [], []]);
  bed.put('node', labelled('edge', false));
  bed.put('node', labelled('old', true));
  assert.deepEqual([bed.keys('edge'), bed.keys('old')], [[], all]);
  bed.put('service', { ...routed('web', route('a.test')), pendingDelete: true });
  assert.deepEqual(bed.keys('old'), []);
});

test('routers learn of the stopping tasks of a service only while no other task serves', () => {
  const bed = threeNodes();
  bed.put('service', routed('web', route('a.test')));
  const record = () => bed.items('edge').find(({ kind }) => kind === 'routedService').value;
  const put = (id, desiredState, state = 'running', more = {}) => {
    bed.put(
      'task',
      makeTask(id, { service: 'web', node: 'inner', desiredState, status: { state, ...more } }),
    );
    return record().stopping;
  };
  assert.equal(put('a', 'running'), undefined);
  assert.equal(put('b', 'running'), undefined);
  assert.equal(put('a', 'shutdown'), undefined);
  assert.deepEqual(put('b', 'shutdown'), ['a', 'b']);
  assert.equal(record().hasSuccessor, undefined);
  assert.deepEqual(put('c', 'ready', 'ready'), ['a', 'b']);
  assert.equal(record().hasSuccessor, true);
  assert.deepEqual(put('a', 'shutdown', 'shutdown'), ['b']);
  assert.equal(put('c', 'running'), undefined);
  const restarting = {
    healthy: false,
    members: [{ name: '', state: 'waiting', isReady: false, restarts: 0 }],
  };
  assert.deepEqual(put('c', 'running', 'running', restarting), ['b', 'c']);
});

test('a change sends only the items that it affects', () => {
  const bed = threeNodes();
  for (const name of ['a', 'b', 'c']) bed.put('service', routed(name, route(`${name}.test`)));
  assert.deepEqual(bed.put('service', routed('b', route('b.test', { sticky: true }))), [
    'edge routedService/b',
  ]);
  assert.deepEqual(bed.put('service', routed('a', route('a.test'))), []);
  assert.deepEqual(bed.put('certificate', certificate('c.test')), ['edge certificate/c.test']);
  const moved = makeCluster({ router: { ...edgeOnly.router, httpPort: 8080 } });
  assert.deepEqual(bed.put('cluster', moved), ['edge router/router']);
});

test('a protected route has the text of its secret, and stays protected without it', () => {
  const bed = threeNodes();
  const text = (): unknown =>
    bed.items('edge').find((item) => item.kind === 'routedService')?.value.routes[0]?.basicAuth;
  bed.put('service', routed('web', route('a.test', { basicAuth: USERS })));
  assert.equal(text(), '');
  bed.put('secret', users);
  assert.equal(text(), 'ann:hash');
});

test('after any changes, each node has what a new leader would send it', async () => {
  const host = fc.constantFrom('a.example.com', 'b.test', 'c.example.org');
  const routes = fc.array(fc.tuple(host, fc.boolean()), { maxLength: 2 });
  const step = fc.oneof(
    fc.tuple(fc.constantFrom('x', 'y'), routes).map(
      ([id, list]) =>
        (bed: Bed) =>
          bed.put(
            'service',
            routed(
              id,
              ...list.map(([name, guarded]) =>
                route(name, { path: `/${id}`, ...(guarded ? { basicAuth: USERS } : {}) }),
              ),
            ),
          ),
    ),
    fc.tuple(host, fc.constantFrom('one', 'two')).map(
      ([id, key]) =>
        (bed: Bed) =>
          bed.put('certificate', certificate(id, key)),
    ),
    fc.tuple(fc.constantFrom('edge', 'inner'), fc.boolean()).map(
      ([id, edge]) =>
        (bed: Bed) =>
          bed.put('node', labelled(id, edge)),
    ),
    fc.tuple(fc.boolean(), fc.boolean()).map(
      ([constrains, orders]) =>
        (bed: Bed) =>
          bed.put(
            'cluster',
            makeCluster({ ...(constrains ? edgeOnly : {}), ...(orders ? { acme: ACME } : {}) }),
          ),
    ),
    fc.constant((bed: Bed) =>
      bed.put('acmeAccount', { id: ACME.directory, meta: META, keyPem: 'key', thumbprint: 'print' }),
    ),
    fc.constant((bed: Bed) => bed.put('secret', users)),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const bed = threeNodes();
      for (const take of steps) take(bed);
      const fresh = new Bed(bed.store);
      for (const id of ['edge', 'inner', 'old'])
        assert.deepEqual(normal(bed.items(id)), normal(fresh.items(id)));
    }),
  );
});

test('only a drained node is told to fail its health path, also by a new leader', () => {
  const bed = threeNodes();
  const drained = makeNode('edge', {
    spec: { availability: 'drain' },
    description: { featureLevel: ROUTES_LEVEL },
  });
  const draining = (one: Bed): string[] =>
    ['edge', 'inner'].filter((id) =>
      one.items(id).some((item) => item.kind === 'router' && item.value.isDraining),
    );
  bed.put('service', routed('web', route('a.test')));
  bed.put('cluster', makeCluster({ router: { healthPath: '/healthz' } }));
  assert.deepEqual(bed.put('node', drained), ['edge router/router']);
  bed.put('cluster', makeCluster({ router: { healthPath: '/up' } }));
  assert.deepEqual([draining(bed), draining(new Bed(bed.store))], [['edge'], ['edge']]);
  bed.put('node', labelled('edge', true));
  assert.deepEqual(draining(bed), []);
});

test('routers are told the limit on their threads', () => {
  const bed = threeNodes();
  bed.put('service', routed('web', route('a.test')));
  bed.put('cluster', makeCluster({ router: { threadsMax: 2 } }));
  assert.deepEqual(
    bed.items('edge').flatMap((item) => (item.kind === 'router' ? [item.value.threadsMax] : [])),
    [2],
  );
});

test('routers have their own certificate only while there is a proxy', () => {
  const bed = threeNodes();
  const key = `certificate/${ROUTER_HOST}`;
  bed.put('service', routed('web', route('a.test')));
  bed.put('cluster', makeCluster({ router: { trustedProxies: ['10.0.0.1'] } }));
  assert.ok(bed.put('certificate', certificate(ROUTER_HOST)).includes(`edge ${key}`));
  bed.put('cluster', makeCluster({}));
  assert.ok(!bed.keys('edge').includes(key));
});

test("a route's record follows its authentication service as that comes and goes", () => {
  const bed = new Bed(makeStore({ nodes: [labelled('n1', true, LEVEL_0_3)] }));
  const kinds = (): unknown[] =>
    bed
      .items('n1')
      .flatMap(({ id, kind, value }) =>
        id === 'web' && kind === 'routedService'
          ? value.routes.map(({ authTarget }) => authTarget?.kind)
          : [],
      );
  bed.put(
    'service',
    routed(
      'web',
      route('a.test', { forwardAuth: { url: 'http://sso' } }),
      route('b.test', { forwardAuth: { url: 'https://sso.test' } }),
    ),
  );
  assert.deepEqual(kinds(), ['none', 'outside']);
  bed.put('service', routed('sso', route('sso.test')));
  assert.deepEqual(kinds(), ['service', 'service']);
  bed.put('service', routed('sso'));
  assert.deepEqual(kinds(), ['none', 'outside']);
});
