/** Converts mounts to and from Docker's format. */
import type { Mount } from '../../../model/spec.ts';
import { DockerError } from '../errors.ts';
import type { DockerMount } from '../schema.ts';
import { compact, filled, given, some } from './values.ts';

type Volume = NonNullable<Mount['volume']>;
type Bind = NonNullable<Mount['bind']>;
type Tmpfs = NonNullable<Mount['tmpfs']>;

const mountTypes = ['bind', 'volume', 'tmpfs', 'image'] as const;
const foreignTypes: readonly string[] = ['npipe', 'cluster'];
const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'] as const;

export function mountToDocker(mount: Mount): DockerMount {
  return compact<DockerMount>({
    Type: mount.type,
    Source: given(mount.source),
    Target: mount.target,
    ReadOnly: given(mount.readOnly),
    Consistency: given(mount.consistency),
    BindOptions: bindToDocker(mount),
    VolumeOptions: volumeToDocker(mount.volume),
    ImageOptions: undefined,
    TmpfsOptions: filled(
      compact<NonNullable<DockerMount['TmpfsOptions']>>({
        SizeBytes: given(mount.tmpfs?.sizeBytes),
        Mode: given(mount.tmpfs?.mode),
        Options: undefined,
      }),
    ),
    ClusterOptions: undefined,
  });
}

function bindToDocker({ bind, bindPropagation }: Mount): DockerMount['BindOptions'] {
  return filled(
    compact<NonNullable<DockerMount['BindOptions']>>({
      Propagation: bindPropagation,
      NonRecursive: given(bind?.nonRecursive),
      CreateMountpoint: given(bind?.createMountpoint),
      ReadOnlyNonRecursive: given(bind?.readOnlyNonRecursive),
      ReadOnlyForceRecursive: given(bind?.readOnlyForceRecursive),
    }),
  );
}

function volumeToDocker(volume: Volume | undefined): DockerMount['VolumeOptions'] {
  if (volume === undefined) return undefined;
  const driver = filled(
    compact<NonNullable<NonNullable<DockerMount['VolumeOptions']>['DriverConfig']>>({
      Name: given(volume.driver),
      Options: filled(volume.driverOptions),
    }),
  );
  return filled(
    compact<NonNullable<DockerMount['VolumeOptions']>>({
      NoCopy: given(volume.noCopy),
      Labels: filled(volume.labels),
      Subpath: given(volume.subpath),
      DriverConfig: driver,
    }),
  );
}

export function mountFromDocker(mount: DockerMount): Mount {
  const type = mountTypes.find((known) => known === (given(mount.Type) ?? 'bind'));
  if (type === undefined) {
    if (!foreignTypes.includes(mount.Type ?? ''))
      throw new DockerError(400, `invalid MountType: "${mount.Type}"`);
    throw new DockerError(400, `mounts of type ${mount.Type} are not supported by swarmd`);
  }
  const asked = given(mount.BindOptions?.Propagation);
  const bindPropagation = propagations.find((known) => known === asked);
  if (asked !== undefined && bindPropagation === undefined) {
    throw new DockerError(400, `invalid MountPropagation: "${asked}"`);
  }
  refuseUnknownOptions(mount);
  return compact<Mount>({
    type,
    source: given(mount.Source),
    target: mount.Target ?? '',
    readOnly: mount.ReadOnly ?? false,
    bindPropagation: type === 'bind' ? bindPropagation : undefined,
    bind: type === 'bind' ? bindFromDocker(mount.BindOptions) : undefined,
    consistency: given(mount.Consistency),
    volume: type === 'volume' ? volumeFromDocker(mount.VolumeOptions) : undefined,
    tmpfs: type === 'tmpfs' ? tmpfsFromDocker(mount.TmpfsOptions) : undefined,
  });
}

/** Rejects options that swarmd would otherwise silently ignore. */
function refuseUnknownOptions(mount: DockerMount): void {
  if (some(mount.TmpfsOptions?.Options) !== undefined) {
    throw new DockerError(400, 'TmpfsOptions.Options are not supported by swarmd; use SizeBytes and Mode');
  }
  if (given(mount.ImageOptions?.Subpath) !== undefined) {
    throw new DockerError(400, 'ImageOptions.Subpath is not supported by swarmd; mount the whole image');
  }
}

function bindFromDocker(options: DockerMount['BindOptions'] = {}): Bind | undefined {
  return filled(
    compact<Bind>({
      createMountpoint: given(options.CreateMountpoint),
      nonRecursive: given(options.NonRecursive),
      readOnlyNonRecursive: given(options.ReadOnlyNonRecursive),
      readOnlyForceRecursive: given(options.ReadOnlyForceRecursive),
    }),
  );
}

function volumeFromDocker(options: DockerMount['VolumeOptions'] = {}): Volume | undefined {
  return filled(
    compact<Volume>({
      noCopy: given(options.NoCopy),
      labels: filled(options.Labels),
      driver: given(options.DriverConfig?.Name),
      driverOptions: filled(options.DriverConfig?.Options),
      subpath: given(options.Subpath),
    }),
  );
}

function tmpfsFromDocker(options: DockerMount['TmpfsOptions'] = {}): Tmpfs | undefined {
  return filled(compact<Tmpfs>({ sizeBytes: given(options.SizeBytes), mode: given(options.Mode) }));
}
