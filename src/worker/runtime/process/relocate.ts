/** Rewrites the absolute paths in process task records after the data directory was moved. */
import { dirname } from 'node:path';
import { type ProcessRecord, readRecord } from './task-directory.ts';

/** The record in a task's directory, with its paths pointing there; null if there is none. */
export async function readRelocatedRecord(directory: string): Promise<ProcessRecord | null> {
  const record = await readRecord(directory);
  return record === null ? null : relocatedRecord(record, dirname(directory));
}

/** `record` with the paths below its original `tasks` directory moved to `root`. */
function relocatedRecord(record: ProcessRecord, root: string): ProcessRecord {
  const { taskId, argv, env, cwd, surroundings, secretsFolder } = record;
  // The service may override any of these, so find one that still points into the task's directory.
  const own = [cwd, env['TMPDIR'], env['HOME'], surroundings?.writableOnly?.[0]].find((path) =>
    ['work', 'tmp'].some((name) => path?.endsWith(`/tasks/${taskId}/${name}`)),
  );
  const before = own === undefined ? root : dirname(dirname(own));
  if (before === root) return record;
  const move = (path: string): string =>
    ['tasks', 'volumes', 'task-volumes'].some((name) => path.startsWith(`${dirname(before)}/${name}/`))
      ? dirname(root) + path.slice(dirname(before).length)
      : path;
  const mounts = (surroundings?.mounts ?? []).map((mount) =>
    mount.source === undefined ? mount : { ...mount, source: move(mount.source), target: move(mount.target) },
  );
  const writableOnly = surroundings?.writableOnly?.map(move);
  return {
    ...record,
    argv: argv.map(move),
    env: Object.fromEntries(Object.entries(env).map(([name, value]) => [name, move(value)])),
    cwd: move(cwd),
    ...(record.linked && { linked: record.linked.map(move) }),
    ...(surroundings && { surroundings: { ...surroundings, mounts, ...(writableOnly && { writableOnly }) } }),
    ...(secretsFolder === undefined ? {} : { secretsFolder: move(secretsFolder) }),
  };
}
