import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../../../src/base/log.ts';
import { DockerEngine } from '../../../../../src/worker/runtime/docker/engine.ts';
import { DockerVolumes } from '../../../../../src/worker/runtime/docker/volumes.ts';
import { FakeEngine } from '../../../../support/fakes/engine.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { waitFor } from '../../../../support/wait.ts';

test('volume plugins of both kinds are found while the engine stays connected', async (t) => {
  const [fake, clock, onConnected] = [new FakeEngine(), new ManualClock(), t.mock.fn()];
  fake.faults.push({ on: /GET \/plugins/, status: 403, message: 'forbidden', times: 1 });
  await fake.start();
  const engine = new DockerEngine(fake.host, {
    clock,
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected,
  });
  t.after(() => engine.close().then(() => fake.kill()));
  const names = (): string[] => engine.factsNow?.plugins?.map(({ name }) => name) ?? [];
  await engine.facts(t.signal);
  assert.deepEqual(names(), ['local']);
  fake.socketPlugins.push('shelf');
  fake.managedPlugins.set('rclone:latest', true).set('disabled:latest', false);
  await waitFor('the plugins', () => {
    clock.advance(2_000);
    return names().length > 1;
  });
  assert.deepEqual(names(), ['local', 'rclone:latest', 'shelf']);
  assert.equal(onConnected.mock.callCount(), 1);

  await t.test('a new socket has the volumes listed once, which makes the engine load it', async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'plugins-'));
    const volumes = new DockerVolumes(engine, [directory.path, join(directory.path, 'missing')]);
    const lists = (): Promise<number> => volumes.report(t.signal).then(() => fake.volumeLists);
    assert.deepEqual([await lists(), await lists()], [1, 1]);
    writeFileSync(join(directory.path, 'shelf.sock'), '');
    assert.deepEqual([await lists(), await lists()], [2, 2]);
    await volumes.close();
  });
});
