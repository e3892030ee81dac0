/** A file system with reflinks for a test host. It goes with the host's mount namespace. */
import { join } from 'node:path';
import type { Host } from './hosts.ts';

/** Puts the volumes of the host's engine, which has not started yet, on XFS. */
export async function putVolumesOnXfs(host: Host, megabytes = 512): Promise<void> {
  const directory = join(host.directory, 'engine/data/volumes');
  // Otherwise the engine binds its directory onto itself, which hides the mounts in it.
  const script = `mkdir -p "$2" && mount --bind "$2/.." "$2/.." &&
    truncate -s ${megabytes}M "$1" && mkfs.xfs -q "$1" && mount -o loop "$1" "$2"`;
  await host.run(['sh', '-c', script, 'sh', join(host.directory, 'xfs.img'), directory]);
}
