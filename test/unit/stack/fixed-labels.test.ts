/** A deployment that changes the labels of a network or a volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { changed, StackCluster, target } from '../../support/fixtures/stack-cluster.ts';

async function redeploy(after: { network?: string; volume?: string; image?: string }) {
  const files = ({ network = 'a', volume = 'a', image = 'db' }: typeof after) =>
    target(`
networks: {default: {labels: {team: ${network}}}}
volumes: {data: {labels: {team: ${volume}}}}
services:
  db: {image: ${image}, volumes: ["data:/d"], deploy: {labels: {${PROJECT_LABEL}: "true"}}}`);
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  await cluster.apply(files({}));
  await cluster.run(2);
  const result = await cluster.apply(files(after));
  const [mount] = cluster.service('shop_db').spec.task.container.mounts;
  return {
    changes: changed(result),
    warnings: result.warnings.join('\n'),
    team: mount?.volume?.labels?.['team'],
  };
}

test('unchanged labels are no warning', async () => {
  assert.deepEqual(await redeploy({}), { changes: [], warnings: '', team: 'a' });
});

for (const [after, object] of [
  [{ network: 'b' }, 'network shop_default'],
  [{ volume: 'b' }, 'volume shop_data'],
] as const)
  test(`other labels of ${object} are a warning, and restart nothing`, async () => {
    const { changes, warnings } = await redeploy(after);
    assert.deepEqual(changes, []);
    assert.match(warnings, new RegExp(`^${object} keeps the labels .* in team;`));
  });

test('a service that is updated anyway gets the labels, for the volumes that it creates later', async () => {
  const { warnings, team } = await redeploy({ volume: 'b', image: 'db2' });
  assert.match(warnings, /volume shop_data keeps the labels/);
  assert.equal(team, 'b');
});
