/** Keeps what Docker's API cannot say of volumes and files through an update. */
import type { ConfigId, SecretId } from '../../../model/ids.ts';
import type { ContainerSpec, FileReference, Mount } from '../../../model/spec.ts';
import { compact } from './values.ts';

type Use = FileReference<SecretId | ConfigId>;

/** Docker's clients see a file in a directory by its whole path. */
export function wholeFile({ file, directory }: Use): Use['file'] {
  return directory === undefined ? file : { ...file, name: `${directory.replace(/\/+$/, '')}/${file.name}` };
}

/** A volume keeps its settings while its name stays. */
export function withStoredStorage(spec: ContainerSpec, stored: ContainerSpec | undefined): ContainerSpec {
  if (stored === undefined) return spec;
  return {
    ...spec,
    mounts: spec.mounts.map((mount) => restoredMount(mount, stored.mounts)),
  };
}

function restoredMount(sent: Mount, stored: readonly Mount[]): Mount {
  const same = stored.filter(({ type, source }) => type === sent.type && source === sent.source);
  const before = same.find(({ target }) => target === sent.target) ?? same[0];
  const group = sent.type === 'bind' && sent.readOnly ? undefined : before?.group;
  const mount = group === undefined ? sent : { ...sent, group };
  const { bind, tmpfs } = before?.target === mount.target ? before : mount;
  if (bind?.selinux !== undefined) return { ...mount, bind: { ...mount.bind, selinux: bind.selinux } };
  if (tmpfs?.options !== undefined) return { ...mount, tmpfs: { ...mount.tmpfs, options: tmpfs.options } };
  const { scope, memory, uid, gid, mode } = before?.volume ?? {};
  const kept = compact<Pick<NonNullable<Mount['volume']>, 'scope' | 'memory' | 'uid' | 'gid' | 'mode'>>({
    scope,
    memory,
    uid,
    gid,
    mode,
  });
  return Object.keys(kept).length === 0 ? mount : { ...mount, volume: { ...mount.volume, ...kept } };
}
