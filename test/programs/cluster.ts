/** Three managers with engines, for a test of real programs. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { buildExecutable } from '../../bench/lib/bed.ts';
import { type EngineNode, startEngineCluster } from '../e2e/lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../e2e/lib/hosts.ts';
import { missingFor, type Need, thisMachine } from '../support/needs.ts';

export interface Cluster {
  readonly bed: TestBed;
  readonly nodes: readonly [EngineNode, EngineNode, EngineNode];
}

/** Builds the executable, unless SWARMD_TEST_BINARY names one. */
export async function startCluster(t: TestContext, need: Need): Promise<Cluster> {
  const missing = [...missingFor('hosts', thisMachine), ...missingFor(need, thisMachine)];
  assert.deepEqual(missing, [], 'this machine lacks what the test needs');
  const bed = await makeTestBed({ hosts: 3 });
  t.after(() => bed.remove());
  const command = [process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(bed.directory))];
  const [first, second, third] = await startEngineCluster(
    bed.hosts,
    bed.hosts.map(() => ({ role: 'manager', command })),
  );
  assert.ok(first && second && third);
  return { bed, nodes: [first, second, third] };
}

/** Cuts a node from the other hosts, but not from the client. Returns what repairs it. */
export async function partition(bed: TestBed, victim: EngineNode): Promise<() => Promise<unknown>> {
  const others = bed.hosts.filter((host) => host !== victim.host);
  const routes = (verb: string): Promise<unknown> =>
    Promise.all(others.map(({ address }) => victim.host.run(['ip', 'route', verb, 'blackhole', address])));
  await routes('add');
  return () => routes('del');
}

/** A subtest that later ones depend on. */
export async function step(t: TestContext, name: string, work: () => Promise<void>): Promise<void> {
  const done = work();
  await t.test(name, () => done);
  await done;
}
