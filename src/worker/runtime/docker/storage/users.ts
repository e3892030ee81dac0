/** Reads a container's `User`, which is `USER` or `USER:GROUP` with names or numbers. */
import { resolveUser } from '../../process/sandbox/user.ts';

export interface UserIds {
  readonly uid: number;
  readonly gid: number;
}

export function isRootUser(user: string): boolean {
  return /^(?:0|root|)(?::|$)/.test(user);
}

/** Null unless it is `UID:GID`, which needs no file of the image. */
export function numericUser(user: string): UserIds | null {
  return /^\d+:\d+$/.test(user) ? imageUser(user, '', '') : null;
}

/** Null if the image has no such user. `passwd` and `group` are the texts of its files. */
export function imageUser(user: string, passwd: string, group: string): UserIds | null {
  const found = resolveUser(user, passwd, group);
  return found.ok ? { uid: found.value.uid, gid: found.value.gid } : null;
}
