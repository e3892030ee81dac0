/** Recognizes data, which is sent once: a later copy from a laptop must not change a database on a node. */
import { dirname } from 'node:path/posix';
import { type BundleEntry, parentsOf } from '../../model/stack/bundle.ts';
import { pathInside } from '../../model/volumes/directories.ts';
import type { BindUse } from './uses.ts';

/** The usual names of what services write. */
const DATA_SOURCE = /(?:^|[/_.-])(?:(?:pg|db)?data|storage|uploads|logs?|backups?|sqlite3?)$|\.db$/i;
const DATA_TARGET = /^\/var\/(?:lib|log)\/[^/]+$|\/data(?:\/db)?$/;
export const DATABASE_FILE = /\.(?:db|sqlite3?|rdb|aof)(?:-wal|-shm|-journal)?$/;
/** Of PostgreSQL, MySQL, MongoDB, LevelDB and Lucene. */
const DATABASE_DIRECTORY = /(?:^|\/)(?:PG_VERSION|ibdata1|WiredTiger|MANIFEST-\d+|node\.lock)$/;

export function looksLikeData({ mount, path, target }: Pick<BindUse, 'mount' | 'path' | 'target'>): boolean {
  return !mount.readOnly && (DATA_SOURCE.test(path) || DATA_TARGET.test(target));
}

/** The outermost files and directories of data among the entries of `root`. */
export function seedsOf(
  root: string,
  uses: readonly BindUse[],
  entries: readonly Pick<BundleEntry, 'name' | 'type' | 'data'>[],
): string[] {
  const found = entries.flatMap(({ name, type, data }) => {
    if (type !== 'file') return [];
    if (DATABASE_DIRECTORY.test(name)) return dirname(`/${name}`).slice(1);
    return DATABASE_FILE.test(name) || data.startsWith('SQLite format 3\0') ? name : [];
  });
  const bound = uses.filter(looksLikeData).flatMap(({ path }) => pathInside(root, path) ?? []);
  const all = new Set([...bound, ...found]);
  return [...all].filter((name) => !parentsOf(name).some((one) => all.has(one)));
}
