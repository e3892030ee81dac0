/** The flags for taints, tolerations, limits by attribute and alternative constraints. */
import type { Placement } from '../../model/spec.ts';
import type { ReplicaLimit, SpreadLimit } from '../../model/placement/spread.ts';
import {
  type Taint,
  taintEffects,
  tolerates,
  type Toleration,
  tolerationText,
} from '../../model/placement/taints.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader, withAdded } from './values.ts';
import { compact } from '../../base/compact.ts';

function parseToleration(flag: string, text: string): Toleration {
  const [, key, value, written, exclusive] =
    /^([^=:,]+)(?:=([^:,]*))?(?::([^,]*))?(,exclusive)?$/.exec(text) ?? [];
  const effect = taintEffects.find((one) => one === written);
  if (key === undefined || effect !== written)
    throw new UsageError(
      `--${flag}: "${text}" is not KEY[=VALUE][:EFFECT]; the effects are ${taintEffects.join(', ')}`,
    );
  return compact({
    key: key === '*' ? undefined : key,
    value,
    effect,
    exclusive: exclusive ? true : undefined,
  });
}

function parseTaint(text: string): Taint {
  const { key, value = '', effect = 'no-schedule', exclusive } = parseToleration('taint-add', text);
  if (key === undefined || exclusive !== undefined)
    throw new UsageError(`--taint-add: "${text}" is not KEY[=VALUE][:EFFECT]`);
  return { key, value, effect };
}

/** Applies `--taint-rm` and `--taint-add`. A new taint replaces one with the same key and effect. */
export function changeTaints(flags: FlagReader, before: readonly Taint[]): Taint[] {
  const kept = flags.without('taint', before, (text) => {
    const removed = parseToleration('taint-rm', text);
    return (taint) => tolerates(removed, taint);
  });
  const all = [...kept, ...flags.list('taint-add').map(parseTaint)];
  return [...new Map(all.map((taint) => [`${taint.key}:${taint.effect}`, taint])).values()];
}

/** The key and the numbers of a limit. */
function parseLimit(flag: string, text: string, names: readonly string[]): [string, (number | undefined)[]] {
  const pairs = commaPairs(flag, text);
  const key = pairs.get('key');
  const isValid = [...pairs].every(
    ([name, value]) => name === 'key' || (names.includes(name) && /^[1-9]\d{0,8}$/.test(value)),
  );
  if (key === undefined || !isValid)
    throw new UsageError(
      `--${flag}: "${text}" is not key=KEY,${names.map((name) => `${name}=N`).join(',')}, with N from 1`,
    );
  return [key, names.map((name) => (pairs.has(name) ? Number(pairs.get(name)) : undefined))];
}

function parseSpreadLimit(flag: string, text: string): SpreadLimit {
  const rest = text.replace(/,ignore-empty(?=,|$)/, '');
  const [key, [maxSkew = 1, minDomains]] = parseLimit(flag, rest, ['max-skew', 'min-domains']);
  return compact({ key, maxSkew, minDomains, ignoreEmpty: rest === text ? undefined : true });
}

function parseReplicaLimit(flag: string, text: string): ReplicaLimit {
  const [key, [max]] = parseLimit(flag, text, ['max']);
  if (max === undefined) throw new UsageError(`--${flag}: "${text}" needs max=N`);
  return { key, max };
}

/** How the entries of one list are parsed, and identified for replacement and removal. */
interface ListFlag<T> {
  readonly name: string;
  readonly parse: (flag: string, text: string) => T;
  readonly idOf: (entry: T) => string;
  readonly removedId?: (text: string) => string;
}

function changed<T>(flags: FlagReader, list: ListFlag<T>, before: readonly T[] = []): T[] | undefined {
  const { name, parse, idOf, removedId = (text) => idOf(parse(`${name}-rm`, text)) } = list;
  const kept = flags.without(name, before, (text) => {
    const removed = removedId(text);
    return (entry) => idOf(entry) === removed;
  });
  const added = flags.added(name, parse);
  const all = withAdded(kept, added, idOf);
  return all.length === 0 ? undefined : all;
}

const byKey = {
  idOf: ({ key }: { readonly key: string }): string => key,
  removedId: (text: string): string => /(?:^|,)key=([^,]*)/.exec(text)?.[1] ?? text,
};

const alternatives: ListFlag<readonly string[]> = {
  name: 'any-of',
  parse: (_flag, text) => text.split('&&').map((one) => one.trim()),
  idOf: (list) => list.join('&&'),
};

const tolerations: ListFlag<Toleration> = {
  name: 'toleration',
  parse: parseToleration,
  idOf: (one) => tolerationText({ ...one, exclusive: false }),
};

/** Applies the flags of {@link ruleLists} to `before`. */
export function changeRules(flags: FlagReader, before: Placement): Placement {
  return compact({
    ...before,
    anyOf: changed(flags, alternatives, before.anyOf),
    tolerations: changed(flags, tolerations, before.tolerations),
    spreadLimits: changed<SpreadLimit>(
      flags,
      { name: 'spread-limit', parse: parseSpreadLimit, ...byKey },
      before.spreadLimits,
    ),
    replicaLimits: changed<ReplicaLimit>(
      flags,
      { name: 'replica-limit', parse: parseReplicaLimit, ...byKey },
      before.replicaLimits,
    ),
  });
}
