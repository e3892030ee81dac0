/** Tells the files that a writer removed or replaced under restic from those that cannot be read. */
import { createReadStream } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { finished } from 'node:stream/promises';
import { openBeneath } from '../../runtime/docker/storage/host-mounts.ts';
import { TIMESTAMP_SLACK_MS } from '../capture/changes.ts';
import { isGone } from '../trees/walk.ts';

/** Whether each of restic's `paths` below /data is gone, or has changed since `sinceMs` and can be read now. */
export async function areRaces(
  directory: string,
  paths: Iterable<string>,
  sinceMs: number,
): Promise<boolean> {
  if (!(await lstat(directory)).isDirectory()) return false;
  for (const path of paths) {
    // JSON cannot carry a name that is not UTF-8.
    if (!path.startsWith('/data/') || path.includes('\uFFFD')) return false;
    if (!(await isRace(directory, path.split('/').slice(2), sinceMs).catch(isGone))) return false;
  }
  return true;
}

async function isRace(directory: string, names: readonly string[], sinceMs: number): Promise<boolean> {
  let [path, hasChanged] = [directory, false];
  for (const name of names) {
    const stats = await lstat((path += `/${name}`));
    hasChanged ||= stats.ctimeMs >= sinceMs - TIMESTAMP_SLACK_MS;
    if (stats.isSymbolicLink()) return hasChanged;
  }
  if (!hasChanged) return false;
  // It refuses a path that has gone just now, which `lstat` then reports.
  await using file = await openBeneath(directory, names.join('/')).catch(() => lstat(path).then(() => null));
  if (file === null) return true;
  const [stats, at] = [await file.stat(), `/proc/self/fd/${file.fd}`];
  if (stats.isDirectory()) await readdir(at);
  if (stats.isFile()) await finished(createReadStream(at, { end: stats.size }).resume());
  return true;
}
