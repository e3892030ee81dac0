/** Converts mounts to and from Docker's format. */
import type { Mount } from '../../../model/spec.ts';
import { DockerError } from '../errors.ts';
import type { DockerMount } from '../schema.ts';
import { compact, omitEmptyObject, omitZero } from './values.ts';
import { omitEmptyList } from '../../../base/compact.ts';

type Volume = NonNullable<Mount['volume']>;
type Bind = NonNullable<Mount['bind']>;
type Tmpfs = NonNullable<Mount['tmpfs']>;

const mountTypes = ['bind', 'volume', 'tmpfs', 'image'] as const;
const foreignTypes: readonly string[] = ['npipe', 'cluster'];
const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'] as const;

export function mountToDocker(mount: Mount): DockerMount {
  return compact<DockerMount>({
    Type: mount.type,
    Source: omitZero(mount.source),
    Target: mount.target,
    ReadOnly: omitZero(mount.readOnly),
    Consistency: omitZero(mount.consistency),
    BindOptions: bindToDocker(mount),
    VolumeOptions: volumeToDocker(mount.volume),
    ImageOptions: undefined,
    TmpfsOptions: omitEmptyObject(
      compact<NonNullable<DockerMount['TmpfsOptions']>>({
        SizeBytes: omitZero(mount.tmpfs?.sizeBytes),
        Mode: omitZero(mount.tmpfs?.mode),
        Options: undefined,
      }),
    ),
    ClusterOptions: undefined,
  });
}

function bindToDocker({ bind, bindPropagation }: Mount): DockerMount['BindOptions'] {
  return omitEmptyObject(
    compact<NonNullable<DockerMount['BindOptions']>>({
      Propagation: bindPropagation,
      NonRecursive: omitZero(bind?.nonRecursive),
      CreateMountpoint: omitZero(bind?.createMountpoint),
      ReadOnlyNonRecursive: omitZero(bind?.readOnlyNonRecursive),
      ReadOnlyForceRecursive: omitZero(bind?.readOnlyForceRecursive),
    }),
  );
}

function volumeToDocker(volume: Volume | undefined): DockerMount['VolumeOptions'] {
  if (volume === undefined) return undefined;
  const driver = omitEmptyObject(
    compact<NonNullable<NonNullable<DockerMount['VolumeOptions']>['DriverConfig']>>({
      Name: omitZero(volume.driver),
      Options: omitEmptyObject(volume.driverOptions),
    }),
  );
  return omitEmptyObject(
    compact<NonNullable<DockerMount['VolumeOptions']>>({
      NoCopy: omitZero(volume.noCopy),
      Labels: omitEmptyObject(volume.labels),
      Subpath: omitZero(volume.subpath),
      DriverConfig: driver,
    }),
  );
}

export function mountFromDocker(mount: DockerMount): Mount {
  const type = mountTypes.find((known) => known === (omitZero(mount.Type) ?? 'bind'));
  if (type === undefined) {
    if (!foreignTypes.includes(mount.Type ?? ''))
      throw new DockerError(400, `invalid MountType: "${mount.Type}"`);
    throw new DockerError(400, `mounts of type ${mount.Type} are not supported by swarmd`);
  }
  const requested = omitZero(mount.BindOptions?.Propagation);
  const bindPropagation = propagations.find((known) => known === requested);
  if (requested !== undefined && bindPropagation === undefined) {
    throw new DockerError(400, `invalid MountPropagation: "${requested}"`);
  }
  rejectUnsupportedOptions(mount);
  return compact<Mount>({
    type,
    source: omitZero(mount.Source),
    target: mount.Target ?? '',
    readOnly: mount.ReadOnly ?? false,
    bindPropagation: type === 'bind' ? bindPropagation : undefined,
    bind: type === 'bind' ? bindFromDocker(mount.BindOptions) : undefined,
    consistency: omitZero(mount.Consistency),
    volume: type === 'volume' ? volumeFromDocker(mount.VolumeOptions) : undefined,
    tmpfs: type === 'tmpfs' ? tmpfsFromDocker(mount.TmpfsOptions) : undefined,
  });
}

/** Rejects options that swarmd would otherwise silently ignore. */
function rejectUnsupportedOptions(mount: DockerMount): void {
  if (omitEmptyList(mount.TmpfsOptions?.Options) !== undefined) {
    throw new DockerError(400, 'TmpfsOptions.Options are not supported by swarmd; use SizeBytes and Mode');
  }
  if (omitZero(mount.ImageOptions?.Subpath) !== undefined) {
    throw new DockerError(400, 'ImageOptions.Subpath is not supported by swarmd; mount the whole image');
  }
}

function bindFromDocker(options: DockerMount['BindOptions'] = {}): Bind | undefined {
  return omitEmptyObject(
    compact<Bind>({
      createMountpoint: omitZero(options.CreateMountpoint),
      nonRecursive: omitZero(options.NonRecursive),
      readOnlyNonRecursive: omitZero(options.ReadOnlyNonRecursive),
      readOnlyForceRecursive: omitZero(options.ReadOnlyForceRecursive),
    }),
  );
}

function volumeFromDocker(options: DockerMount['VolumeOptions'] = {}): Volume | undefined {
  return omitEmptyObject(
    compact<Volume>({
      noCopy: omitZero(options.NoCopy),
      labels: omitEmptyObject(options.Labels),
      driver: omitZero(options.DriverConfig?.Name),
      driverOptions: omitEmptyObject(options.DriverConfig?.Options),
      subpath: omitZero(options.Subpath),
    }),
  );
}

function tmpfsFromDocker(options: DockerMount['TmpfsOptions'] = {}): Tmpfs | undefined {
  return omitEmptyObject(
    compact<Tmpfs>({ sizeBytes: omitZero(options.SizeBytes), mode: omitZero(options.Mode) }),
  );
}
