/** What the dashboard reports is wrong, from the lists of the API alone. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findingsOf, assessServices } from '../../../src/compat/dashboard/findings.ts';
import { serviceHealth } from '../../../src/model/summary/service-health.ts';
import { FAILURE_WINDOW_MS, GRACE_PERIOD_MS } from '../../../src/model/status/service-evidence.ts';
import { overviewOf } from '../../../src/compat/dashboard/pages.ts';
import { placementHelp } from '../../../src/problems/report/placement-help.ts';
import type { Finding } from '../../../src/problems/report/finding.ts';
import type { NodeView, ScaledView, ServiceView } from '../../../src/model/api.ts';
import { defaultAutoscaleConfig } from '../../../src/model/defaults.ts';
import type { NodeExplanation } from '../../../src/model/forecast.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Service, Task } from '../../../src/model/objects.ts';
import { aNode, aService, aServiceSpec, aTask } from '../../support/fixtures/builders.ts';
import { NODE_CHANGED } from '../../support/released-sentences.ts';

const NOW = 1_800_000_000_000;
const job = { mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } } as const;

function service(id: string, running: number, desired: number, over: Partial<Service> = {}): ServiceView {
  return { ...aService(id, over), taskCounts: { running, desired, completed: 0 } };
}

function task(
  of: string,
  state: Task['status']['state'],
  ageMs: number,
  error = '',
  over: Partial<Task> = {},
): Task {
  return aTask(`${of}-${state}-${ageMs}`, of, state, {
    meta: { version: 1, createdAt: NOW - ageMs, updatedAt: NOW - ageMs },
    status: { state, at: NOW - ageMs, message: '', error },
    ...over,
  });
}

function manager(id: string, over: Parameters<typeof aNode>[1] & { reachable?: boolean } = {}): NodeView {
  const { reachable = true, ...rest } = over;
  return { ...aNode(id, rest), managerStatus: { leader: id === 'a', reachable, address: '' } };
}

/** `severity subjects: what | why` */
function told(findings: readonly Finding[]): string[] {
  return findings.map(
    ({ severity, subjects, what, why }) =>
      `${severity} ${subjects.map((one) => one.name).join('+')}: ${what} | ${why}`,
  );
}

