/**
 * Classifies a mount: what kind of data it has, how long the data lasts, where it is, and what its name
 * depends on. Other code reads these facts from {@link classifyMount}, and does not work them out from the
 * mount's fields.
 */
import { assertNever } from '../../base/assert.ts';
import type { Mount } from '../container-spec.ts';

export interface MountClass {
  readonly kind: 'named' | 'anonymous' | 'task-volume' | 'bind' | 'tmpfs' | 'image';
  /**
   * - `task`: the data ends with the task.
   * - `slot`: the slot's next task takes the data over, if the service has the trait `keepsAnonymousVolumes`.
   * - `unlimited`: the data stays until someone removes it.
   */
  readonly lifetime: 'task' | 'slot' | 'unlimited';
  /**
   * - `node`: the data is stored on the task's node.
   * - `driver`: a plugin or a file system of its own, such as NFS or tmpfs, provides the volume on any node.
   * - `none`: the mount stores nothing, like a socket or an image.
   */
  readonly locality: 'node' | 'driver' | 'none';
  /**
   * The placeholder in a named volume's source that changes most often. `slot` and `ordinal` both give each
   * replica its own volume, but in slot 0 (a global task, or a job's first) `{{.Task.Slot}}` is the node's
   * id.
   */
  readonly nameDependsOn: 'nothing' | 'ordinal' | 'slot' | 'node' | 'task';
  readonly isWritten: boolean;
}

/** Values of the local driver's `type` option that keep no data on the node. */
const NOT_LOCAL = /^(tmpfs|nfs4?|cifs|smb3|smbfs|ceph|glusterfs|lustre|9p|virtiofs|davfs|fuse(\..*)?)$/;
const SYSTEM_PATH = /\.sock$|^\/(?:dev|proc|sys)(?:\/|$)|^\/etc\/(?:localtime|timezone)$/;

/** The facts about a mount that follow from its spec alone. */
export function classifyMount({ type, source = '', readOnly, volume }: Mount): MountClass {
  const isWritten = !readOnly;
  const nameDependsOn = 'nothing';
  switch (type) {
    case 'volume':
      break;
    case 'bind': {
      const locality = isSystemPath(source) ? 'none' : 'node';
      return { kind: type, lifetime: 'unlimited', locality, nameDependsOn, isWritten };
    }
    case 'tmpfs':
    case 'image':
      return { kind: type, lifetime: 'task', locality: 'none', nameDependsOn, isWritten };
    default:
      return assertNever(type);
  }
  if (volume?.scope === 'task')
    return { kind: 'task-volume', lifetime: 'task', locality: 'node', nameDependsOn, isWritten };
  const locality = volume === undefined || isLocalStorage(volume) ? 'node' : 'driver';
  if (source !== '')
    return {
      kind: 'named',
      lifetime: 'unlimited',
      locality,
      nameDependsOn: nameDependency(source),
      isWritten,
    };
  // Nodes give a lasting name only to the anonymous volumes that have neither a driver nor its options.
  const lifetime = (volume?.driver ?? volume?.driverOptions) === undefined ? 'slot' : 'task';
  return { kind: 'anonymous', lifetime, locality, nameDependsOn, isWritten };
}

/** What the name of a volume with this source depends on. */
export function nameDependency(source: string): MountClass['nameDependsOn'] {
  // A fixed name may contain dots, as in `app.Node.data`.
  if (!source.includes('{{')) return 'nothing';
  if (/\.Task\.(ID|Name)/.test(source)) return 'task';
  if (source.includes('.Node.')) return 'node';
  if (source.includes('.Task.Slot')) return 'slot';
  return source.includes('.Task.Ordinal') ? 'ordinal' : 'nothing';
}

/** Whether a volume with this driver and these options keeps its data on the node. */
export function isLocalStorage({ driver = '', driverOptions }: NonNullable<Mount['volume']>): boolean {
  return (driver === '' || driver === 'local') && !NOT_LOCAL.test(driverOptions?.['type'] ?? '');
}

/** Sockets, the kernel's files and the time zone are often mounted without `ro`, and hold no data. */
export function isSystemPath(path: string): boolean {
  return SYSTEM_PATH.test(path);
}

/** Whether it is a named volume that the next task of the slot would mount too, on any node. */
export function followsSlot({ kind, nameDependsOn }: MountClass): boolean {
  return kind === 'named' && nameDependsOn !== 'node' && nameDependsOn !== 'task';
}

export function isNamedVolume(mount: Mount): boolean {
  return classifyMount(mount).kind === 'named';
}

export function isAnonymousVolume(mount: Mount): boolean {
  return classifyMount(mount).kind === 'anonymous';
}

export function isTaskVolume(mount: Mount): boolean {
  return classifyMount(mount).kind === 'task-volume';
}
