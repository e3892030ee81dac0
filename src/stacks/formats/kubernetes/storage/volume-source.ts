/** The storage that pods and PersistentVolumes name alike: paths of the node and NFS. Other storage is refused. */
import type { Mount } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import { nameHash } from '../names.ts';

/** A mount without its target. `readOnly` holds for every mount of it. */
export type Storage = Omit<Mount, 'target'>;

const CLOUD_DISKS = [
  ...['awsElasticBlockStore', 'gcePersistentDisk', 'azureDisk', 'azureFile', 'cinder', 'vsphereVolume'],
  ...['photonPersistentDisk', 'portworxVolume', 'scaleIO', 'storageos', 'flocker'],
];
const DRIVERS = ['csi', 'flexVolume', 'iscsi', 'fc', 'rbd', 'cephfs', 'glusterfs', 'quobyte'];

/** @param options the mount options of a PersistentVolume. */
export function readStorage(owner: Field, stack: StackBuilder, options: readonly string[] = []): Storage {
  const path = owner.get('hostPath');
  if (path !== undefined) return readHostPath(path);
  const nfs = owner.get('nfs');
  if (nfs !== undefined) return nfsVolume(nfs, nfs.required('server'), nfs.required('path'), options, stack);
  const csi = owner.get('csi');
  if (csi?.get('driver')?.text() === 'nfs.csi.k8s.io') {
    const attributes = csi.required('volumeAttributes');
    csi.get('volumeHandle')?.accept();
    return nfsVolume(csi, attributes.required('server'), attributes.required('share'), options, stack);
  }
  const advice =
    "use a PersistentVolumeClaim without a volume, which is kept on a node's disk, or nfs or hostPath";
  for (const key of [...CLOUD_DISKS, ...DRIVERS]) {
    const what = CLOUD_DISKS.includes(key) ? 'attach a cloud disk' : "use Kubernetes' storage drivers";
    const field = owner.get(key);
    if (field !== undefined) throw field.error(`swarmd cannot ${what}; ${advice}`);
  }
  throw owner.error(`names no storage that swarmd knows; ${advice}`);
}

export function readNodePath(owner: Field): string {
  const path = owner.required('path');
  if (!path.text().startsWith('/')) throw path.error('must be an absolute path on the node');
  return path.text();
}

function readHostPath(field: Field): Storage {
  const stated = field.get('type');
  const type =
    stated?.choice([
      '',
      'DirectoryOrCreate',
      'Directory',
      'FileOrCreate',
      'File',
      'Socket',
      'CharDevice',
      'BlockDevice',
    ]) ?? '';
  if (type === 'FileOrCreate') stated?.warn('the file is not created; it must exist on the node');
  const bind = { type: 'bind', source: readNodePath(field), readOnly: false } as const;
  return type === '' || type === 'DirectoryOrCreate' ? { ...bind, bind: { createMountpoint: true } } : bind;
}

function nfsVolume(
  field: Field,
  server: Field,
  path: Field,
  options: readonly string[],
  stack: StackBuilder,
): Storage {
  if (/\.svc(?:\.cluster\.local\.?)?$/.test(server.text()))
    server.warn(
      'the node mounts the share, and does not resolve the names of Services; use an address that it reaches',
    );
  const driverOptions = {
    type: 'nfs',
    o: [`addr=${server.text()}`, ...options].join(','),
    device: `:${path.text()}`,
  };
  return {
    type: 'volume',
    // An engine keeps the options with which a volume was created, so other options need another name.
    source: stack.fullName(`nfs-${nameHash(JSON.stringify(driverOptions))}`),
    readOnly: field.get('readOnly')?.boolean() ?? false,
    volume: { noCopy: true, labels: stack.labels, driver: 'local', driverOptions },
  };
}
