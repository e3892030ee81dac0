/** Finds the paths that a node's tasks write to, and the file systems that hold them (ADR 105). */
import { allMounts } from '../../model/pod.ts';
import type { Mount } from '../../model/spec.ts';
import { isLive } from '../../model/task-state.ts';
import { boundPath } from '../../model/volumes/directories.ts';
import { isSystemPath } from '../../model/volumes/mounts.ts';
import type { LocalTask } from './local-task.ts';

/** These hold no data of tasks, and some are always full. */
const PSEUDO =
  /^(?:autofs|binfmt_misc|bpf|cgroup2?|configfs|debugfs|devpts|devtmpfs|efivarfs|fuse\.lxcfs|fusectl|hugetlbfs|mqueue|nsfs|proc|pstore|ramfs|securityfs|selinuxfs|sysfs|tracefs)$/;
/** Any other type may wait for a server or a program. */
const LOCAL = /^(?:bcachefs|btrfs|exfat|ext[234]|f2fs|jfs|ntfs3|overlay|tmpfs|vfat|xfs|zfs)$/;

export interface FileSystem {
  readonly device: string;
  readonly mountPoint: string;
  readonly isRemote: boolean;
}

/** `engineRoot` is undefined if the engine's files are not on this machine. */
export function writtenPaths(
  tasks: readonly Pick<LocalTask, 'task' | 'status' | 'observed' | 'runtime'>[],
  dataDir: string,
  engineRoot: string | undefined,
): string[] {
  return tasks.flatMap(({ task, status, observed, runtime }) => {
    const isContainer = runtime === 'docker';
    if (task === null || !isLive({ ...task, status }) || (isContainer && engineRoot === undefined)) return [];
    const pathOf = (mount: Mount): string | undefined => {
      const { type, source = '' } = mount;
      if (type !== 'volume') return boundPath(mount);
      if (source === '') return isContainer ? `${engineRoot}/volumes` : undefined;
      return (
        boundPath(mount) ??
        (isContainer ? `${engineRoot}/volumes/${source}/_data` : `${dataDir}/volumes/${source}`)
      );
    };
    const seen = observed === 'unknown' ? [] : (observed?.mounts ?? []);
    return [...allMounts(task.spec), ...seen]
      .flatMap((mount) => (mount.readOnly ? [] : (pathOf(mount) ?? [])))
      .filter((path) => path.startsWith('/') && !isSystemPath(path));
  });
}

/**
 * Each writable file system that holds one of `paths` and none of `watched`, once. The paths have no links.
 * `mountInfo` is the text of /proc/self/mountinfo, which knows the subvolumes of one disk as one device.
 */
export function fileSystemsOf(
  mountInfo: string,
  paths: readonly string[],
  watched: readonly string[],
): FileSystem[] {
  const mounts = new Map(mountInfo.split('\n').flatMap((line) => mountIn(line)));
  const holderOf = (path: string): Mounted | undefined =>
    mounts.get(path) ?? (path.length <= 1 ? undefined : holderOf(path.replace(/\/?[^/]*$/, '') || '/'));
  const taken = new Set(watched.map((path) => holderOf(path)?.device));
  return paths
    .flatMap((path) => holderOf(path) ?? [])
    .filter(({ mayFill }) => mayFill)
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length || (a.mountPoint < b.mountPoint ? -1 : 1))
    .flatMap(({ device, mountPoint, isRemote }) => {
      if (taken.has(device)) return [];
      taken.add(device);
      return { device, mountPoint, isRemote };
    });
}

interface Mounted extends FileSystem {
  readonly mayFill: boolean;
}

/** Of a path in the kernel's lists of mounts. */
export function unescapedPath(path: string): string {
  return path.replaceAll(/\\(\d{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

function mountIn(line: string): [string, Mounted][] {
  const [own = '', ofDevice] = line.split(' - ');
  if (ofDevice === undefined) return [];
  const [device = '', , point = '', options = ''] = own.split(' ').slice(2);
  const [type = '', , deviceOptions = ''] = ofDevice.split(' ');
  const mountPoint = unescapedPath(point);
  const mayFill = !PSEUDO.test(type) && !`${options},${deviceOptions}`.split(',').includes('ro');
  return [[mountPoint, { device, mountPoint, isRemote: !LOCAL.test(type), mayFill }]];
}
