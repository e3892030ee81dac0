/** A project's slot keeps its container while it does not run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { startedAgain } from '../../../../../src/manager/controllers/stacks/retries.ts';
import { withKeptContainer } from '../../../../../src/manager/state/kept-containers.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { containerIdOf, isKept } from '../../../../../src/model/slots/kept-container.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { stopTimeoutLabels } from '../../../../../src/model/stack/stop-timeout.ts';
import { NO_START_LABEL, started, stopped } from '../../../../../src/model/stack/stopped.ts';
import { storedStatus } from '../../../../../src/model/status/task-codes.ts';
import { hasRun, type TaskState } from '../../../../../src/model/task-state.ts';
import { SAFE_UPDATE_LABEL } from '../../../../../src/model/workload/safe-update.ts';
import { KEEP_CONTAINER_LABEL } from '../../../../../src/model/workload/traits.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec, makeNetwork } from '../../../../support/fixtures/planner.ts';
import { reportContainer } from '../../../../support/fixtures/volumes.ts';
import { STOP_REASONS } from '../../../../../src/model/status/texts.ts';

const labels = { [PROJECT_LABEL]: 'true' };
const TASK = { ...makeTaskSpec(), runtime: 'docker' } as const;
const ONCE = { ...TASK, restart: { ...TASK.restart, condition: 'none' } } as const;
const replicas = (count: number) => ({ kind: 'replicated', replicas: count }) as const;

/** Its workers take containers over. Without a history, only the mark keeps a task. */
class Project extends FakeCluster {
  constructor(spec: Partial<ServiceSpec> = {}, level = LEVEL_0_4, taskHistoryLimit = 0) {
    super({ nodes: 0, cluster: { taskHistoryLimit } });
    for (const id of ['n1', 'n2', 'n3']) this.addNode(id, { description: { featureLevel: level } });
    this.apply([{ kind: 'raise-level', level }]);
    this.create({ labels, task: TASK, mode: replicas(1), ...spec });
    this.advance(60_000);
  }

  override report(task: Task, state: TaskState): void {
    const { inherits } = withKeptContainer(this.store, task);
    const containerId =
      containerIdOf(task) || (inherits && !inherits.otherNode ? inherits.containerId : task.id);
    const run = state !== 'running' && hasRun(task) && { exitCode: 0 };
    reportContainer(this, task, state, { containerId, hasLastingVolumes: undefined, ...run });
  }

  change(edit: (spec: ServiceSpec) => ServiceSpec, id = 'svc'): void {
    this.update(edit, id);
    this.advance(60_000);
  }

  containers(tasks = this.up()): string[] {
    return tasks.map((task) => `${task.slot} ${task.nodeId} ${containerIdOf(task)}`).sort();
  }
}

for (const mode of [replicas(4), { kind: 'global' } as const])
  test(`a ${mode.kind} service starts in the containers that it had`, () => {
    const project = new Project({ mode });
    const before = project.containers();
    for (let round = 0; round < 2; round++) {
      project.change(stopped);
      assert.deepEqual([project.up(), project.containers(project.tasks())], [[], before]);
      project.failOver();
      project.change(started);
      assert.deepEqual([project.containers(), project.tasks().filter(isKept)], [before, []]);
    }
  });

test('a replica returns to its node although others are emptier, but does not wait for a lost node', () => {
  const project = new Project();
  const [{ nodeId }] = project.up();
  const before = project.containers();
  project.change(stopped);
  project.create(
    { task: { ...TASK, placement: { ...TASK.placement, constraints: [`node.id==${nodeId}`] } } },
    'other',
  );
  project.settle();
  project.change(started);
  assert.deepEqual(project.containers(), before);
  project.change(stopped);
  project.setNode(nodeId, 'down');
  project.update(started);
  project.turn();
  assert.equal(withKeptContainer(project.store, project.active()[0]).inherits?.otherNode, `host-${nodeId}`);
  project.settle();
  assert.equal(project.up().length, 1);
});

test('a replica that has exited starts again, and the others run on', () => {
  const project = new Project({ mode: replicas(2), task: ONCE });
  const before = project.containers();
  const [first, second] = project.up();
  project.report(first, 'complete');
  project.advance(60_000);
  project.apply(startedAgain(project.store, project.service()).actions);
  project.advance(60_000);
  assert.deepEqual(project.containers(), before);
  assert.ok(project.up().some(({ id }) => id === second.id));
});

