/** Measures the disks that a build writes to. The engine's data is often on another disk than the node's. */
import { statfs } from 'node:fs/promises';
import { imageEngine, requestText } from '../../worker/images/engine.ts';
import { engineDirectories } from '../../worker/runtime/docker/engine.ts';

export interface Disk {
  readonly path: string;
  readonly sizeBytes: number;
  readonly freeBytes: number;
}

/** The node's `directory`, followed by the directories of a local engine. */
export async function buildPaths(host: string, directory: string, signal: AbortSignal): Promise<string[]> {
  if (!imageEngine(host).isLocal) return [directory];
  const info = JSON.parse(await requestText(host, 'GET', '/info', signal)) as Record<string, unknown>;
  return [directory, ...engineDirectories(info)];
}

/** Omits a path that the daemon cannot see, as when the engine runs in a virtual machine. */
export async function measureDisks(paths: readonly string[]): Promise<Disk[]> {
  const disks = paths.map((path) =>
    statfs(path).then(
      ({ blocks, bavail, bsize }) => [{ path, sizeBytes: blocks * bsize, freeBytes: bavail * bsize }],
      () => [],
    ),
  );
  return (await Promise.all(disks)).flat();
}
