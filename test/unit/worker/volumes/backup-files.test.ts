/** What a reader of a backup's files is told when restic fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { readFiles } from '../../../../src/worker/volumes/restic/files.ts';

test('an unreadable backup names the command that finds damage, and a wrong key does not', async () => {
  const failing = (exit: number): Promise<unknown> => {
    const read = (): never => {
      throw new SwarmdError('RUNTIME', 'as it was', { details: { exit, said: 'no blob' } });
    };
    return readFiles(read, 'ab', 'data', { kind: 'backup-out', path: 'f' }).next();
  };
  await assert.rejects(failing(1), /may be damaged \(no blob\); "swarmd volume verify data"/);
  await assert.rejects(failing(12), /as it was/);
});
