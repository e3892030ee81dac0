/** Recognizes data, which is sent once: a later copy from a laptop must not change a database on a node. */
import { dirname } from 'node:path/posix';
import { type BundleEntry, parentsOf } from '../../model/stack/bundle.ts';
import { DATABASE_FILE, SERVER_FILE } from '../../model/volumes/databases.ts';
import { pathInside } from '../../model/volumes/directories.ts';
import type { BindUse } from './uses.ts';

/** The usual names of what services write. */
const DATA_SOURCE = /(?:^|[/_.-])(?:(?:pg|db)?data|storage|uploads|logs?|backups?|sqlite3?)$|\.db$/i;
const DATA_TARGET = /^\/var\/(?:lib|log)\/[^/]+$|\/data(?:\/db)?$/;

export function looksLikeData({ mount, path, target }: Pick<BindUse, 'mount' | 'path' | 'target'>): boolean {
  return !mount.readOnly && (DATA_SOURCE.test(path) || DATA_TARGET.test(target));
}

/** Those of `names` in `directory` that are not among its `tracked` names. */
export function untrackedNames(
  directory: string,
  tracked: ReadonlySet<string>,
  names: Iterable<string>,
): string[] {
  if (tracked.size === 0) return [directory];
  return [...names].filter((name) => {
    const inside = pathInside(directory, name);
    return Boolean(inside) && !tracked.has(inside ?? '');
  });
}

/** The outermost files and directories of data: those of `known`, and the databases among the entries. */
export function seedsOf(
  known: readonly string[],
  entries: readonly Pick<BundleEntry, 'name' | 'type' | 'data'>[],
): string[] {
  const found = entries.flatMap(({ name, type, data }) => {
    if (type !== 'file') return [];
    if (SERVER_FILE.test(name)) return dirname(`/${name}`).slice(1);
    return DATABASE_FILE.test(name) || data.startsWith('SQLite format 3\0') ? name : [];
  });
  const all = new Set([...known, ...found]);
  return [...all].filter((name) => !parentsOf(name).some((one) => all.has(one)));
}
