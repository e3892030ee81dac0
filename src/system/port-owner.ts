/** Finds the process that listens on a local TCP port, as far as /proc reveals it. */
import { readFile } from 'node:fs/promises';
import { openPaths, processIds } from './open-paths.ts';

const LISTEN_STATE = '0A';

/** The sockets that listen on `port`, parsed from the text of /proc/net/tcp or tcp6. */
export function listeningSockets(table: string, port: number): string[] {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode] = line.trim().split(/\s+/);
    const isIt =
      state === LISTEN_STATE && Number.parseInt(local.slice(local.lastIndexOf(':') + 1), 16) === port;
    return isIt && inode !== undefined ? [`socket:[${inode}]`] : [];
  });
}

/** Returns `NAME (process PID)`, or null if unknown. Without root, other users' processes are not visible. */
export async function portOwner(port: number): Promise<string | null> {
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readText(`/proc/net/${name}`)));
  const sockets = new Set(listeningSockets(tables.join('\n'), port));
  if (sockets.size === 0) return null;
  for (const pid of await processIds())
    for await (const target of openPaths(pid))
      if (sockets.has(target)) return `${(await readText(`/proc/${pid}/comm`)).trim()} (process ${pid})`;
  return null;
}

function readText(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '');
}
