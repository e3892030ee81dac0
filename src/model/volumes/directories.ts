/**
 * A project's written directories as volumes (ADR 144). On its home machine, a directory is the user's own
 * path. On any other node it is a plain volume of its name.
 */
import { cleanPath } from '../access/grant.ts';
import type { Labels } from '../meta.ts';
import type { ClusterNode } from '../objects.ts';
import { allMounts, mapContainers } from '../pod.ts';
import type { Mount, TaskSpec } from '../spec.ts';
import { bindsDirectory } from '../workload/volumes.ts';
import { isLocalStorage, isNamedVolume, isSystemPath } from './mounts.ts';
import { compact } from '../../base/compact.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import type { Directory, Home } from './home.ts';

export type { Directory, Home };

/** The home of data that was restored for another stack. It is a volume on every node. */
export const NO_HOME: Home = { nodeId: 'none', hostname: '', engineId: '' };

export const FILE_ENTRY = 'file';

/** Leaves room for the suffix of kept data in a file's name. */
export const DATA_NAME_MAX = 230;

/** The file that a node leaves beside a path whose data has moved away. */
export const movedNoteOf = (path: string): string => `${path}.MOVED.txt`;

const SYSTEM_PATHS = [
  /^\/(?:home|media|mnt|opt|root|srv|tmp|usr|var)?$/,
  /^\/home\/[^/]+$|^\/usr\/local$|^\/var\/(?:cache|lib|log|spool|tmp)$/,
  /^\/(?:boot|etc|(?:var\/)?run|(?:usr\/(?:local\/)?)?(?:s?bin|lib(?:32|64|exec)?)|usr\/share)(?:\/|$)/,
  /^\/var\/lib\/(?:containerd|docker|swarmd)(?:\/|$)/,
  /^\/(?:root|home\/[^/]+)\/\.(?:aws|docker|gnupg|kube|ssh)(?:\/|$)/,
];

/** Whether the path belongs to the machine or to an account, and not to an application. */
export function isOfSystem(path: string): boolean {
  const clean = cleanPath(path);
  return isSystemPath(clean) || SYSTEM_PATHS.some((one) => one.test(clean));
}

export function homeAt({ id, description }: Pick<ClusterNode, 'id' | 'description'>): Home {
  return { nodeId: id, hostname: description.hostname, engineId: description.volumes?.engineId ?? '' };
}

/** A reinstalled machine keeps its host name, and a clone its engine's id, so neither is enough. */
export function isSameHome(a: Home, b: Home): boolean {
  return (
    a.nodeId === b.nodeId || (a.engineId !== '' && a.engineId === b.engineId && a.hostname === b.hostname)
  );
}

export function isHome(home: Home | undefined, node?: Pick<ClusterNode, 'id' | 'description'>): boolean {
  return home !== undefined && node !== undefined && isSameHome(home, homeAt(node));
}

/** Undefined where the data is a plain volume. */
export function pathOn(directory: Directory | undefined, node: ClusterNode | undefined): string | undefined {
  return isHome(directory?.home, node) ? directory?.path : undefined;
}

/** A path as a part of a volume's name: `data.db` for `data/db`. */
export function escapedPath(path: string): string {
  return path.replace(/[^A-Za-z0-9/-]/g, (one) => `_${one.charCodeAt(0).toString(16)}_`).replaceAll('/', '.');
}

/** The first mark counts, because the escaped path may have another, as `my_host/db` does. */
const PATH_NAME = /^(.+?)_(bind|files|host)\./;

/** Whether the name stands for a project's path, which a service writes or a remote `up` has sent. */
export function isProjectPathName(name: string): boolean {
  return PATH_NAME.test(name) && !isHostName(name);
}

/** Whether the name stands for a path, unlike that of a declared volume with `o: bind`. */
export function isBindName(name: string): boolean {
  return stackOfBind(name) !== undefined;
}

/** Whether the name stands for a host path that is no directory of a project. */
export function isHostName(name: string): boolean {
  return PATH_NAME.exec(name)?.[2] === 'host';
}

export function stackOfBind(name: string): string | undefined {
  const [, stack, mark] = PATH_NAME.exec(name) ?? [];
  return mark === 'bind' ? stack : undefined;
}

