import assert from 'node:assert/strict';
import test from 'node:test';
import { connectedServices } from '../../../../../src/manager/planning/allocator/connected-services.ts';
import type { Network, Service } from '../../../../../src/model/objects.ts';
import type { PortConfig } from '../../../../../src/model/spec.ts';
import { aService, aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { applyAll, makeNetwork, makeStore } from '../../../../support/fixtures/planner.ts';

const port: PortConfig = { protocol: 'tcp', publishedPort: 80, targetPort: 80, publishMode: 'ingress' };

test('a service is indexed while its spec or endpoint has networks or ports', () => {
  const store = makeStore({});
  const known = (): string[] => [...store.derived(connectedServices).dirty.keys()];
  const networks = [{ target: 'net', aliases: [] }] as never;
  const onNetwork = aService('a', { spec: aServiceSpec('a', { task: aTaskSpec({ networks }) }) });
  const plain = aService('b');
  assert.deepEqual(known(), []);
  applyAll(
    store,
    [onNetwork, plain].map((object) => ({ kind: 'create', table: 'service', object }) as const),
  );
  assert.deepEqual(known(), ['a']);
  const endpoint = { ...plain.endpoint, ports: [port] };
  const change = (object: Service): void => {
    const expect = store.get('service', object.id)?.meta.version as number;
    applyAll(store, [{ kind: 'update', table: 'service', object, expect }]);
  };
  change({ ...plain, endpoint });
  assert.deepEqual(known(), ['a', 'b']);
  change(plain);
  applyAll(store, [{ kind: 'delete', table: 'service', id: 'a', expect: null }]);
  assert.deepEqual(known(), []);
});

test('a network marks only its own services, and the ingress network all', () => {
  const on = (name: string, target: string): Service =>
    aService(name, {
      spec: aServiceSpec(name, { task: aTaskSpec({ networks: [{ target, aliases: [] }] as never }) }),
    });
  const virtualIps = [{ networkId: 'one', address: '10.0.0.9/24' }] as never;
  const leaving = { ...on('c', 'two'), endpoint: { ports: [], virtualIps } };
  const store = makeStore({ services: [on('a', 'one'), on('b', 'two'), leaving, on('gone', 'one')] });
  const { dirty } = store.derived(connectedServices);
  applyAll(store, [{ kind: 'delete', table: 'service', id: 'gone', expect: null }]);
  const markedBy = (object: Network): string[] => {
    dirty.clear();
    applyAll(store, [{ kind: 'create', table: 'network', object }]);
    return [...dirty.keys()].sort();
  };
  assert.deepEqual(markedBy(makeNetwork('one')), ['a', 'c']);
  assert.deepEqual(markedBy(makeNetwork('unused')), []);
  assert.deepEqual(markedBy(makeNetwork('ingress', { ingress: true })), ['a', 'b', 'c']);
});