describe('what is wrong with a service', () => {
  const judge = (of: ScaledView, ...tasks: readonly Task[]): string => {
    const { severity, state, problem } = serviceHealth(of, tasks, NOW);
    return `${severity}, ${state}${problem === null ? '' : `: ${problem.what} | ${problem.why}`}`;
  };

  it('is its node while that is down, and not the failures before', () => {
    const failures = [300_000, 200_000].map((ageMs) =>
      task('web', 'failed', ageMs, 'old error', { desiredState: 'shutdown' }),
    );
    const waiting = task('web', 'running', 100_000, '', { outage: 'waiting' });
    assert.match(
      judge(service('web', 0, 1), ...failures, waiting),
      /^broken, node down: runs 0 of 1 task \| (?!old error)/,
    );
  });

  it('is nothing while it runs, starts, is updated or is not wanted', () => {
    const updateStatus = { state: 'updating', startedAt: NOW, message: '' } as const;
    assert.equal(judge(service('web', 1, 1), task('web', 'running', 9e6)), 'fine, running');
    assert.equal(judge(service('web', 0, 1), task('web', 'preparing', 1_000)), 'fine, starting');
    assert.equal(
      judge(service('web', 1, 2, { updateStatus }), task('web', 'running', 9e6)),
      'fine, updating',
    );
    assert.equal(judge(service('web', 0, 0)), 'fine, scaled to 0');
  });

  it('is reported with the reason of the planner where tasks are unschedulable', () => {
    const pending = task('web', 'pending', 5_000, 'no suitable node (1 node is down)');
    assert.equal(
      judge(service('web', 0, 1), pending),
      'broken, unschedulable: runs 0 of 1 task | no suitable node (1 node is down)',
    );
    assert.match(
      judge(service('web', 1, 2), pending, task('web', 'running', 9e6)),
      /^troubled.*1 of 2 tasks/,
    );
  });

  it('is reported with the last error where tasks fail again and again, whatever runs at this moment', () => {
    const failures = [task('web', 'failed', 90_000, 'exit 1'), task('web', 'failed', 5_000, 'exit 2')];
    const wanted = 'broken, keeps failing: keeps failing | exit 2';
    assert.equal(judge(service('web', 0, 1), ...failures, task('web', 'ready', 1_000)), wanted);
    assert.equal(judge(service('web', 1, 1), ...failures, task('web', 'running', 1_000)), wanted);
    const steady = task('web', 'running', GRACE_PERIOD_MS + 1);
    assert.match(judge(service('web', 2, 2), ...failures, steady), /^troubled, keeps failing/);
  });

  it('is reported with what blocks its task, once its failures are over', () => {
    const failures = [task('web', 'failed', 120_000, 'exit 1'), task('web', 'failed', 100_000, 'exit 2')];
    const blocked = task('web', 'preparing', 90_000, 'waiting for volume data');
    assert.match(judge(service('web', 0, 1), ...failures, blocked), /slow to start.*waiting for volume data/);
  });

  it('is what the manager reports, if it reports anything', () => {
    const conditions = [
      { type: 'Degraded', reason: 'SlowStart', message: 'is slow', cause: 'pull' },
    ] as const;
    assert.equal(judge({ ...service('web', 1, 1), conditions }), 'troubled, slow to start: is slow | pull');
  });

  it('is not blamed for tasks that had to leave their node', () => {
    const moved = task('web', 'rejected', 5_000, `${NODE_CHANGED} offers runtime docker`);
    const running = task('web', 'running', 1_000);
    assert.equal(judge(service('web', 2, 2), moved, moved, running, running), 'fine, running');
  });

  it('fades once it runs again', () => {
    const failures = (ageMs: number): Task[] => [
      task('web', 'failed', ageMs, 'exit 1'),
      task('web', 'failed', ageMs + 1, 'exit 1'),
    ];
    const running = task('web', 'running', GRACE_PERIOD_MS + 1);
    assert.match(
      judge(service('web', 1, 1), ...failures(GRACE_PERIOD_MS + 2), running),
      /^notice.*failed 2 times/,
    );
    assert.equal(judge(service('web', 1, 1), ...failures(FAILURE_WINDOW_MS), running), 'fine, running');
  });

  it('ignores failures of a version that was replaced', () => {
    const old = [1, 2, 3].map((age) => task('web', 'failed', age, 'exit 1', { specVersion: 0 }));
    assert.equal(judge(service('web', 1, 1), ...old, task('web', 'running', 500)), 'fine, running');
  });

  it('is a paused update, and a task that is given up', () => {
    const updateStatus = { state: 'paused', startedAt: NOW, message: 'paused due to task x' } as const;
    const failed = task('web', 'failed', 100_000, 'no such file');
    assert.equal(
      judge(service('web', 2, 3, { updateStatus }), failed, task('web', 'running', 9e6)),
      'troubled, update paused: runs 2 of 3 tasks, and its update is paused | no such file',
    );
    const givenUp = task('web', 'failed', FAILURE_WINDOW_MS * 9, 'exit 7', { finished: true });
    assert.equal(judge(service('web', 0, 1), givenUp), 'broken, failed: runs 0 of 1 task | exit 7');
    const done = task('web', 'complete', 9e6, '', { finished: true });
    assert.equal(judge(service('web', 0, 1), done), 'fine, complete');
  });

  it('is a load that needs more tasks than there may be', () => {
    const autoscale = { ...defaultAutoscaleConfig, max: 4 };
    const busy = service('web', 4, 4, { spec: aServiceSpec('web', { autoscale }) });
    const autoscaling = { needed: 9, measured: 4, held: '4 tasks are the most it may have' };
    assert.match(judge({ ...busy, autoscaling }), /^troubled, at its limit: needs 9 tasks .*maximum is 4/);
    assert.equal(judge({ ...busy, autoscaling: { ...autoscaling, needed: 4 } }), 'fine, running');
  });

  it('is a task that takes long to come up or is not healthy', () => {
    const slow = task('web', 'preparing', GRACE_PERIOD_MS + 1);
    const pulling = { ...slow, status: { ...slow.status, message: 'preparing: 3 of 9 layers' } };
    assert.equal(
      judge(service('web', 0, 1), pulling),
      'broken, slow to start: runs 0 of 1 task | 3 of 9 layers',
    );
    const sick = task('web', 'running', GRACE_PERIOD_MS + 1);
    const unhealthy = { ...sick, status: { ...sick.status, healthy: false, message: 'GET /health: 500' } };
    assert.equal(
      judge(service('web', 1, 1), unhealthy),
      'troubled, unhealthy: has 1 task that is not healthy | GET /health: 500',
    );
  });

  it('is a run of a job that failed, not one that waits or is done', () => {
    const spec = aServiceSpec('sync', {
      ...job,
      schedule: { cron: '@daily', timeZone: 'UTC', whenRunning: 'forbid', suspended: false },
    });
    const after = (outcome: 'complete' | 'failed'): ServiceView =>
      service('sync', 0, 1, {
        spec,
        scheduleStatus: { plannedAt: 0, lastRun: { startedAt: NOW - 9e6, endedAt: NOW - 8e6, outcome } },
      });
    const failed = task('sync', 'failed', 8e6, 'disk full', { finished: true });
    assert.equal(
      judge(after('failed'), failed),
      'troubled, last run failed: failed in its last run | disk full',
    );
    assert.equal(judge(after('complete')), 'fine, scheduled');
    const once = service('once', 0, 1, { spec: aServiceSpec('once', job) });
    assert.match(judge(once, { ...failed, serviceId: once.id }), /^troubled, failed.*disk full/);
    const complete = { ...once, taskCounts: { running: 0, desired: 1, completed: 1 } };
    assert.equal(judge(complete), 'fine, complete');
  });
});

