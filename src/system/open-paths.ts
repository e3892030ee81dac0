/** Lists what a process has open, as far as /proc reveals it. Without root, other users' processes are not visible. */
import { readdir, readlink } from 'node:fs/promises';

export async function processIds(): Promise<string[]> {
  return (await readdir('/proc').catch(() => [])).filter((name) => /^\d+$/.test(name));
}

/** Each is a path as the process sees it, or a name such as `socket:[INODE]`. */
export async function* openPaths(pid: string): AsyncGenerator<string> {
  for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => []))
    yield await readlink(`/proc/${pid}/fd/${fd}`).catch(() => '');
}
