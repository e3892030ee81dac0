/** Resolves the `user` and groups of a process task on the host. */
import { readFile } from 'node:fs/promises';
import { invalidArgument } from '../../../../base/errors.ts';
import { ok, type Result, refuse } from '../../../../base/result.ts';

export interface ProcessUser {
  readonly uid: number;
  readonly gid: number;
  /** The home directory; empty if the user has no passwd entry. */
  readonly home: string;
}

/**
 * Resolves `user`, `uid`, `user:group` or `uid:gid` against the contents of /etc/passwd and /etc/group. As in container
 * engines, a numeric id needs no entry, and its group then defaults to 0.
 */
export function resolveUser(spec: string, passwd: string, group: string): Result<ProcessUser> {
  const [userPart = '', groupPart] = spec.split(':');
  const entries = passwd.split('\n').map((line) => line.split(':'));
  const numeric = /^\d+$/.test(userPart);
  const entry = entries.find((fields) => (numeric ? fields[2] === userPart : fields[0] === userPart));
  if (entry === undefined && !numeric) return refuse(`user ${userPart} is not in /etc/passwd of this node`);
  const uid = numeric ? Number(userPart) : Number(entry?.[2]);
  const home = entry?.[5] ?? '';
  if (groupPart === undefined) return ok({ uid, gid: Number(entry?.[3] ?? 0), home });
  if (/^\d+$/.test(groupPart)) return ok({ uid, gid: Number(groupPart), home });
  const groupEntry = group
    .split('\n')
    .map((line) => line.split(':'))
    .find((fields) => fields[0] === groupPart);
  if (groupEntry === undefined) return refuse(`group ${groupPart} is not in /etc/group of this node`);
  return ok({ uid, gid: Number(groupEntry[2]), home });
}

/** Resolves a task's user on this node; null if it has none, and runs as the daemon's. */
export async function userOf(spec: string | undefined): Promise<ProcessUser | null> {
  if (spec === undefined || spec === '') return null;
  const [passwd, group] = await Promise.all([textOf('/etc/passwd'), textOf('/etc/group')]);
  const user = resolveUser(spec, passwd, group);
  if (!user.ok) throw invalidArgument(user.reason);
  const own = process.getuid?.() ?? 0;
  if (own !== 0 && user.value.uid !== own) {
    throw invalidArgument(
      `swarmd runs as user ${own} on this node and cannot run tasks as ${spec}; run it as root for that`,
    );
  }
  return user.value;
}

/** Resolves group names or numbers to gids. */
export async function groupIds(names: readonly string[]): Promise<readonly number[]> {
  const entries = (names.length === 0 ? '' : await textOf('/etc/group'))
    .split('\n')
    .map((line) => line.split(':'));
  return names.map((name) => {
    const id = /^\d+$/.test(name) ? name : entries.find((fields) => fields[0] === name)?.[2];
    if (id !== undefined) return Number(id);
    throw invalidArgument(`group ${name} is not in /etc/group of this node`);
  });
}

function textOf(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '');
}
