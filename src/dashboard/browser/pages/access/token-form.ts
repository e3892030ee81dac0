/** What the form of a new token asks of the API, and the command that does the same. */
import type { Role } from '../../../../model/access/caller.ts';
import type { ApiParams } from '../../../../model/api.ts';

export interface TokenForm {
  readonly name: string;
  readonly role: Role;
  /** Patterns, separated by commas or spaces. */
  readonly stacks: string;
  /** 0: it never expires. */
  readonly days: number;
}

export function isScopable(role: Role): boolean {
  return role === 'viewer' || role === 'deployer';
}

export function tokenRequest({ name, role, days, ...form }: TokenForm): {
  readonly params: ApiParams<'identity.create'>;
  readonly command: readonly string[];
} {
  const stacks = isScopable(role) ? form.stacks.split(/[\s,]+/).filter(Boolean) : [];
  return {
    params: {
      name: name.trim(),
      role,
      ...(stacks.length === 0 ? {} : { stacks }),
      ...(days === 0 ? {} : { ttlMs: days * 86_400_000 }),
    },
    command: [
      ...['token', 'create', '--name', name.trim() || 'NAME', '--role', role],
      ...(stacks.length === 0 ? [] : ['--stack', stacks.join(',')]),
      ...(days === 0 ? [] : ['--expires', `${days}d`]),
    ],
  };
}
