/**
 * `npm run test:slow -- sim-mutants` hunts every deliberate defect from seed 1: those of the plain workload,
 * and the mutants of the mix. To hunt one mutant, use `npm run sim -- --hunt --broken NAME`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hunts } from './broken.ts';
import { hunt, seedsMaxOf } from './hunt.ts';
import { mutantNames, mutants } from './mix/mutants/all.ts';
import { simulate } from './simulation.ts';

for (const broken of Object.keys(hunts) as (keyof typeof hunts)[]) {
  const { defect, draws, events, seedsMax } = hunts[broken];
  test(`a cluster is caught in which ${defect} (${broken})`, async (t) => {
    for (let seed = 1; seed <= seedsMax; seed++) {
      const { problems } = await simulate({ seed, events, broken, draws });
      if (problems.length === 0) continue;
      t.diagnostic(`seed ${seed}: ${problems[0]}`);
      return;
    }
    assert.fail(`${broken} was not found within ${seedsMax} seeds`);
  });
}

for (const name of mutantNames)
  test(`the mix catches that ${mutants[name].defect} (${name})`, async (t) => {
    const found = await hunt(name, 1);
    assert.ok(found, `none of ${seedsMaxOf(name)} seeds catches it`);
    assert.ok(found.controlFailure === null, `the seed fails without the defect:\n${found.controlFailure}`);
    t.diagnostic(`seed ${found.seed}: ${found.violation}`);
  });
