/** When `down -v` deletes the values of a followed stack. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deleteValues } from '../../../src/cli/commands/project/delete-volumes.ts';
import { VALUES_LABEL } from '../../../src/model/follow/values.ts';

async function isDeleted(directories: readonly object[]): Promise<boolean> {
  const answers = {
    'secret.list': [{ id: 's', spec: { name: 'shop_git.values', labels: { [VALUES_LABEL]: 'admin' } } }],
    'volume.inventory': { nodes: [{ nodeId: 'n', isCurrent: false, volumes: [] }], directories },
  };
  const methods: string[] = [];
  const call = async (method: string) => {
    methods.push(method);
    return answers[method];
  };
  await deleteValues({ terminal: { stdout: { write: () => true } } }, { call }, 'shop', []);
  return methods.includes('secret.remove');
}

test('the values stay while a node that is away has a directory of the project', async () => {
  assert.equal(await isDeleted([{ directory: { name: 'shop_bind.pgdata' }, nodeId: 'n' }]), false);
  assert.equal(await isDeleted([]), true);
});
