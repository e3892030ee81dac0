/** A Job's policies, from its manifest to its status. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../src/base/feature-level.ts';
import { deploy, object, podSpec } from '../../../support/fixtures/kubernetes.ts';
import { at, ReadCluster } from '../../../support/fixtures/kubernetes-reader.ts';

function job(spec: object, image = 'app:1'): object {
  const template = { spec: podSpec({ image }, { restartPolicy: 'Never' }) };
  const indexed = { completionMode: 'Indexed', completions: 4, template };
  return object('Job', 'task', { apiVersion: 'batch/v1', spec: { ...indexed, ...spec } });
}
const rule = (action: string, operator: string, ...values: number[]) => ({
  action,
  onExitCodes: { operator, values },
});

for (const [spec, image, expected] of [
  [{}, 'app:1', ['CompletionsReached', '0-3', undefined]],
  [{ successPolicy: { rules: [{ succeededCount: 2 }] } }, 'app:1', ['SuccessPolicy', '0,1', undefined]],
  [{ backoffLimitPerIndex: 0, maxFailedIndexes: 1 }, 'crash', ['MaxFailedIndexesExceeded', undefined, '0,1']],
] as const)
  test(`an indexed Job that ends with ${expected[0]} lists its indexes`, async () => {
    const cluster = new ReadCluster(LEVEL_0_4);
    await cluster.put(job(spec, image));
    await cluster.run(30);
    const status = at(await cluster.get('Job', 'task'), 'status');
    const paths = ['conditions.1.reason', 'completedIndexes', 'failedIndexes'];
    assert.deepEqual(
      paths.map((path) => at(status, path)),
      expected,
    );
    const pod = await cluster.get('Pod', 'task-1');
    assert.deepEqual(pod.metadata.annotations, { 'batch.kubernetes.io/job-completion-index': '1' });
    assert.equal(at(pod, 'spec.hostname'), 'task-1');
  });

test('the first rule that matches an exit code counts', () => {
  const rules = [
    { action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget' }] },
    rule('Count', 'In', 1),
    rule('FailIndex', 'In', 1, 2),
    rule('FailJob', 'NotIn', 42),
  ];
  const files = deploy([job({ podFailurePolicy: { rules } })]);
  const { failOn, failIndexOn } = files.service('task').job ?? {};
  assert.deepEqual([failOn, failIndexOn, files.warnings], ['3-41,43-255', '2', '']);
});

test('a policy that is invalid, or asks for more, is warned of and has no effect', () => {
  const onExitCodes = { containerName: 'other', operator: 'In', values: [1] };
  for (const spec of [
    { maxFailedIndexes: -1 },
    { successPolicy: { rules: [{ succeededIndexes: '3-1' }] } },
    ...[
      rule('Terminate', 'In', 1),
      rule('Ignore', 'In', 1),
      { action: 'FailJob', onExitCodes },
      { action: 'FailJob', onPodConditions: [{ type: 'ConfigIssue' }] },
    ].map((one) => ({ podFailurePolicy: { rules: [one] } })),
  ]) {
    const files = deploy([job(spec)]);
    assert.match(files.warnings, /ignored: /);
    assert.deepEqual(files.service('task'), deploy([job({})]).service('task'));
  }
});

test('a policy waits for the upgrade of all managers', async () => {
  const { warnings } = await new ReadCluster(LEVEL_0_3).put(job({ maxFailedIndexes: 1 }));
  assert.match(warnings.join(), /ignored: .* until all managers are upgraded/);
});

test('"up" does not repeat a Job that has met its success policy after an index failed', async () => {
  const cluster = new ReadCluster(LEVEL_0_4);
  cluster.crashes = ({ slot }) => slot === 0;
  const files = [job({ backoffLimitPerIndex: 0, successPolicy: { rules: [{ succeededCount: 1 }] } })];
  await cluster.deployFiles('shop', files);
  await cluster.run(30);
  const { jobRuns, jobIteration } = cluster.service('shop_task');
  assert.partialDeepStrictEqual(jobRuns, [{ outcome: 'complete', failed: 1 }]);
  await cluster.deployFiles('shop', files, { retry: true });
  assert.equal(cluster.service('shop_task').jobIteration, jobIteration);
});
