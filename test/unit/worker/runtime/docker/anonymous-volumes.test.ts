/** The lasting names of a project's anonymous volumes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { taskName } from '../../../../../src/model/task-template.ts';
import {
  type AnonymousVolumeEngine,
  lastingMounts,
} from '../../../../../src/worker/runtime/docker/anonymous-volumes.ts';
import type { EngineVolume } from '../../../../../src/worker/runtime/docker/volumes.ts';
import { current, database } from '../../../../support/fixtures/volumes.ts';
import { isOfOtherGeneration } from '../../../../../src/model/stack/project.ts';

const task = current(database());

function anEngine(containers: object[] = []): AnonymousVolumeEngine {
  const volumes = new Map<string, EngineVolume>();
  return {
    find: async (name) => volumes.get(name) ?? null,
    search: async (text) => [...volumes.keys()].filter((name) => name.includes(text)),
    create: async (Name, Labels) => void volumes.set(Name, { Name, Labels, Driver: 'local' }),
    containers: async () => containers as never,
  };
}

test("each slot has its own, also for the image's volumes that no mount covers", async () => {
  const engine = anEngine();
  const config = {
    Mounts: [{ Type: 'volume' as const, Source: '', Target: '/own/' }],
    Binds: ['/a:/bound:rw'],
    Tmpfs: { '/run': '' },
  };
  const mountsOf = (slot: number) =>
    lastingMounts(engine, { ...task, slot }, config, ['/own', '/bound/', '/run', '/image']);
  const first = await mountsOf(1);
  assert.deepEqual(
    first.map(({ Target }) => Target),
    ['/own/', '/image'],
  );
  assert.deepEqual(await mountsOf(1), first);
  assert.equal(new Set([...first, ...(await mountsOf(2))].map(({ Source }) => Source)).size, 4);
});

test("the volume of the slot's last container that ran is adopted, and outlasts that container", async () => {
  const container = (slot: number, State: string, digit: string) => ({
    State,
    Labels: { 'com.docker.swarm.task.name': taskName({ ...task, slot }) },
    Mounts: [{ Name: digit.repeat(64), Destination: '/data' }],
  });
  const containers = [
    container(11, 'running', 'a'),
    container(1, 'created', 'b'),
    container(1, 'running', 'c'),
    container(1, 'exited', 'd'),
  ];
  const engine = anEngine(containers);
  const source = async () => (await lastingMounts(engine, task, {}, ['/data']))[0]?.Source;
  assert.equal(await source(), 'c'.repeat(64));
  containers.length = 0;
  assert.equal(await source(), 'c'.repeat(64));
  const guarded = () => lastingMounts(engine, { ...task, hasAnonymousData: true }, {}, ['/data']);
  await assert.rejects(guarded(), /was deleted from this node/, 'the pointer alone is no data');
  await engine.create('c'.repeat(64), {});
  assert.match((await guarded())[1].Source, /^swarmd-anonymous-svc-1-/);
});

test('volumes that had data are not created again, but an update may add or drop a target', async () => {
  const engine = anEngine();
  const guarded = (...targets) =>
    lastingMounts(engine, { ...task, nodeId: 'n1', hasAnonymousData: true }, {}, targets);
  await lastingMounts(engine, { ...task, slot: 11 }, {}, ['/data']);
  await assert.rejects(guarded('/data'), /swarmd volume abandon swarmd-anonymous-svc-1 --node n1"/);
  assert.deepEqual(await guarded(), []);
  await lastingMounts(engine, task, {}, ['/data']);
  assert.equal((await guarded('/data', '/new')).length, 2);
});

test('each generation has its own volumes, and a new one adopts none', async () => {
  const Labels = { 'com.docker.swarm.task.name': taskName(task) };
  const Mounts = [{ Name: 'c'.repeat(64), Destination: '/data' }];
  const engine = anEngine([{ State: 'running', Labels, Mounts }]);
  const specOf = (volumeGeneration?: number) => ({ ...task.spec, volumeGeneration });
  const sources: string[] = [];
  for (const generation of [undefined, 1, 17, 1, undefined])
    sources.push(
      (await lastingMounts(engine, { ...task, spec: specOf(generation) }, {}, ['/data']))[0].Source,
    );
  assert.deepEqual(
    sources.map((one) => sources.indexOf(one)),
    [0, 1, 2, 1, 0],
  );
  assert.deepEqual(
    [undefined, 1, 17].map((one) => isOfOtherGeneration(sources[2], specOf(one))),
    [true, true, false],
  );
});

test('another generation does not stand in for deleted volumes', async () => {
  const renewed = { ...task, spec: { ...task.spec, volumeGeneration: 7 } };
  for (const [present, deleted] of [
    [task, renewed],
    [renewed, task],
  ]) {
    const engine = anEngine();
    await lastingMounts(engine, present, {}, ['/data']);
    await assert.rejects(
      lastingMounts(engine, { ...deleted, hasAnonymousData: true }, {}, ['/data']),
      /was deleted/,
    );
  }
});
