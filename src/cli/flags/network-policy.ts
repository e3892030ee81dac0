/** `--allow-from`, `--allow-to` and `--network-policy-optional`. */
import type { NetworkPolicy, PolicyRule } from '../../model/network/network-policy.ts';
import { ANY_RULE, NO_RULE, parsePolicyRule } from '../../model/network/policy-syntax.ts';
import { type SwarmdCommand, UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';
import { compact } from '../../base/compact.ts';

export function addPolicyFlags(command: SwarmdCommand, update: boolean): void {
  const rest = update
    ? `; replaces the rules; ${NO_RULE} for nothing, ${ANY_RULE} for no limit`
    : `; ${NO_RULE} for nothing`;
  command
    .list('--allow-from <rule>', `accept only such connections: web,10.0.0.0/8,port=5432${rest}`)
    .list('--allow-to <rule>', `open only such connections: db,port=5432${rest}`)
    .flag('--network-policy-optional', 'also run, unfiltered, on nodes that cannot enforce these rules');
}

/** A policy that the flags remove is empty, because an update keeps one that is absent. */
export function policyOf(flags: FlagReader, before: NetworkPolicy | undefined): NetworkPolicy | undefined {
  const ingress = rulesOf(flags, 'allow-from', before?.ingress);
  const egress = rulesOf(flags, 'allow-to', before?.egress);
  const optional = flags.bool('network-policy-optional');
  if ((ingress ?? egress) !== undefined)
    return compact({ ingress, egress, optional: (optional ?? before?.optional) || undefined });
  if (optional === true) throw new UsageError('--network-policy-optional needs --allow-from or --allow-to');
  return before && {};
}

function rulesOf(
  flags: FlagReader,
  flag: string,
  before: readonly PolicyRule[] | undefined,
): readonly PolicyRule[] | undefined {
  const texts = flags.list(flag);
  if (texts.length === 0) return before;
  const word = texts.find((text) => text === NO_RULE || text === ANY_RULE);
  if (word === undefined) return texts.map((text) => unwrap(flag, parsePolicyRule(text)));
  if (texts.length > 1) throw new UsageError(`--${flag} ${word} cannot be combined with other rules`);
  return word === NO_RULE ? [] : undefined;
}
