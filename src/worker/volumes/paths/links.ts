/**
 * Decides which symbolic links on the way to a bound path are followed.
 *
 * An admin's `./data -> /mnt/disk/data` is followed, as the engine follows it. But a task that writes
 * `/srv/app` can make `/srv/app/data` a link to anywhere. So a link in a directory that tasks could write is
 * followed only if the path ends inside that directory.
 */
import { readlink, realpath } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { abortable } from '../../../base/abort.ts';
import { failedPrecondition, systemErrorCode } from '../../../base/errors.ts';
import { isWithin } from '../../runtime/process/sandbox/hidden-paths.ts';

/** The kernel's limit. */
const LINKS_MAX = 40;
const ANSWER_MS = 1_000;

export interface Resolved {
  /** It has no links, and may not exist. */
  readonly real: string;
  readonly links: readonly string[];
}

const lookups = new Map<string, Promise<string | null>>();

/** Null if nothing is there. A hung file system takes one thread, and its path then stands for itself. */
export function realPathOf(path: string): Promise<string | null> {
  return lookups.getOrInsertComputed(path, () =>
    abortable(AbortSignal.timeout(ANSWER_MS), () => realpath(path).finally(() => lookups.delete(path))).catch(
      (error: unknown) => (systemErrorCode(error) === 'ENOENT' ? null : path),
    ),
  );
}

/** The paths, and what they lead to. */
export async function withRealPaths(paths: readonly string[]): Promise<string[]> {
  const all = new Set(paths);
  for (const path of new Set(paths)) all.add((await realPathOf(path)) ?? path);
  return [...all];
}

export async function resolveLinks(
  path: string,
  written: () => Promise<readonly string[]>,
): Promise<Resolved> {
  const links: string[] = [];
  const parts = path.split('/');
  let real = '/';
  for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
    const next = join(real, part);
    const target = await readlink(next).catch((error: unknown) => {
      if (['EINVAL', 'ENOENT'].includes(systemErrorCode(error) ?? '')) return null;
      throw error;
    });
    if (target === null) real = next;
    else {
      if (links.push(next) > LINKS_MAX) throw failedPrecondition(`${path} has a loop of symbolic links`);
      if (isAbsolute(target)) real = '/';
      parts.unshift(...target.split('/'));
    }
  }
  for (const root of links.length === 0 ? [] : await withRealPaths(await written())) {
    const link = links.find((one) => one !== root && isWithin(root, one));
    if (link !== undefined && !isWithin(root, real))
      throw failedPrecondition(
        `the symbolic link ${link} is not followed, because it leaves ${root}, which a container could write; if you made the link, bind its target instead`,
      );
  }
  return { real, links };
}
