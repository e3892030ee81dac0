/** Recognizes databases by their files. */

/** A database in one file, or its journal. Windows leaves `Thumbs.db` in any directory. */
export const DATABASE_FILE = /(?<!Thumbs)\.(?:db|sqlite3?|rdb|aof)(?:-wal|-shm|-journal)?$/;
/** A file in the directory of PostgreSQL, MySQL, MongoDB, LevelDB or Lucene. Only one server may have it open. */
export const SERVER_FILE = /(?:^|\/)(?:PG_VERSION|ibdata1|WiredTiger|MANIFEST-\d+|node\.lock)$/;

export function isDatabaseFile(name: string): boolean {
  return SERVER_FILE.test(name) || DATABASE_FILE.test(name);
}

/** A journal comes and goes, and is of no use alone. */
export function isOneFileDatabase(name: string): boolean {
  return DATABASE_FILE.test(name) && !/-(?:wal|shm|journal)$/.test(name);
}

/** Whether a sample of a directory shows a server's files and no others. A checkout may contain such a directory. */
export function isServerDirectory(files: readonly string[]): boolean {
  return files.some((name) => {
    const directory = name.replace(/[^/]+$/, '');
    return SERVER_FILE.test(name) && files.every((one) => one.startsWith(directory) || one.startsWith('.'));
  });
}

/** Whether the file does not make a directory full. */
export function isPlaceholder(name: string): boolean {
  return /(?:^|\/)\.(?:gitkeep|keep|gitignore|DS_Store)$/.test(name);
}
