/** The role, stacks and lifetime of a token or certificate, as flags and as text. */
import { type Authority, roles } from '../../../model/access/caller.ts';
import type { IdentityTerms } from '../../../model/access/identity.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { parseTime } from '../../flags/time.ts';
import { FlagReader, unwrap } from '../../flags/values.ts';

/** Omits what was not given, since an older daemon rejects these parameters. */
export function termsOf(command: SwarmdCommand, nowMs: number): Partial<IdentityTerms> {
  const flags = new FlagReader(command.opts());
  const role = flags.oneOf('role', roles);
  const stacks = flags.list('stack').flatMap((patterns) => patterns.split(','));
  const expires = flags.text('expires');
  return {
    ...(role === undefined ? {} : { role }),
    ...(stacks.length === 0 ? {} : { stacks }),
    ...(expires === undefined ? {} : { ttlMs: lifetimeOf(command, expires, nowMs) }),
  };
}

/** The value of `--expires`, a duration or a time, in milliseconds from now. */
export function lifetimeOf(command: SwarmdCommand, text: string, nowMs: number): number {
  const ttlMs = /^\d{4}-/.test(text)
    ? parseTime(command, '--expires', text, nowMs) - nowMs
    : unwrap('expires', parseDurationMs(text, 'with days'));
  if (ttlMs < 1_000) throw new UsageError('--expires must be at least a second from now', fullName(command));
  return Math.ceil(ttlMs);
}

/** As in "grants the role deployer in shop until 2026-03-01T14:05:00.000Z". */
export function grantText({
  role,
  stacks,
  expiresAt,
}: Authority & { readonly expiresAt: number | null }): string {
  const scope = stacks === null ? '' : ` in ${stacks.join(', ')}`;
  const end = expiresAt === null ? 'it is removed' : new Date(expiresAt).toISOString();
  return `grants the role ${role}${scope} until ${end}`;
}
