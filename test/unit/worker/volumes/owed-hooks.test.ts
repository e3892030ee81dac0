import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../../src/base/log.ts';
import { newId } from '../../../../src/model/ids.ts';
import { OwedHooks } from '../../../../src/worker/volumes/capture/owed-hooks.ts';
import { NEVER } from '../../../../src/worker/volumes/disk.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';

test('the next daemon runs a post_backup that did not end, before any new pre_backup', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'swarmd-hooks-'));
  const taskId = newId(seededRandom(1));
  const daemon = async (end: 'killed' | 'stopped' | 'finished'): Promise<string> => {
    const ran: string[] = [];
    const record = async (_taskId: string, hook: string): Promise<string[]> => {
      ran.push(hook);
      return [];
    };
    const hooks = new OwedHooks(join(root.path, 'hooks'), record, silentLogger);
    hooks.start();
    await hooks.run(taskId, 'preBackup', NEVER);
    const untilCapture = ran.join();
    if (end === 'stopped') hooks.stop();
    if (end !== 'killed') await hooks.run(taskId, 'postBackup', NEVER);
    return untilCapture;
  };
  assert.equal(await daemon('killed'), 'preBackup');
  assert.equal(await daemon('stopped'), 'postBackup,preBackup');
  assert.equal(await daemon('finished'), 'postBackup,preBackup');
  assert.equal(await daemon('finished'), 'preBackup');
});