describe('what is wrong with a cluster', () => {
  it('is nothing where all is well', () => {
    const lists = {
      nodes: [manager('a')],
      services: [service('web', 1, 1)],
      tasks: [task('web', 'running', 9e6)],
    };
    assert.deepEqual(overviewOf(lists, NOW).findings, []);
  });

  it('is reported worst first, and once for all who share it', () => {
    const lost = ['x', 'y', 'z'].map((name) => task(name, 'pending', 1, 'no suitable node'));
    const services = [service('y', 0, 1), service('x', 0, 1), service('z', 0, 2), service('ok', 1, 1)];
    const down = { state: 'down', message: 'no heartbeat', address: '' } as const;
    const nodes = [
      manager('a'),
      manager('b'),
      manager('c', { status: down, reachable: false }),
      aNode('d', { spec: { availability: 'drain' } }),
    ];
    const healths = assessServices({ nodes, services, tasks: lost }, NOW);
    assert.deepEqual(told(findingsOf(nodes, healths)), [
      'broken x+y: runs 0 of 1 task | no suitable node',
      'broken c: is down | no heartbeat',
      'broken z: runs 0 of 2 tasks | no suitable node',
      'troubled : No manager may fail now: 2 of 3 are reachable, and 2 are needed | without a majority of managers, you cannot deploy and swarmd cannot replace failed tasks',
      'notice d: is drained: it runs no tasks | ',
    ]);
  });

  it('counts no tasks that are to stop: those of a node that is down may have ended', () => {
    const running = { nodeId: 'a' as NodeId };
    const tasks = [
      task('web', 'running', 9e6, '', running),
      task('web', 'running', 9e5, '', { ...running, desiredState: 'shutdown' }),
    ];
    const { nodes, size } = overviewOf({ nodes: [manager('a')], services: [], tasks }, NOW);
    assert.deepEqual([nodes[0]?.tasks, size], [1, '1 node, 0 services, 1 task running']);
  });

  it('counts managers only where one more could help', () => {
    const of = (...nodes: readonly NodeView[]): string[] =>
      findingsOf(nodes, new Map()).map(({ severity, what }) => `${severity} ${what}`);
    assert.deepEqual(of(manager('a')), []);
    assert.deepEqual(of(manager('a'), aNode('w')), []);
    assert.deepEqual(of(manager('a'), aNode('v'), aNode('w')), ['notice There is one manager only']);
    assert.deepEqual(of(manager('a'), manager('b')), [
      'notice The cluster has two managers, so neither may fail',
    ]);
    assert.deepEqual(of(manager('a'), manager('b'), manager('c')), []);
  });
});

it('the help for an unschedulable task is what decides against most nodes', () => {
  const node = (hostname: string, reason: string): NodeExplanation => ({
    nodeId: hostname,
    hostname,
    refusals: reason === '' ? [] : [{ filter: 'f', reason, help: 'add nodes' }],
    rank: null,
    serviceTasks: 0,
    allTasks: 0,
    failures: 0,
    avoided: false,
    unmetWishes: 0,
    branches: [],
  });
  const nodes = [node('a', 'is down'), node('b', 'is full'), node('c', 'is full'), node('d', '')];
  assert.equal(placementHelp(nodes), 'on b and another node: is full; add nodes');
  assert.equal(placementHelp([]), '');
});