test('a task that cannot start passes the container on, and one that is replaced after a run does not', () => {
  const project = new Project();
  const before = project.containers();
  project.change(stopped);
  project.update(started);
  project.turn();
  project.report(project.active()[0], 'failed');
  project.advance(60_000);
  assert.deepEqual(project.containers(), before);
  project.report(project.up()[0], 'failed');
  project.advance(60_000);
  assert.notDeepEqual(project.containers(), before);
});

const PINNED = { ...TASK, placement: { ...TASK.placement, constraints: ['node.id==n1'] } };

test('a service that waits for its node keeps its container through a drain and a reboot, and so does a sharer', () => {
  const project = new Project({ task: PINNED });
  const shares = [{ kind: 'network', service: project.service().spec.name }] as const;
  project.create({ labels, task: { ...TASK, shares }, mode: replicas(1) }, 'side');
  project.advance(60_000);
  const both = (): string[] => project.containers([...project.up(), ...project.up('side')]);
  const before = both();
  for (const state of ['ready', 'down', 'ready'] as const) {
    project.setNode('n1', state, 'drain');
    project.advance(60_000);
    assert.deepEqual(both(), []);
  }
  project.setNode('n1', 'ready', 'active');
  project.advance(60_000);
  assert.deepEqual([both(), before.length], [before, 2]);
});

test('a drain moves any other service, without a warning', () => {
  const project = new Project();
  project.setNode(project.up()[0].nodeId, 'ready', 'drain');
  project.turn();
  assert.equal(withKeptContainer(project.store, project.active()[0]).inherits, undefined);
  project.advance(60_000);
  assert.deepEqual([project.up().length, project.tasks().filter(isKept)], [1, []]);
});

test('a fenced service keeps its container through a stop and the end of its lease', () => {
  const project = new Project({ task: { ...PINNED, whenCutOff: 'stop' } });
  const before = project.containers();
  project.change(stopped);
  project.change(started);
  const [{ id, status }] = project.up();
  const patch = { status: storedStatus({ ...status, state: 'failed', error: STOP_REASONS.fence }) };
  project.apply([{ kind: 'patch-task', id, patch, expect: null }]);
  project.advance(60_000);
  assert.deepEqual(project.containers(), before);
});

test('several replicas start with the addresses that they had', () => {
  const project = new Project();
  const network = makeNetwork('net');
  project.apply([{ kind: 'create', table: 'network', object: network }]);
  const task = { ...TASK, networks: [{ target: network.id, aliases: [] }] };
  project.create({ labels, task, mode: replicas(3) }, 'web');
  project.advance(60_000);
  const addresses = (): string[] =>
    project
      .up('web')
      .map(({ slot, networks }) => `${slot} ${networks[0].address}`)
      .sort();
  const before = addresses();
  project.change(stopped, 'web');
  project.change(started, 'web');
  assert.deepEqual([addresses(), before.length], [before, 3]);
});