/** The rest of `path` after `directory`; null if it is outside. */
export function pathInside(directory: string, path: string): string | null {
  if (path === directory) return '';
  const prefix = directory === '' ? '' : directory.replace(/\/?$/, '/');
  return path.startsWith(prefix) ? path.slice(prefix.length) : null;
}

export function overlaps(one: string, other: string): boolean {
  return (pathInside(one, other) ?? pathInside(other, one)) !== null;
}

/** The fixed host path of a bind, or of a named volume with `o: bind`. */
export function boundPath(mount: Mount): string | undefined {
  const { type, source = '', volume = {} } = mount;
  if (source.includes('{{')) return undefined;
  if (type === 'bind') return cleanPath(source);
  const isBound = bindsDirectory(volume.driverOptions) && isLocalStorage(volume) && isNamedVolume(mount);
  return isBound ? cleanPath(volume.driverOptions?.['device'] ?? '') : undefined;
}

/** The innermost of the directories that holds the mount's source. */
export function directoryAmong<T extends Pick<Directory, 'path'>>(
  all: readonly T[],
  mount: Mount,
): T | undefined {
  const source = all.length === 0 ? undefined : boundPath(mount);
  if (source === undefined) return undefined;
  return all
    .filter(({ path }) => pathInside(path, source) !== null)
    .sort((a, b) => b.path.length - a.path.length)[0];
}

export function directoryAt({ placement }: TaskSpec, mount: Mount): Directory | undefined {
  return placement.directories && directoryAmong(placement.directories, mount);
}

/** The spec with those of the directories that it mounts; the same object if it has exactly them. */
export function withDirectoriesOf(spec: TaskSpec, offered: readonly Directory[]): TaskSpec {
  const { directories: before, ...placement } = spec.placement;
  if (before === undefined && offered.length === 0) return spec;
  const directories = [...new Set(allMounts(spec).flatMap((one) => directoryAmong(offered, one) ?? []))];
  if (directories.length === 0) return before === undefined ? spec : { ...spec, placement };
  return deepEqual(before, directories) ? spec : { ...spec, placement: { ...placement, directories } };
}

/** The mount as it is away from the directory's home. */
export function volumeMountOf(mount: Mount, { name, path, isFile }: Directory, labels?: Labels): Mount {
  const { target, readOnly, group, volume } = mount;
  const parts = [isFile ? FILE_ENTRY : pathInside(path, boundPath(mount) ?? path), volume?.subpath];
  const subpath = parts.filter(Boolean).join('/') || undefined;
  const options = compact({ noCopy: true, subpath, labels: volume?.labels ?? labels });
  return { type: 'volume', source: name, target, readOnly, ...(group && { group }), volume: options };
}

/** The mount of a path inside `from`, for the same place inside `to`. */
export function rebased(mount: Mount, from: string, to: string): Mount {
  if (from === to) return mount;
  const source = to + (boundPath(mount) ?? from).slice(from.length);
  if (mount.type === 'bind') return { ...mount, source };
  return {
    ...mount,
    volume: { ...mount.volume, driverOptions: { ...mount.volume?.driverOptions, device: source } },
  };
}

export function mapMounts(spec: TaskSpec, change: (mount: Mount) => Mount | Mount[]): TaskSpec {
  return mapContainers(spec, (one) => ({ ...one, mounts: one.mounts.flatMap(change) }));
}

const volumeForms = new WeakMap<TaskSpec, TaskSpec>();

/** The spec with a volume for each mount of a directory. Placement and operations see this form. */
export function asVolumes(spec: TaskSpec): TaskSpec {
  if (spec.placement.directories === undefined) return spec;
  const form =
    volumeForms.get(spec) ??
    mapMounts(spec, (mount) => {
      const directory = directoryAt(spec, mount);
      return directory === undefined ? mount : volumeMountOf(mount, directory);
    });
  volumeForms.set(spec, form);
  return form;
}

/** The named volumes that the mount is, at home or elsewhere. */
export function namedForms(spec: TaskSpec, mount: Mount): Mount[] {
  const directory = directoryAt(spec, mount);
  const away =
    directory === undefined || directory.name === mount.source ? [] : [volumeMountOf(mount, directory)];
  return isNamedVolume(mount) ? [mount, ...away] : away;
}
