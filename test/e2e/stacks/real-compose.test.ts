/**
 * Generated projects behave on two nodes as under `docker-compose` on one host.
 * `npm run test:slow -- projects` runs more.
 * @needs hosts compose
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compareProject } from '../../projects/compare.ts';
import { generateProject } from '../../projects/generate.ts';
import { startSides } from '../../projects/sides.ts';
import { makeTestBed } from '../lib/hosts.ts';

/** Between them they have every command that is compared. */
const SEEDS = [9, 2];
const SETTLE_MS = 60_000;

test('projects run as under Compose', async (t) => {
  const bed = await makeTestBed({ hosts: 3 });
  t.after(() => bed.remove());
  const sides = await startSides(bed);
  let nodesMax = 0;
  for (const seed of SEEDS) {
    await t.test(`seed ${seed}`, async () => {
      const { failures, facts, nodes } = await compareProject(sides, generateProject(seed), SETTLE_MS);
      assert.deepEqual(failures, []);
      // Stand-ins that see nothing would agree too.
      const expected = {
        'app peer database:21001': 'db',
        'web peer db:21001': '',
        'app variable REVISION': '1',
        'db starts': '1',
      };
      for (const [fact, value] of Object.entries(expected)) assert.equal(facts[0]?.get(fact), value, fact);
      nodesMax = Math.max(nodesMax, nodes);
    });
  }
  assert.equal(nodesMax, 2, 'no project used both nodes');
});
