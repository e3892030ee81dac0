/** Services with the same symptom get their own reasons on the dashboard's first page. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { explainOverview } from '../../../src/compat/dashboard/page-data.ts';
import { overviewOf } from '../../../src/compat/dashboard/pages.ts';
import { Reasons } from '../../../src/problems/report/reasons.ts';
import type { ApiClient } from '../../../src/model/api.ts';
import type { Task } from '../../../src/model/objects.ts';
import { aServiceSpec } from '../../support/fixtures/builders.ts';
import { FakeApi } from '../../support/fakes/api.ts';

/** The findings for services whose only task is in `state`; `causes` has what the cluster knows of each, by name. */
async function findingsFor(
  state: Task['status']['state'],
  causes: Readonly<Record<string, string>>,
): Promise<string[]> {
  const cluster = new FakeApi();
  const taskCounts = { running: 0, desired: 1, completed: 0 };
  const services = Object.keys(causes).map((name) => ({
    ...cluster.addService(aServiceSpec(name)),
    taskCounts,
  }));
  const status = { state, at: cluster.nowMs, message: '', error: 'symptom' };
  const tasks = services.map((service) => cluster.addTask(service, { status }));
  const causeOf = (ref: string): string | undefined =>
    causes[
      tasks.find(({ id, serviceId }) => [id, serviceId].some((one) => one === ref))?.serviceAnnotations
        .name ?? ''
    ];
  const api = {
    call: async (method: string, { ref }: { ref: string }) =>
      method === 'task.inspect'
        ? tasks.find(({ id }) => id === ref)
        : { nodes: [{ hostname: 'h', refusals: [{ reason: causeOf(ref), help: 'fix it' }] }] },
    async *serviceLogs({ ref }: { ref: string }) {
      yield { kind: 'lines', taskId: ref, records: [{ atMs: 0, stream: 'stderr', line: causeOf(ref) }] };
    },
  } as unknown as ApiClient;
  const reasons = new Reasons(api, new ManualClock(0), new AbortController().signal);
  const { findings } = await explainOverview(
    overviewOf({ nodes: [], services, tasks }, cluster.nowMs),
    reasons,
  );
  return findings.map(
    ({ subjects, why, help }) => `${subjects.map(({ name }) => name).join(' ')}: ${why}; ${help}`,
  );
}

test('services that wait for a node are grouped by what they wait for', async () => {
  assert.deepEqual(await findingsFor('pending', { a: 'no gpu', b: 'no ssd', c: 'no gpu' }), [
    'a c: symptom; on h: no gpu; fix it',
    'b: symptom; on h: no ssd; fix it',
  ]);
});

test('services that fail alike are shown with their own last output', async () => {
  assert.deepEqual(await findingsFor('failed', { a: 'no table', b: 'bad password' }), [
    'a: symptom; it printed last: no table; its output may say more',
    'b: symptom; it printed last: bad password; its output may say more',
  ]);
});

test('services beyond the limit of explanations get no reason of another', async () => {
  const causes = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`s${i}`, `cause ${i}`]));
  const [rest = '', ...explained] = await findingsFor('pending', causes);
  assert.match(rest, / s39: symptom; $/);
  assert.ok(explained.length > 0);
  for (const finding of explained) assert.match(finding, /^s(\d+): symptom; on h: cause \1;/);
});

test('the last output loses its colours and the title that it sets', async () => {
  const [finding = ''] = await findingsFor('failed', {
    a: '\u001B]0;title\u0007\u001B[1;31mfatal\u001B[0m: <b>',
  });
  assert.match(finding, /it printed last: fatal: <b>;/);
});

test('a line without words is no last output', async () => {
  assert.doesNotMatch((await findingsFor('failed', { a: '    ^' }))[0], /printed last/);
});
