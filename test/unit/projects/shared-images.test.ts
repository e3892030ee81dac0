/** A plan does not depend on which node happens to answer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterReference } from '../../../src/model/images/reference.ts';
import { shareImages } from '../../../src/projects/local-images.ts';

test('a service keeps its shared image while the node that gave it is away', async () => {
  const id = `sha256:${'a'.repeat(64)}`;
  const db = (image: string) => ({
    name: 'db',
    labels: {},
    task: { runtime: 'docker', container: { image, mounts: [] } },
  });
  const nodes = [
    { nodeId: 'n1', isCurrent: false, images: [] },
    { nodeId: 'n2', isCurrent: true, images: [{ name: 'db:1', isLocal: true }] },
  ];
  const deployed = [{ spec: db(clusterReference('db:1', id)) }];
  const facts = {
    here: 'n1',
    nodes: [],
    tasks: [],
    inventory: { nodes },
    deployed,
    pushed: [{ id, names: [] }],
  };
  const { byService } = await shareImages({}, [db('db:1')], facts, {});
  assert.equal(byService.get('db')?.[0]?.id, id);
});
