/** One change gives a service what its dependant had. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import type { ServiceDependency } from '../../../../../src/model/stack/dependencies.ts';
import { type FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';
import { makeNetwork, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

const network = makeNetwork('net', { subnet: '172.30.0.0/24' });
type Place = (n: number) => Partial<ServiceSpec>;
const port: Place = (n) => ({
  endpoint: {
    mode: 'vip',
    ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 80 + n, publishMode: 'host' }],
  },
});
/** Only one service can have place 2. */
const places: Record<string, Place> = {
  'a host port': port,
  'an address': (n) => ({
    task: makeTaskSpec({ networks: [{ target: network.id, aliases: [], ipv4Address: `172.30.0.20${n}` }] }),
  }),
  'a volume': (n) => ({
    identity: { start: 'parallel' },
    task: makeTaskSpec({
      container: { mounts: [{ type: 'volume', source: `v${n}-{{.Task.Slot}}`, target: '/data' }] },
    }),
  }),
  room: (n) => ({
    task: makeTaskSpec({ resources: { reservations: { nanoCpus: n === 2 ? 3e9 : 1e9, memoryBytes: 0 } } }),
  }),
};

function on(service: string, more: Partial<ServiceDependency> = {}): Partial<ServiceSpec> {
  return { dependsOn: [{ service, condition: 'healthy', required: true, restart: false, ...more }] };
}

function start(specs: Record<string, Partial<ServiceSpec>>): FakeCluster {
  const cluster = currentCluster(1);
  cluster.apply([{ kind: 'create', table: 'network', object: network }]);
  for (const [name, spec] of Object.entries(specs))
    cluster.create({ name, mode: replicated(1), ...spec }, name);
  cluster.advance(60_000);
  for (const name in specs) assert.equal(cluster.up(name).length, 1);
  return cluster;
}

function deploy(cluster: FakeCluster, specs: Record<string, Partial<ServiceSpec>>): void {
  for (const [name, change] of Object.entries(specs))
    cluster.update((spec) => withImage({ ...spec, ...change }, 'new'), name);
  cluster.advance(120_000);
}

function versions(cluster: FakeCluster, names = ['a', 'b']): string[] {
  return names.map((name) =>
    cluster
      .up(name)
      .map(({ spec }) => (spec.container.image === 'new' ? 'new' : 'old'))
      .join(),
  );
}

for (const [what, place] of Object.entries(places))
  describe(`a dependency that takes over ${what}`, () => {
    const both = (): FakeCluster => start({ a: place(1), b: { ...place(2), ...on('a') } });

    for (const [how, next] of [
      ['moves on', 3],
      ['swaps with it', 1],
    ] as const)
      it(`is updated if the dependant ${how}`, () => {
        const cluster = both();
        const unfinished: string[] = [];
        cluster.onLeftoverWork = (planner) => unfinished.push(planner);
        deploy(cluster, { a: place(2), b: place(next) });
        // `a` can count on the room only once the stop of `b` is in the state, which takes a second plan.
        assert.deepEqual(unfinished, what === 'room' ? ['updates'] : []);
        assert.deepEqual(versions(cluster), ['new', 'new']);
        for (const name of ['a', 'b']) assert.equal(cluster.service(name).updateStatus?.state, 'completed');
      });

    for (const next of [3, 1])
      it(`keeps both old tasks if the dependant cannot pull its image for place ${next}`, () => {
        const cluster = both();
        cluster.fate = ({ serviceId, spec }) =>
          serviceId === 'b' && spec.container.image === 'new' ? 'hang' : 'run';
        deploy(cluster, { a: place(2), b: place(next) });
        assert.deepEqual(versions(cluster), ['old', 'old']);
        cluster.fate = ({ serviceId, spec }) =>
          serviceId === 'b' && spec.container.image === 'new' ? 'rejected' : 'run';
        cluster.advance(60_000);
        assert.deepEqual(versions(cluster), ['old', 'old']);
      });

    it('keeps the order, and both old tasks, if the dependant does not give it up', () => {
      const cluster = both();
      deploy(cluster, { a: place(2), b: {} });
      assert.deepEqual(versions(cluster), ['old', 'old']);
    });

    it('says how to go on if it has no task that the dependant could use', () => {
      const cluster = start({ b: place(2) });
      cluster.create({ name: 'a', mode: replicated(1), ...place(2) }, 'a');
      deploy(cluster, { b: { ...place(3), ...on('a') } });
      assert.deepEqual(versions(cluster), ['', 'old']);
      assert.match(
        cluster.service('b').dependencyStatus?.wait?.problem ?? '',
        new RegExp(`a needs ${what} that b .*without its dependency on a`),
      );
      deploy(cluster, { b: { dependsOn: [] } });
      assert.deepEqual(versions(cluster), ['old', 'new']);
    });
  });

it('an indirect dependant goes first too', () => {
  const cluster = start({ a: port(1), m: on('a'), b: { ...port(2), ...on('m') } });
  deploy(cluster, { a: port(2), m: {}, b: port(3) });
  assert.deepEqual(versions(cluster, ['a', 'm', 'b']), ['new', 'new', 'new']);
});

it('a dependant that went first still restarts after its dependency', () => {
  const cluster = start({ a: port(1), b: { ...port(2), ...on('a', { restart: true }) } });
  deploy(cluster, { a: port(2), b: port(3) });
  const [a = Infinity, b = 0] = ['a', 'b'].map((name) => cluster.up(name)[0]?.status.at);
  assert.deepEqual([...versions(cluster), b > a], ['new', 'new', true]);
});

it('no dependant goes ahead of a migration', () => {
  const cluster = start({ a: port(1), b: port(2) });
  cluster.create({ name: 'm', mode: replicated(1), ...on('a') }, 'm');
  deploy(cluster, { a: port(2), b: { ...port(3), ...on('m', { condition: 'completed' }) } });
  assert.deepEqual(versions(cluster), ['old', 'old']);
  assert.match(cluster.service('b').dependencyStatus?.wait?.problem ?? '', /a needs a host port.*free it/);
});
