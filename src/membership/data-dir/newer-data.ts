/**
 * Finds files of a newer swarmd in a data directory, before anything in it is changed or deleted.
 *
 * The Raft log is not opened here: it states its format and feature level itself when the manager loads it.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import { processFiles } from '../../worker/runtime/process/task-directory.ts';
import { workerFiles, WORKER_FORMAT } from '../../worker/store.ts';
import { IDENTITY_FORMAT } from '../identity/identity.ts';

/** Throws FAILED_PRECONDITION naming the first file with a newer format. Missing or damaged files are their readers' concern. */
export async function rejectNewerData(dataDir: string): Promise<void> {
  await rejectNewerFile(join(dataDir, 'identity.json'), IDENTITY_FORMAT);
  const ofWorker = [
    ...(await workerFiles(dataDir)),
    ...(await processFiles(join(dataDir, 'tasks'))),
    join(dataDir, 'leftovers.json'),
    join(dataDir, 'volume-data', 'ledger.json'),
    join(dataDir, 'directories.json'),
    join(dataDir, 'sightings.json'),
  ];
  for (const path of ofWorker) await rejectNewerFile(path, WORKER_FORMAT);
}

async function rejectNewerFile(path: string, supported: number): Promise<void> {
  const document = await readFile(path, 'utf8')
    .then((text): unknown => JSON.parse(text))
    .catch(() => null);
  rejectNewerFormat(path, document, supported);
}
