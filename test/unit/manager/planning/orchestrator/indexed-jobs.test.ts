/** Indexed jobs, and the flags and rules that they share with gangs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  serviceSpecFromDocker,
  serviceSpecToDocker,
} from '../../../../../src/http/docker/convert/service-spec.ts';
import { features } from '../../../../../src/manager/state/features.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { isUpToDate } from '../../../../../src/model/task-currency.ts';
import { expandTemplate, taskTemplateData } from '../../../../../src/model/task-template.ts';
import { validateServiceSpec } from '../../../../../src/model/validation/service.ts';
import { withIndexVariable } from '../../../../../src/model/workload/jobs.ts';
import { workerUses } from '../../../../../src/model/settings/levels.ts';
import { TestCli } from '../../../../support/cli.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeNode, makeService, makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { taskCountsOf } from '../../../../../src/manager/calls/views/services.ts';

const JOB = { kind: 'replicated-job', maxConcurrent: 2, totalCompletions: 3 } as const;

function environmentOf(task: Task): string {
  const result = expandTemplate(
    task.spec.container.env.join(),
    taskTemplateData(task, makeNode('n').description),
  );
  return result.ok ? result.value : assert.fail(result.reason);
}

test('every index runs until it has succeeded, and a retry keeps its index', () => {
  const cluster = new FakeCluster();
  const failing = new Set<string>();
  cluster.fate = (task) => {
    if (task.slot === 0 && failing.size === 0) failing.add(task.id);
    return failing.has(task.id) ? 'failed' : 'complete';
  };
  cluster.create({ mode: { ...JOB, indexed: true } });
  cluster.advance(60_000);
  assert.deepEqual(
    cluster
      .tasks()
      .map((task) => `${environmentOf(task)} ${task.status.state}`)
      .sort(),
    [
      'JOB_COMPLETION_INDEX=0 complete',
      'JOB_COMPLETION_INDEX=0 failed',
      'JOB_COMPLETION_INDEX=1 complete',
      'JOB_COMPLETION_INDEX=2 complete',
    ],
  );
  for (const task of cluster.tasks()) {
    assert.ok(isUpToDate({ ...cluster.service(), specVersion: 9 }, task));
    assert.ok(!workerUses.some(({ isUsed }) => isUsed(task.spec)), 'needs no newer worker');
  }
});

test('an index that a lost node completed as well counts once', () => {
  const cluster = new FakeCluster({ nodes: 2 });
  cluster.create({ mode: { ...JOB, totalCompletions: 2, indexed: true } });
  cluster.settle();
  const lost = cluster.tasks().find(({ nodeId }) => nodeId === 'n1') as Task;
  cluster.setNode('n1', 'down');
  cluster.settle();
  const twice = cluster.tasks().filter(({ slot }) => slot === lost.slot);
  for (const task of twice) cluster.report(task, 'complete');
  assert.deepEqual([twice.length, taskCountsOf(cluster.store, cluster.service()).completed], [2, 1]);
});

test("the spec's own variable stays", () => {
  const env = ['JOB_COMPLETION_INDEX=mine'];
  assert.deepEqual(withIndexVariable(makeTaskSpec({ container: { env } })).container.env, env);
});

test('flags set and remove both options, scaling keeps a gang whole, and Docker keeps them', async () => {
  const cli = new TestCli();
  const run = async (line: string): Promise<number> => (await cli.run(...line.split(' '))).exitCode;
  const spec = (): ServiceSpec => cli.api.service('job').spec;
  await run(
    'service create -d --name job --mode replicated-job --replicas 3 --max-concurrent 2 --indexed app',
  );
  assert.deepEqual(spec().mode, { ...JOB, indexed: true });
  await run('service update -d --gang job');
  assert.deepEqual(spec().mode, { ...JOB, maxConcurrent: 3, indexed: true, gang: true });
  await run('service scale -d job=5');
  const scaled = { ...JOB, maxConcurrent: 5, totalCompletions: 5 };
  assert.deepEqual(serviceSpecFromDocker(serviceSpecToDocker(spec()), spec()).mode, {
    ...scaled,
    indexed: true,
    gang: true,
  });
  await run('service update -d --no-gang --no-indexed job');
  assert.deepEqual(spec().mode, scaled);
  assert.equal(await run('service create -d --name web --gang app'), 125);
});

test('a gang that could never start is refused', () => {
  const problem = (maxConcurrent: number, totalCompletions: number): string => {
    const mode = { ...JOB, maxConcurrent, totalCompletions, gang: true } as const;
    const result = validateServiceSpec(makeService('job', { spec: { mode } }).spec);
    return result.ok ? '' : result.reason;
  };
  assert.deepEqual([problem(0, 1_000), problem(3, 3)], ['', '']);
  assert.match(problem(0, 1_001), /at most 1000 tasks/);
  assert.match(problem(2, 3), /all its 3 tasks at once/);
});

test('both options need feature level 7', () => {
  const object = makeService('job', { spec: { mode: { ...JOB, indexed: true, gang: true } } });
  const used = features.filter((one) => one.isUsedBy({ kind: 'create', table: 'service', object }));
  assert.deepEqual(
    used.map(({ name, level }) => `${name} ${level}`),
    ['an indexed job 7', 'a gang 7'],
  );
});
