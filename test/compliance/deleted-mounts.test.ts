/**
 * A process in its own mount namespace stands in for a container whose directory a person deletes.
 * @needs mounts
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Sightings } from '../../src/worker/volumes/paths/sightings.ts';

for (const [file, expected] of [
  ['PG_VERSION', [0, 1]],
  ['index.html', [1, 0]],
] as const)
  test(`the first report after a directory with ${file} is replaced has one remedy`, async (t) => {
    const root = realpathSync(mkdtempSync(join(tmpdir(), 'swarmd-deleted-')));
    t.after(() => rmSync(root, { recursive: true }));
    const [path, target] = [join(root, 'data'), join(root, 'target')];
    for (const directory of [path, target]) mkdirSync(directory);
    writeFileSync(join(path, file), '');
    const script = 'mount --bind "$0" "$1" && echo && exec sleep 60';
    const container = spawn('unshare', ['--mount', 'sh', '-c', script, path, target]);
    t.after(() => container.kill());
    await once(container.stdout, 'data');
    const data = { name: 'shop_bind.data', path };
    const task = {
      id: 'task',
      serviceId: 'service',
      serviceAnnotations: { labels: {} },
      spec: {
        container: { mounts: [{ type: 'bind', source: path, target }] },
        placement: { directories: [data] },
      },
      status: { state: 'running', container: { pid: container.pid } },
    };
    const sightings = new Sightings(root, { monotonicMs: () => 0 });
    await sightings.adoptFor(task, data, path);
    rmSync(path, { recursive: true });
    mkdirSync(path);
    writeFileSync(join(path, 'index.html'), '');
    const restarts = await sightings.repairableMounts([task]);
    await sightings.check([task], []);
    assert.deepEqual([restarts.length, sightings.lost.length], expected);
  });
