/** Frameworks share a cluster with changing services while managers, workers, tasks and connections are lost. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulate } from '../simulation.ts';

const faults = new Set([
  'crash-manager',
  'crash-at-commit',
  'transfer',
  'isolate',
  'partition',
  'break-connections',
  'clock-jump',
  'crash-worker',
  'task-dies',
] as const);

test('no node is overcommitted, services converge, and the end of every task reaches its framework', async () => {
  const totals = { subscriptions: 0, rescissions: 0, endsReceived: 0 };
  for (const seed of [2, 3]) {
    const draws = { managers: 3, workers: 3, faults };
    const { problems, history, facts } = await simulate({ seed, events: 12_000, frameworks: true, draws });
    assert.deepEqual(problems, [], `seed ${seed}: ${problems.join('\n')}\n${history.join('\n')}`);
    for (const key of Object.keys(totals) as (keyof typeof totals)[]) totals[key] += Number(facts[key]);
  }
  assert.ok(
    Object.values(totals).every((count) => count > 4),
    JSON.stringify(totals),
  );
});
