/** The options of mounts that only the engine's short forms take. */
import type { Mount } from '../spec.ts';

/** Options that concern only the tmpfs itself. Others, such as `bind`, would make it another kind of mount. */
export const TMPFS_OPTION =
  /^(?:(?:no)?(?:exec|suid|dev|(?:dir|rel|strict)?atime)|a?sync|dirsync|[ug]id=\d{1,10}|size=\d{1,3}%|nr_(?:inodes|blocks)=\d{1,12}[kmgKMG]?)$/;

export function hasShortOptions({ bind, tmpfs }: Mount): boolean {
  return (bind?.selinux ?? tmpfs?.options) !== undefined;
}

/** The options of a tmpfs as `mount -o` takes them, without `ro`. */
export function tmpfsOptions({ tmpfs = {} }: Mount): string[] {
  return [
    ...(tmpfs.sizeBytes === undefined ? [] : [`size=${tmpfs.sizeBytes}`]),
    ...(tmpfs.mode === undefined ? [] : [`mode=${tmpfs.mode.toString(8)}`]),
    ...(tmpfs.options ?? []),
  ];
}

/** The mount as a node below level 8 can have it. */
export function withoutShortOptions(mount: Mount): Mount {
  if (!hasShortOptions(mount)) return mount;
  const {
    bind: { selinux: _selinux, ...bind } = {},
    tmpfs: { options: _options, ...tmpfs } = {},
    ...rest
  } = mount;
  return {
    ...rest,
    ...(Object.keys(bind).length > 0 && { bind }),
    ...(Object.keys(tmpfs).length > 0 && { tmpfs }),
  };
}
