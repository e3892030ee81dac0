/** What the overview says of a cluster, from summaries alone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { headline as headlineOf } from '../../../../src/problems/report/headline.ts';
import { nextSteps, totalsOf } from '../../../../src/dashboard/browser/pages/overview/summary.ts';
import { findRow } from '../../../../src/dashboard/browser/pages/services/find.ts';
import { sentence } from '../../../../src/dashboard/browser/ui/format.ts';
import { findingsOf } from '../../../../src/problems/report/findings.ts';
import { withReasons } from '../../../../src/problems/report/reasons.ts';
import { plainErrorOf } from '../../../../src/model/status/task-codes.ts';
import type { NodeSummary, Problem, ServiceSummary } from '../../../../src/model/summary/api.ts';
import { nodeSummary } from '../../../../src/model/summary/node.ts';
import { serviceSummary } from '../../../../src/model/summary/service.ts';
import { aNode, aService } from '../../../support/fixtures/builders.ts';
import { NO_FACTS } from '../../../../src/problems/facts.ts';
import { problemsOf } from '../../../../src/problems/list.ts';

function node(id: string, over: Partial<NodeSummary> = {}): NodeSummary {
  return { ...nodeSummary(aNode(id), []), ...over };
}

function service(id: string, over: Partial<ServiceSummary> = {}): ServiceSummary {
  const taskCounts = { running: 1, desired: 1, completed: 0 };
  const summary = serviceSummary({ ...aService(id), taskCounts }, [], [], 0);
  return { ...summary, severity: 'fine', reason: 'Running', problems: [], ...over };
}

const CRASH: Problem = {
  code: 'CrashLoop',
  severity: 'broken',
  what: 'keeps failing',
  why: 'exit',
  help: '',
};

function crashing(id: string, over: Partial<ServiceSummary> = {}): ServiceSummary {
  return service(id, {
    severity: 'broken',
    reason: 'CrashLoop',
    problems: [{ ...CRASH, code: over.reason ?? CRASH.code, taskId: `${id}-task` }],
    ...over,
  });
}

const listOf = (nodes, services) => problemsOf({ ...NO_FACTS, nodes, services });
const headline = (nodes, services) => headlineOf(listOf(nodes, services), services.length);
const summaryFindings = (nodes, services) => findingsOf(listOf(nodes, services));

test('the headline names what is wrong, worst first', () => {
  const nodes = [node('a', { problems: [{ ...CRASH, code: 'NodeLost' }] }), node('b')];
  const slow = service('x', { problems: [{ ...CRASH, code: 'SlowStart', severity: 'troubled' }] });
  assert.deepEqual(headline(nodes, [slow, crashing('y'), crashing('z')]), {
    severity: 'broken',
    text: '1 node is down, 2 services are down and 1 service is degraded',
  });
  assert.equal(headline([node('a')], [service('x', { severity: 'notice' })]).text, 'Nothing is wrong');
  assert.equal(
    headline([node('a')], [service('x', { reason: 'AwaitingPromotion' })]).text,
    'Nothing is wrong, with 1 update in progress',
  );
  const draining = node('a', { problems: [{ ...CRASH, code: 'NodeDraining', severity: 'notice' }] });
  assert.equal(headline([draining], []).text, '1 node is not drained yet');
  assert.equal(headline([node('a')], []).text, 'The cluster is ready for its first service');
});

test('the headline reports a quorum that the next failure breaks', () => {
  const managers = [true, true, false].map((reachable, at) =>
    node(`m${at}`, { manager: { leader: at === 0, reachable } }),
  );
  assert.deepEqual(headline(managers, []), { severity: 'troubled', text: 'The quorum is at risk' });
});

test('canaries, idle jobs and selector services hide or invent no missing task', () => {
  const { running, desired } = totalsOf(
    [],
    [
      service('canary', { running: 4, desired: 3 }),
      service('short', { running: 0, desired: 2 }),
      service('job', { mode: 'replicated-job', running: 0, desired: 5 }),
      service('selector', { mode: 'selector', running: 4, desired: 4 }),
    ],
  );
  assert.deepEqual([running, desired], [4, 6]);
});

test('a node that is down adds no capacity', () => {
  const totals = totalsOf([node('a'), node('b', { state: 'down' })], []);
  assert.deepEqual([totals.readyNodes, totals.nanoCpus], [1, 4e9]);
});

test('equal problems merge, until their last output differs', () => {
  const drained = node('n', { problems: [{ severity: 'notice', what: 'is drained', why: '', help: '' }] });
  const findings = summaryFindings([drained], [crashing('web10'), crashing('web2')]);
  assert.deepEqual(
    findings.map(({ subjects }) => subjects.map(({ name }) => name)),
    [['web2', 'web10'], ['n']],
  );
  assert.deepEqual(findings[0]?.failedTasks, { web10: 'web10-task', web2: 'web2-task' });
  const explained = withReasons(
    findings.flatMap(({ problems }) => problems),
    { advice: new Map(), output: new Map([['web2', 'no database']]) },
  );
  assert.deepEqual(
    explained.map(({ why, output }) => [why, output]),
    [
      ['exit', 'no database'],
      ['exit', undefined],
      ['', undefined],
    ],
  );
});

test('a finding links to its evidence, and to the fix only for those who may apply it', () => {
  const labels = (one: ServiceSummary, mayChange: boolean): string[] =>
    summaryFindings([], [one]).flatMap((finding) => nextSteps(finding, mayChange).map(({ label }) => label));
  assert.deepEqual(labels(crashing('a', { stack: 'shop' }), true), ['Logs', 'Edit stack']);
  assert.deepEqual(labels(crashing('a', { stack: 'shop' }), false), ['Logs']);
  assert.deepEqual(labels(crashing('a', { reason: 'UpdatePaused' }), true), ['Logs', 'Roll back']);
  assert.deepEqual(labels(crashing('a', { reason: 'Unschedulable' }), true), ['Placement']);
});

test('errors read as sentences, and names keep their case', () => {
  assert.equal(
    sentence(plainErrorOf({ error: 'task: non-zero exit (137): out of memory' })),
    'Exited with code 137: out of memory',
  );
  assert.equal(sentence(plainErrorOf({ error: 'shop_db is not healthy' })), 'shop_db is not healthy');
});

test('an address takes an id, a name or an unambiguous prefix, in that order', () => {
  const rows = new Map(
    [service('abc1', { name: 'abc2' }), service('abc2', { name: 'web' }), service('xyz', { name: 'db' })].map(
      (row) => [row.id, row],
    ),
  );
  assert.deepEqual(
    ['abc2', 'web', 'x', 'abc', '', 'gone'].map((ref) => findRow(rows, ref)?.id),
    ['abc2', 'abc2', 'xyz', undefined, undefined, undefined],
  );
});
