/**
 * The public manifests, deployed by the translator of 0.2.0 and then by this version.
 * @needs release
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../src/base/feature-level.ts';
import { serviceUses } from '../../../src/model/settings/levels.ts';
import type { StackChanges } from '../../../src/model/stack/api.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import * as detect from '../../../src/stacks/formats/detect.ts';
import { givenManifests } from '../../../src/stacks/formats/kubernetes/given.ts';
import * as load from '../../../src/stacks/formats/load.ts';
import { KubernetesCluster } from '../../support/fixtures/kubernetes-cluster.ts';
import { importFrom, releaseTree } from '../../support/release.ts';
import { readData } from '../../support/shared-data.ts';

const index = readData('kubernetes/index.json');

test('the same files replace no task of a stack of 0.2.0, and rename nothing', {
  skip: index === null,
}, async () => {
  const tree = releaseTree('0.2.0');
  const released = {
    ...(await importFrom<typeof detect>(tree, 'src/formats/detect.ts')),
    ...(await importFrom<typeof load>(tree, 'src/formats/load.ts')),
  };
  const [changed, compared]: [string[], string[]] = [[], []];
  for (const { unit, files } of JSON.parse(index ?? '') as { unit: string; files: string[] }[]) {
    const sources = files.map((file) => ({ file, text: readData(`kubernetes/${unit}/${file}`) ?? '' }));
    const cluster = new KubernetesCluster();
    const apply = async (target: object) =>
      (await cluster.as(LOCAL_ADMIN, 'stack.apply', { stack: 'shop', ...target })) as StackChanges;
    try {
      const facts = { isUpgrade: true, secrets: [], configs: [] };
      const plan = released.loadManifests(released.readManifests(sources) ?? assert.fail(), 'shop', facts);
      await apply({ definition: toDefinition(plan) });
    } catch (error) {
      if ((error as { code?: string }).code === 'COMPOSE') continue;
      throw error;
    }
    compared.push(unit);
    const manifests = detect.readManifests(sources) ?? assert.fail();
    const programs = () =>
      new Map(
        [...cluster.store.all('service')].map(({ spec, jobIteration }) => [
          spec.name,
          [spec.task, spec.endpoint, jobIteration],
        ]),
      );
    const before = programs();
    for (const prune of [false, true]) {
      const { changes } = await apply({ prune, manifests: givenManifests(manifests.documents, sources) });
      for (const { action, kind, name } of changes)
        if (action === 'create' || action === 'remove') changed.push(`${unit}: ${action} ${kind} ${name}`);
      assert.deepEqual(programs(), before, unit);
    }
    for (const spec of load.loadManifests(manifests, 'shop', undefined, LEVEL_0_3 - 1).services) {
      const newer = serviceUses.filter(({ level, isUsed }) => level >= LEVEL_0_3 && isUsed(spec));
      changed.push(...newer.map(({ name }) => `${unit}: an older cluster cannot store ${name}`));
    }
  }
  assert.deepEqual(changed, []);
  assert.ok(compared.length > 60, `only ${compared.length} were compared`);
});
