/** Task volumes, the owners of volumes, and which archives are unpacked (ADR 76). */
import { allMounts, mapContainers } from '../pod.ts';
import type { Artifact, Mount, TaskSpec } from '../spec.ts';
import { classifyMount } from '../volumes/mounts.ts';

type VolumeOptions = NonNullable<Mount['volume']>;

/** Such a name is safe as a part of a path. */
export const SAFE_VOLUME_NAME = /^[a-zA-Z0-9][\w.-]*$/;

/** The mode of a task volume that sets none: any user of any container can write. */
export const TASK_VOLUME_MODE = 0o777;

/** The settings that belong to a volume, whichever of its mounts states them. */
export const VOLUME_SETTINGS = ['memory', 'uid', 'gid', 'mode'] as const satisfies (keyof VolumeOptions)[];

/** Whether the mount sets its volume's owner or mode. */
export function setsOwner({ volume: { uid, gid, mode } = {} }: Mount): boolean {
  return (uid ?? gid ?? mode) !== undefined;
}

/** Equal for the mounts of one volume within a task; null for other mounts. */
export function volumeKey(mount: Mount): string | null {
  const { kind } = classifyMount(mount);
  return kind === 'named' || kind === 'task-volume' ? `${kind}/${mount.source}` : null;
}

/** Repeats on every mount of a volume the settings that any of them states. */
export function withVolumeSettings(spec: TaskSpec): TaskSpec {
  const settings = new Map<string | null, VolumeOptions>();
  for (const mount of allMounts(spec)) {
    const key = volumeKey(mount);
    for (const name of key === null ? [] : VOLUME_SETTINGS) {
      const value = mount.volume?.[name];
      if (value !== undefined) settings.set(key, { ...settings.get(key), [name]: value });
    }
  }
  if (settings.size === 0) return spec;
  const completed = (mount: Mount): Mount => {
    const shared = settings.get(volumeKey(mount));
    return shared === undefined ? mount : { ...mount, volume: { ...mount.volume, ...shared } };
  };
  return mapContainers(spec, (container) => ({ ...container, mounts: container.mounts.map(completed) }));
}

/** The last part of an artifact's path or URL. */
export function artifactName({ source }: Artifact): string {
  const path = /^https?:/.test(source) ? (URL.parse(source)?.pathname ?? '') : source.replace(/^config:/, '');
  return path.split('/').findLast((part) => part !== '') ?? 'file';
}

/**
 * Whether the artifact asks for zip, bzip2 or xz to be unpacked. That takes `unpack: true` and the usual suffix, because
 * programs run such files as they are: a jar is a zip archive.
 */
export function unpacksByName(artifact: Artifact): boolean {
  return artifact.unpack === true && /\.(?:zip|bz2|tbz2?|xz|txz)$/i.test(artifactName(artifact));
}

/** Whether these options of the local driver make a directory of the host the volume. */
export function bindsDirectory({ device = '', o = '' }: Readonly<Record<string, string>> = {}): boolean {
  return device.startsWith('/') && o.split(',').some((one) => /^r?bind$/.test(one));
}
