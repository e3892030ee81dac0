/**
 * The /etc of a process task that joins networks: the node's entries as symbolic links, beside the task's own resolv.conf.
 *
 * A file mounted over /etc/resolv.conf would not do. The kernel detaches that mount as soon as the node replaces the file
 * by a rename, as systemd-resolved and NetworkManager do, and the task would lose the cluster's names.
 *
 * Owns one directory per task. In it, `etc` is mounted over /etc, and `node/etc` is the node's /etc, in the task's mount
 * namespace only. The other entries of `node` link to the root directory, so relative links that leave /etc still resolve.
 */
import { existsSync } from 'node:fs';
import { chmod, mkdir, readdir, readFile, rm, rmdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

const ROOT = '/run/swarmd-etc';

/** The last mount keeps /etc/resolv.conf a mount point if the node has one there: a read-only root remounts them all. */
const MOUNT_SCRIPT = `"$0" -n --rbind /etc "$1/node/etc" && "$0" -n --bind "$1/etc" /etc &&
"$0" -n --bind /etc/resolv.conf /etc/resolv.conf || exit 125
shift; exec "$@"`;

/** The NSS module of systemd-resolved bypasses resolv.conf and would query the node's name servers. Null: it is not used. */
export function withoutResolveModule(nsswitch: string): string | null {
  const line = /^hosts:[^#\n]*\bresolve\b.*$/m;
  return line.test(nsswitch) ? nsswitch.replace(line, 'hosts: files dns') : null;
}

/** Creates the task's directory, which must not exist. */
export async function createTaskEtc(taskId: string, resolvConf: string): Promise<void> {
  const directory = join(ROOT, taskId);
  const [etc, node] = [join(directory, 'etc'), join(directory, 'node')];
  for (const path of [ROOT, directory, etc, node, join(node, 'etc')]) {
    await mkdir(path, { recursive: true });
    await chmod(path, 0o755);
  }
  const nsswitch = withoutResolveModule(await readFile('/etc/nsswitch.conf', 'utf8').catch(() => ''));
  const own = new Map([['resolv.conf', resolvConf]]);
  if (nsswitch !== null) own.set('nsswitch.conf', nsswitch);
  for (const [name, content] of own) {
    await writeFile(join(etc, name), content);
    await chmod(join(etc, name), 0o644);
  }
  const inEtc = (await readdir('/etc')).filter((name) => !own.has(name));
  const inRoot = (await readdir('/')).filter((name) => name !== 'etc');
  await Promise.all([
    ...inEtc.map((name) => symlink(join(node, 'etc', name), join(etc, name))),
    ...inRoot.map((name) => symlink(join('/', name), join(node, name))),
  ]);
}

/** Succeeds if the directory does not exist. */
export async function removeTaskEtc(taskId: string): Promise<void> {
  const mountPoint = join(ROOT, taskId, 'node', 'etc');
  // Fails, before anything is deleted, should the node's /etc ever be mounted there in this namespace.
  if (existsSync(mountPoint)) await rmdir(mountPoint);
  await rm(join(ROOT, taskId), { recursive: true, force: true });
}

/**
 * Wraps `argv` to run with the task's /etc. Needs root and a private mount namespace. Tasks of 0.1.0 have no such /etc.
 */
export function withTaskEtc(taskId: string, mountCommand: string, argv: readonly string[]): string[] {
  const directory = join(ROOT, taskId);
  return existsSync(directory)
    ? ['/bin/sh', '-c', MOUNT_SCRIPT, mountCommand, directory, ...argv]
    : [...argv];
}
