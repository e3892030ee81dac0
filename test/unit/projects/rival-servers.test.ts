import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stopped } from '../../../src/model/stack/stopped.ts';
import { rivalServers } from '../../../src/projects/rival-servers.ts';
import { makeNode } from '../../support/fixtures/planner.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const specOf = (stack: string, keys: string) =>
  load(`services: {db: {image: pg, ${keys}}}\nvolumes: {data: {name: rows}}`, { stack, isProject: true })
    .services[0];

/** Deploys staging while production has `theirs`, on node n1. */
async function refusals(
  keys: string,
  theirs = keys,
  { databases = ['/srv/pg', 'rows'], edit = (one) => one } = {},
) {
  const inventory = { nodes: [{ nodeId: 'n1', volumes: [{ name: 'rows' }], databases }] };
  const facts = {
    stack: 'staging',
    services: [specOf('staging', keys)],
    chosen: ['staging_db'],
    deployed: [],
  };
  const found = await rivalServers({ ...facts, inventory, isVacant: () => false } as never, {
    nodes: [makeNode('n1'), makeNode('n2')],
    services: async () => [edit(specOf('shop', theirs))],
    inventory: async () => inventory as never,
  });
  return found.join('\n');
}

for (const [source, place] of [
  ['/srv/pg', '/srv/pg'],
  ['data', 'volume rows'],
])
  test(`a second server on ${place} of another stack is refused`, async () => {
    const mount = `volumes: [${source}:/data]`;
    assert.match(
      await refusals(mount),
      new RegExp(`^staging_db would be a second server on ${place}, .* shop_db`),
    );
    assert.match(await refusals(mount, `${mount}, command: pg -c x=1`), /second server/);
    assert.equal(await refusals(mount, `${mount}, scale: 0`), '');
    assert.equal(await refusals(mount, mount, { databases: [] }), '');
    assert.equal(await refusals(mount, mount, { edit: stopped }), '');
    assert.equal(await refusals(`${mount}, command: backup`, mount), '');
    assert.equal(await refusals(`${mount}, deploy: {placement: {constraints: [node.id==n2]}}`, mount), '');
  });
