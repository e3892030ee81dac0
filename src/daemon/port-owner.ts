/** Which process listens on a TCP port of this machine, as far as this one may see. */
import { readdir, readFile, readlink } from 'node:fs/promises';

const LISTEN_STATE = '0A';

/** The sockets that listen on a port, by the text of /proc/net/tcp or tcp6. */
export function listeningSockets(table: string, port: number): string[] {
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode] = line.trim().split(/\s+/);
    const isIt =
      state === LISTEN_STATE && Number.parseInt(local.slice(local.lastIndexOf(':') + 1), 16) === port;
    return isIt && inode !== undefined ? [`socket:[${inode}]`] : [];
  });
}

/** `NAME (process PID)`; null where that cannot be told: without root, of other users' processes. */
export async function portOwner(port: number): Promise<string | null> {
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readText(`/proc/net/${name}`)));
  const sockets = new Set(listeningSockets(tables.join('\n'), port));
  if (sockets.size === 0) return null;
  for (const pid of await names('/proc')) {
    if (!/^\d+$/.test(pid)) continue;
    for (const file of await names(`/proc/${pid}/fd`)) {
      const target = await readlink(`/proc/${pid}/fd/${file}`).catch(() => '');
      if (sockets.has(target)) return `${(await readText(`/proc/${pid}/comm`)).trim()} (process ${pid})`;
    }
  }
  return null;
}

function names(folder: string): Promise<string[]> {
  return readdir(folder).catch(() => []);
}

function readText(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '');
}