test('a changed service gets a new container', () => {
  const project = new Project();
  project.change(stopped);
  project.change((spec) => started({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
  assert.equal(containerIdOf(project.up()[0]), project.up()[0].id);
});

test('a stop keeps nothing of a stack, with the label, or below level 9', () => {
  const optedOut = { ...labels, [KEEP_CONTAINER_LABEL]: 'false' };
  for (const project of [
    new Project({ labels: {} }),
    new Project({ labels: optedOut }),
    new Project({}, LEVEL_0_3),
  ]) {
    project.change(stopped);
    assert.deepEqual(project.tasks(), []);
  }
});

test('a container that was only created is the one that starts', () => {
  const project = new Project({ labels: { ...labels, [NO_START_LABEL]: 'true' } });
  const created = project.containers(project.tasks());
  assert.deepEqual(
    project.tasks().map(({ status }) => status.state),
    ['ready'],
  );
  project.change(stopped);
  project.change(started);
  assert.deepEqual(project.containers(), created);
});

test('after a stop, a dependant waits for the next run of a migration', () => {
  const project = new Project({ task: ONCE });
  const dependsOn = [
    { service: project.service().spec.name, condition: 'completed', required: true, restart: false },
  ] as const;
  project.create({ labels, task: TASK, mode: replicas(1), dependsOn }, 'web');
  project.report(project.up()[0], 'complete');
  project.advance(60_000);
  for (const id of ['web', 'svc']) project.change(stopped, id);
  project.update(started);
  project.change(started, 'web');
  assert.equal(project.up('web').length, 0);
  project.report(project.up()[0], 'complete');
  project.advance(60_000);
  assert.equal(project.up('web').length, 1);
});

test('a service keeps its container while the one whose network it shares is stopped', () => {
  const project = new Project({}, LEVEL_0_4, 2);
  const shares = [{ kind: 'network', service: project.service().spec.name }] as const;
  project.create({ labels, task: { ...TASK, shares }, mode: replicas(1) }, 'side');
  project.advance(60_000);
  const before = project.containers(project.up('side'));
  project.change(stopped);
  project.change(started);
  assert.deepEqual([project.containers(project.up('side')), before.length], [before, 1]);
});

for (const mode of [replicas(3), { kind: 'global' } as const])
  test(`a rollback of a ${mode.kind} service runs the former version, whatever stopped it in between`, () => {
    const labelled = (spec: ServiceSpec, added: ServiceSpec['labels']): ServiceSpec => ({
      ...spec,
      labels: { ...spec.labels, ...added },
    });
    const killed = (spec: ServiceSpec): ServiceSpec => labelled(stopped(spec), stopTimeoutLabels(0, []));
    const held = (spec: ServiceSpec): ServiceSpec => labelled(started(spec), { [NO_START_LABEL]: 'true' });
    const edited = (spec: ServiceSpec): ServiceSpec => ({
      ...spec,
      labels,
      mode,
      task: { ...TASK, container: { ...TASK.container, image: 'edited' } },
    });
    for (const steps of [
      [edited, stopped, started],
      [edited, stopped],
      [edited, killed, started, edited],
      [edited, stopped, held, stopped, started],
      [killed, edited],
    ]) {
      const project = new Project({ mode });
      const first = project.service().spec;
      for (const step of steps) project.change(step);
      project.rollback();
      project.advance(120_000);
      assert.deepEqual(project.service().spec, first);
      assert.deepEqual(
        project.up().map(({ spec }) => spec.container.image),
        [1, 2, 3].map(() => TASK.container.image),
      );
    }
  });

for (const [kind, mode, order, own, keeps] of [
  ['replicated', replicas(2), 'stop-first', labels, true],
  ['global', { kind: 'global' }, 'stop-first', labels, true],
  ['safely updated', replicas(1), 'start-first', { ...labels, [SAFE_UPDATE_LABEL]: 'true' }, true],
  ['start-first', replicas(1), 'start-first', labels, false],
  ["stack's", replicas(1), 'stop-first', {}, false],
] as const)
  test(`a ${kind} dependant restarts in ${keeps ? 'its own' : 'new'} containers`, () => {
    const project = new Project();
    const { name, update } = project.service().spec;
    const dependsOn = [{ service: name, condition: 'started', required: true, restart: true }] as const;
    project.create({ labels: own, task: TASK, mode, dependsOn, update: { ...update, order } }, 'web');
    project.advance(60_000);
    for (const forceUpdate of [1, 2]) {
      const before = project.up('web');
      project.change((spec) => ({ ...spec, task: { ...spec.task, forceUpdate } }));
      project.advance(60_000);
      const after = project.up('web').filter(({ id }) => before.every((old) => old.id !== id));
      assert.equal(after.length, before.length);
      assert.equal(project.containers(after).join() === project.containers(before).join(), keeps);
      assert.equal(project.service('web').updateStatus?.state, 'completed');
    }
  });

test("of a slot's two tasks in a start-first update, only the later gets the kept container", () => {
  const project = new Project();
  project.change(stopped);
  const [{ kept: _kept, ...keeper }] = project.tasks();
  const { specVersion } = project.service();
  const status = { state: 'assigned', at: project.nowMs, message: '', error: '' };
  const mates = [specVersion - 1, specVersion].map((version) => ({
    ...keeper,
    id: `v${version}`,
    specVersion: version,
    desiredState: 'running',
    status,
  }));
  const inherit = (): boolean[] => mates.map((one) => 'inherits' in withKeptContainer(project.store, one));
  assert.deepEqual(inherit(), [true, true], 'each would get it alone');
  project.apply(mates.map((object) => ({ kind: 'create', table: 'task', object })));
  assert.deepEqual(inherit(), [false, true]);
});
