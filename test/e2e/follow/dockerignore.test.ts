/**
 * A context has the files that BuildKit takes for the same `.dockerignore`. The slow suite `dockerignore` tries more.
 * @needs images buildx
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { parseDockerignore } from '../../../src/builds/dockerignore.ts';
import { differencesFromBuildKit, generateDockerignores } from '../lib/dockerignore.ts';
import { Engine } from '../lib/engine.ts';
import { makeTestBed } from '../lib/hosts.ts';

const bed = await makeTestBed({ hosts: 1 });
after(() => bed.remove());
const engine = new Engine(bed.hosts[0], []);
await engine.start();

const ODD = ['**.pem\n(dev)\n*/+x', '**.pe?', 'a\n!a/b\na', 'a\n!a/*/**', '*/k.pem|c', '.*\n!**/c', 'C\\d'];

test('odd and generated patterns exclude the same files', async () => {
  assert.deepEqual(await differencesFromBuildKit(engine, [...ODD, ...generateDockerignores(1, 25)]), []);
});

test('both refuse the same patterns', async () => {
  for (const text of ['[a', 'bin\\', 'obj\\Release', '!']) {
    assert.throws(() => parseDockerignore(text), { code: 'COMPOSE' });
    await assert.rejects(differencesFromBuildKit(engine, [text]), (error: Error) => !('code' in error));
  }
});
