/** Removing a volume on a node that has both runtimes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempDisposableSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { withInventoryCalls } from '../../../src/daemon/inventory-calls.ts';
import { REMOVE_VOLUME_METHOD } from '../../../src/model/stack/project.ts';

test('a name that both runtimes have is refused, and neither loses its data', async ({ signal }) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-inventory-'));
  const [dataDir, methods] = [directory.path, new Set()];
  await using engine = createServer(({ method, url }, response) => {
    methods.add(method);
    response.writeHead(url === '/volumes/both' ? 200 : 404).end('{}');
  });
  await once(engine.listen(join(dataDir, 'engine')), 'listening');
  const { calls } = withInventoryCalls({ calls: {} } as never, 'n1', {
    engineHost: `unix://${dataDir}/engine`,
    dataDir,
  });
  const remove = async (name: string) =>
    await calls[REMOVE_VOLUME_METHOD]({ stack: null, name }, { signal } as never);
  const paths = ['both', 'own'].map((name) => join(dataDir, 'volumes', name));
  for (const path of paths) mkdirSync(path, { recursive: true });

  await assert.rejects(remove('both'), /each have their own data/);
  assert.equal(await remove('own'), true);
  assert.deepEqual([paths.map(existsSync), [...methods]], [[true, false], ['GET']]);
});
