/** A project's task is reached at the targets of the last spec that it suited. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { rolledBack } from '../../../../../src/manager/planning/update/start.ts';
import { publishedPortsFor } from '../../../../../src/manager/state/task-entrances.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import { NO_PORT, portForRoute, publishedFor } from '../../../../../src/model/network/entrances.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { PortConfig, ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

type Targets = Record<string, number>;

const routesTo = (targets: Targets): NonNullable<ServiceSpec['routes']> =>
  Object.entries(targets).map(([host, targetPort]) => ({ scheme: 'http', host, path: '/', targetPort }));

const portsTo = (...targets: number[]): PortConfig[] =>
  targets.map((targetPort, index) => ({
    protocol: 'udp',
    publishedPort: 53 + index,
    targetPort,
    publishMode: 'ingress',
  }));

function site(spec: Partial<ServiceSpec> = {}): FakeCluster {
  const cluster = currentCluster(1);
  const config = { ...defaultUpdateConfig, order: 'start-first' } as const;
  const labels = { [PROJECT_LABEL]: 'true' };
  const routes = routesTo({ a: 80, b: 90 });
  cluster.create({ mode: replicated(1), labels, routes, update: config, rollback: config, ...spec });
  cluster.advance(10_000);
  cluster.fate = (task) => (task.spec.container.image === 'bad' ? 'hang' : 'run');
  return cluster;
}

function deploy(cluster: FakeCluster, image: string, targets: Targets): void {
  cluster.updateImage(image);
  cluster.update((spec) => ({ ...spec, routes: routesTo(targets) }));
  cluster.advance(1_000);
}

const serving = (cluster: FakeCluster): Task => cluster.up()[0] ?? assert.fail();

function reached(cluster: FakeCluster): number[] | undefined {
  const record = endpointOf(cluster.store, serving(cluster)) ?? assert.fail();
  return cluster.service().spec.routes?.map((route) => portForRoute(record, route));
}

test("an old task gets a route's requests at its own port, and never those of another route", () => {
  const cluster = site();
  const check = (targets: Targets, ...expected: number[]): void => {
    deploy(cluster, 'bad', targets);
    assert.deepEqual(reached(cluster), expected);
  };
  check({ a: 81, b: 90 }, 80, 90);
  check({ a: 90, b: 80 }, 80, 90);
  check({ a: 81, b: 81 }, 80, 90);
  check({ a: 80, b: 80 }, 80, 90);
  check({ a: 80, c: 80, d: 90, e: 91 }, 80, 80, 90, NO_PORT);
  check({ a: 81, c: 80 }, 80, NO_PORT);
});

test('a correction applies without a restart, and lasts through a bad version', () => {
  const cluster = site();
  const { id } = serving(cluster);
  deploy(cluster, 'app', { a: 90, b: 80 });
  assert.deepEqual(reached(cluster), [90, 80]);
  deploy(cluster, 'bad', { a: 81, b: 91 });
  assert.deepEqual([serving(cluster).id, reached(cluster)], [id, [90, 80]]);
});

test('a task of the new version keeps its ports after an automatic rollback', () => {
  const cluster = site();
  const previousSpec = cluster.service().spec;
  deploy(cluster, 'next', { a: 81, b: 80 });
  cluster.advance(30_000);
  cluster.setService(rolledBack({ ...cluster.service(), previousSpec }, '', cluster.nowMs) ?? assert.fail());
  assert.deepEqual(reached(cluster), [81, 80]);
});

test("a stack's routes change at once", () => {
  const cluster = site({ labels: {} });
  deploy(cluster, 'bad', { a: 81 });
  assert.deepEqual(reached(cluster), [81]);
});

test('an old task keeps the targets of published ports, and so does one that replaces it', () => {
  const cluster = site({ endpoint: { mode: 'vip', ports: portsTo(80, 90) } });
  cluster.updateImage('bad');
  for (const ports of [portsTo(90, 80), portsTo(81, 81), portsTo(81)]) {
    cluster.update((spec) => ({ ...spec, endpoint: { mode: 'vip', ports } }));
    cluster.setService({ ...cluster.service(), endpoint: { ports, virtualIps: [] } });
    const record = endpointOf(cluster.store, serving(cluster)) ?? assert.fail();
    assert.deepEqual(
      ports.map((port) => publishedFor(record, port)),
      portsTo(80, 90).slice(0, ports.length),
    );
    const recreated = publishedPortsFor(cluster.service(), serving(cluster));
    assert.deepEqual(
      recreated.map(({ targetPort }) => targetPort),
      [80, 90],
    );
  }
});

/** The hold is as an earlier release stored it. */
function scaledUpWhileHeld(cluster: FakeCluster, targets: Targets): FakeCluster {
  cluster.create({}, 'db');
  cluster.updateImage('bad', 'db');
  const dependsOn = [{ service: 'db', condition: 'healthy', required: true, restart: false }] as const;
  cluster.update((spec) => ({ ...spec, dependsOn }));
  cluster.scale(0);
  cluster.advance(10_000);
  deploy(cluster, 'next', targets);
  const withoutTargets = (key: string, value: unknown) => (key === 'entrances' ? undefined : value);
  cluster.setService(JSON.parse(JSON.stringify(cluster.service(), withoutTargets)));
  cluster.scale(1);
  cluster.advance(1_000);
  return cluster;
}

test('a service that is scaled up from 0 during a held update starts no task whose targets are unknown', () => {
  const cluster = scaledUpWhileHeld(site(), { a: 90, b: 80 });
  assert.equal(cluster.up().length, 0);
  cluster.updateImage('good', 'db');
  cluster.advance(30_000);
  assert.deepEqual([serving(cluster).spec.container.image, reached(cluster)], ['next', [90, 80]]);
});

test('such a service starts its old version if both versions have the same single target', () => {
  const cluster = scaledUpWhileHeld(site({ routes: routesTo({ a: 80 }) }), { a: 80 });
  assert.notEqual(serving(cluster).spec.container.image, 'next');
  assert.deepEqual(reached(cluster), [80]);
});

test('a held version whose last task is gone is still reached at its own targets', () => {
  const cluster = site();
  const targets = reached(cluster);
  cluster.create({}, 'db');
  cluster.updateImage('bad', 'db');
  const dependsOn = [{ service: 'db', condition: 'healthy', required: true, restart: false }] as const;
  cluster.update((spec) => ({ ...spec, dependsOn }));
  cluster.advance(10_000);
  for (const image of ['next', 'later']) deploy(cluster, image, { a: 90, b: 80 });
  cluster.apply(cluster.tasks().map(({ id }) => ({ kind: 'delete', table: 'task', id, expect: null })));
  cluster.advance(10_000);
  assert.deepEqual(reached(cluster), targets);
});
