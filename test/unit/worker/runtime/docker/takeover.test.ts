/** Which task has a container, and whether the next task can use it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import {
  isInherited,
  startedName,
  taskOfContainer,
  unstartedSuffix,
} from '../../../../../src/worker/runtime/docker/ownership.ts';
import { misfitOf } from '../../../../../src/worker/runtime/docker/takeover.ts';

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
