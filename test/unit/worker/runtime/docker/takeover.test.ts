/** Which task has a container, and whether the next task can use it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import {
  isInherited,
  startedName,
  taskOfContainer,
  unstartedSuffix,
  inheritedName,
  shapeOfContainer,
} from '../../../../../src/worker/runtime/docker/ownership.ts';
import { misfitOf, asFirstTask, portMisfit } from '../../../../../src/worker/runtime/docker/takeover.ts';
import { splitPod } from '../../../../../src/worker/core/pod.ts';
import { containerCreateOptions } from '../../../../../src/worker/runtime/docker/container-options.ts';
import { makeTask, plainSetup } from '../../../../support/fixtures/worker.ts';

const [FIRST, NEXT] = ['a'.repeat(25), 'b'.repeat(25)];
const LABELS = { 'swarmd.task': FIRST, 'com.docker.swarm.task.name': `shop_db.1.${FIRST}` };

test('only the name of another task of the slot overrides the label', () => {
  for (const name of [`/shop_db.1.${NEXT}`, `shop_db.1.${NEXT}.after-5`])
    assert.equal(taskOfContainer(name, LABELS), NEXT);
  for (const name of [undefined, '/mine', `/shop_db.2.${NEXT}`, `/shop_db.1.${FIRST}.partial`])
    assert.equal(taskOfContainer(name, LABELS), FIRST);
  assert.equal(taskOfContainer(`/shop_db.1.${NEXT}`, {}), undefined);
});

test('a new daemon tells whether a container has started since it was taken over', () => {
  const info = (StartedAt: string, Name = '') =>
    ({ Name, State: { StartedAt } }) as Dockerode.ContainerInspectInfo;
  for (const before of ['0001-01-01T00:00:00Z', '2027-01-01T10:00:00.123456789Z']) {
    const name = `/shop_db.1.${NEXT}${unstartedSuffix(info(before))}`;
    assert.equal(isInherited(info(before, name)), true);
    assert.equal(isInherited(info('2027-01-01T09:00:00Z', name)), false, 'even if the clock went back');
    assert.equal(startedName(info(before, name)), `shop_db.1.${NEXT}`);
  }
});

test('a container fits unless the engine has fixed something that is outdated', () => {
  const had = { NetworkMode: 'a', Dns: ['10.0.0.1'], Binds: ['/a:/a'], ExtraHosts: ['db:10.0.0.2'] };
  const moved = { ExtraHosts: ['db:10.0.0.3'] };
  assert.equal(misfitOf(had, { ...had, ...moved, NetworkMode: 'b', Mounts: [] }, true), null);
  for (const change of [moved, { Dns: ['10.0.0.9'] }, { Binds: [] }, { PidMode: 'container:c' }])
    assert.notEqual(misfitOf(had, { ...had, ...change }, false), null);
});

test('a container fits only with the ports that its variables name', () => {
  const had = { 'swarmd.ports': '20417:80/tcp/dynamic' };
  assert.equal(portMisfit(had, had), null);
  assert.notEqual(portMisfit(had, { 'swarmd.ports': '20418:80/tcp/dynamic' }), null);
});

test('the members of a pod pass to the next task by their names', () => {
  const first = makeTask();
  const next = makeTask({ spec: { sidecars: [{ name: 'log_1', container: first.spec.container }] } });
  for (const { task, pod } of splitPod(next)) {
    const former = asFirstTask(task, { ...plainSetup, ...(pod && { pod }) }, first.id);
    const { name, body } = containerCreateOptions(...former, { nodeId: 'n', clusterId: 'c' });
    const owners = (one: string) => [
      taskOfContainer(one, body.Labels),
      shapeOfContainer(one, body.Labels)?.taskId,
    ];
    assert.deepEqual(owners(name), [former[0].id, first.id]);
    for (const suffix of ['', '.after-5', '.partial'])
      assert.deepEqual(owners(inheritedName(task, pod) + suffix), [task.id, next.id]);
  }
});
