/** An image's `VOLUME` gets an anonymous volume, even below a mount, so its files end with the task. */
import { shellWord } from '../../base/shell-word.ts';
import type { ContainerPath } from '../objects.ts';
import { pathInside } from './directories.ts';

/** The most that a task reports. */
export const IMAGE_VOLUMES_MAX = 16;

/** The innermost mount above the path. */
export function mountAbove<T extends { readonly target: string }>(
  mounts: readonly T[],
  path: string,
): T | undefined {
  return mounts
    .filter(({ target }) => pathInside(target, path))
    .sort((a, b) => b.target.length - a.target.length)[0];
}

export function pathText({ path, sidecar }: ContainerPath): string {
  return sidecar === undefined ? path : `${path} in sidecar ${sidecar}`;
}

export function hiddenText(place: ContainerPath): string {
  return `the image's VOLUME ${pathText(place)} is not a part of the mount above it, so its files are in no backup and are deleted with the task`;
}

/** `cp` reaches only the main container. */
function saveCommand({ path, sidecar }: ContainerPath, task: string): string {
  return sidecar === undefined
    ? `"swarmd cp ${shellWord(`${task}:${path}`)} ."`
    : `"swarmd exec -c ${shellWord(sidecar)} ${task} tar -cC ${shellWord(path)} . > FILE"`;
}

/** The new mount replaces the task, hence the order. */
export function mountRemedy(places: readonly ContainerPath[], task: string): string {
  const commands = new Set(places.map((one) => saveCommand(one, task)));
  return `first save the files with a dump or ${[...commands].join(' or ')}, then mount a named volume or a claim at that path and put them back; for scratch data, mount a task volume (x-scope: task), a tmpfs or an emptyDir there`;
}

/** An anonymous volume of a long-running service that is deleted with its task. */
export interface TransientVolume extends ContainerPath {
  readonly serviceId: string;
  readonly service: string;
  /** The nodes whose running tasks have one. */
  readonly nodes: readonly { readonly nodeId: string; readonly hostname: string }[];
  /** The cluster takes backups, so people may believe that they include it. */
  readonly needsWarning: boolean;
}

export function transientWarning(
  all: readonly TransientVolume[],
  namedMax = Infinity,
): { readonly message: string; readonly remedy: string } {
  const names = all.slice(0, namedMax).map((one) => `${pathText(one)} of ${one.service}`);
  const more = all.length > namedMax ? `, and ${all.length - namedMax} more` : '';
  const forms = all.map(({ sidecar }) => ({ path: 'PATH', ...(sidecar && { sidecar: 'SIDECAR' }) }));
  return {
    message: `these anonymous volumes are in no backup, and are deleted with their task: ${names.join(', ')}${more}`,
    remedy: mountRemedy(forms, 'TASK'),
  };
}
