/** The verdict on a rollout. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { progressOf, verdictOf } from '../../../../src/dashboard/browser/pages/deploy/rollout/progress.ts';
import { healthViewOf } from '../../../../src/manager/calls/views/services.ts';
import type { StackView } from '../../../../src/model/stack/api.ts';
import type { ServiceSummary, TaskSummary } from '../../../../src/model/summary/api.ts';
import { summaryOfLists } from '../../../../src/model/summary/lists.ts';
import { currentCluster } from '../../../support/fixtures/rollout.ts';

const DEPLOYED_MS = 1_000;
const WEB = {
  id: 'w',
  name: 'shop_web',
  mode: 'replicated',
  severity: 'fine',
  reason: 'Running',
  desired: 1,
};

function titleOf(service: Partial<ServiceSummary>, isCurrent = true, stack: Partial<StackView> = {}): string {
  const task = { serviceId: 'w', state: 'running', isCurrent } as TaskSummary;
  const rows = progressOf([{ ...WEB, ...service } as ServiceSummary], [task], DEPLOYED_MS);
  return verdictOf({ revision: 2, objects: { services: ['shop_web'] }, ...stack } as StackView, 2, rows)
    .title;
}

it('is deployed once the tasks are those of the new spec', () => {
  assert.equal(titleOf({}, false), 'Rolling out revision 2');
  assert.equal(titleOf({ reason: 'Updating' }), 'Rolling out revision 2');
  assert.equal(titleOf({}), 'Revision 2 is deployed');
});

it('does not count a task that is being stopped, like the table of tasks', () => {
  const task = { serviceId: 'w', state: 'running', desiredState: 'shutdown', isCurrent: true } as TaskSummary;
  assert.partialDeepStrictEqual(progressOf([WEB as ServiceSummary], [task], 0), [
    { phase: 'working', ready: 0 },
  ]);
});

it('does not wait for a global service on a node that takes no new task', () => {
  const cluster = currentCluster(3);
  cluster.create({ mode: { kind: 'global' } });
  cluster.settle();
  cluster.setNode('n2', 'ready', 'pause');
  cluster.updateImage('new');
  cluster.advance(3_600_000);
  const services = [healthViewOf({ view: cluster.store, nowMs: () => cluster.nowMs }, cluster.service())];
  const lists = { nodes: [...cluster.store.all('node')], services, tasks: cluster.tasks() };
  const summary = summaryOfLists(lists, { nodes: false, services: true, tasks: {} }, cluster.nowMs);
  const [row] = progressOf(summary.services, summary.tasks, 0);
  assert.deepEqual([row?.phase, row?.ready, row?.total], ['done', 2, 2]);
});

it('fails with a service that is broken, or was rolled back since', () => {
  assert.equal(titleOf({ reason: 'CrashLoop', severity: 'broken' }), '1 service is failing');
  assert.equal(
    titleOf({ reason: 'RolledBack', severity: 'notice', changedAt: 1_000 }),
    '1 service is failing',
  );
  assert.equal(
    titleOf({ reason: 'RolledBack', severity: 'notice', changedAt: 999 }),
    'Revision 2 is deployed',
  );
});

it("gives the managers' verdict, and names a later revision", () => {
  const atomic = { revision: 2, previous: 1, deadline: 0, message: '' };
  assert.equal(titleOf({}, true, { atomic: { ...atomic, state: 'watching' } }), 'Rolling out revision 2');
  const failed = { revision: 3, atomic: { ...atomic, state: 'rolled-back' } } as const;
  assert.equal(titleOf({}, true, failed), 'Revision 2 failed and was rolled back');
  assert.equal(titleOf({}, true, { revision: 3 }), 'Revision 3 has replaced revision 2');
});
