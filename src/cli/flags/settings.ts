/** Reads the flags of plain settings, by their declarations. */
import {
  parseBytes,
  parseDurationMs,
  parseNanoCpus,
  parseUtilizationTarget,
} from '../../model/quantities.ts';
import { allEntries, valueAt, withSetting } from '../../model/settings/entries.ts';
import type { Member, Options, Scalar, ValueType } from '../../model/settings/values.ts';
import type { Labels, ServiceSpec } from '../../model/spec.ts';
import { parseTaskCount } from '../../model/workload/rollout-limits.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, keyValues, unwrap } from './values.ts';
import { compact } from '../../base/compact.ts';

export function withPlainFlags(flags: FlagReader, before: ServiceSpec): ServiceSpec {
  let spec = before;
  for (const entry of allEntries) {
    const { flag, value, irregular, off, path } = entry;
    if (flag === undefined || value === undefined || irregular?.includes('flag')) continue;
    const isOff = off !== undefined && flags.text(flag.name) === off;
    spec = withSetting(
      spec,
      entry,
      isOff ? undefined : changedValue(flags, flag.name, value, valueAt(spec, path)),
    );
  }
  return spec;
}

/** Applies a flag to the `current` value of a type. */
export function changedSetting<V>(flags: FlagReader, flag: string, type: ValueType<V>, current?: V) {
  return changedValue(flags, flag, type, current) as V | undefined;
}

function changedValue(flags: FlagReader, flag: string, type: ValueType, current: unknown): unknown {
  if (!flags.has(flag) && !flags.changes(flag)) return current;
  const given = flags.text(flag) ?? '';
  switch (type.kind) {
    case 'boolean':
      return flags.bool(flag);
    case 'integer':
      if (given === String(type.min)) return type.min;
      return type.max === undefined ? flags.count(flag) : flags.integer(flag, type.min, type.max);
    case 'duration':
      return flags.durationMs(flag);
    case 'ratio':
      return flags.ratio(flag);
    case 'choice':
      return flags.oneOf(flag, type.choices);
    case 'list':
      return changedList(flags, flag, current as readonly string[] | undefined);
    case 'map':
      return changedMap(flags, flag, current as Labels | undefined);
    case 'options':
      return changedOptions(flag, given, type, current as object | undefined);
    default:
      return parseScalar(flag, given, type) ?? invalid(flag, 'value', given, `a ${type.kind}`);
  }
}

export function changedList(flags: FlagReader, name: string, before: readonly string[] = []): string[] {
  const kept = flags.without(name, before, (text) => (item) => item === text);
  return [...new Set([...kept, ...flags.list(`${name}-add`)]), ...flags.list(name)];
}

function changedMap(flags: FlagReader, name: string, before: Labels = {}): Labels {
  const added = flags.added(name, (flag, text) => Object.entries(keyValues(flag, [text]))).flat();
  return Object.fromEntries([...flags.withoutKeys(name, Object.entries(before), ([key]) => key), ...added]);
}

/** `off`, or a list of `key=value`, `on` and bare values of the short member. */
function changedOptions(flag: string, given: string, type: Options, current: object | undefined): unknown {
  if (given === 'off') return undefined;
  const { defaults, short = 'boolean', replaces } = type;
  const members = Object.entries(type.members).map(([field, member]) => {
    const name = member.key.replaceAll('_', '-');
    return { ...member, field, name, usage: `${name}=${placeholder(member.value)}` };
  });
  const missingIn = (values: object) => members.find(({ field, needed }) => needed && !(field in values));
  const hasOn = short === 'boolean' && !replaces && missingIn(defaults) === undefined;
  const forms = [hasOn ? 'on, off' : 'off', ...members.map(({ usage }) => usage)].join(', ');
  const result: Record<string, unknown> = { ...(replaces ? defaults : (current ?? defaults)) };
  for (const part of given.split(',')) {
    if (hasOn && /^on(=true)?$/.test(part.trim())) continue;
    const [first = '', ...rest] = part.split('=');
    const named = members.find(({ name }) => name === first.trim());
    const member = named ?? members.find(({ field }) => field === short);
    const text = named ? rest.join('=') : first.trim();
    const isOff = member?.off === true && text === 'off';
    const value = member && !isOff ? parseMember(flag, text, member) : undefined;
    if (member !== undefined && (isOff || value !== undefined)) result[member.field] = value;
    else if (member?.value.kind === 'integer')
      throw new UsageError(`--${flag}: "${part}" needs a whole number of ${member.value.min} or more`);
    else invalid(flag, 'option', part, `one of ${forms}`);
  }
  const missing = missingIn(result);
  if (missing === undefined) return compact(result);
  // The example is in the syntax of compose files.
  throw new UsageError(`--${flag} needs ${missing.usage}, ${missing.needed?.split(', such as')[0]}`);
}

function parseMember(flag: string, text: string, { value, digits }: Member): unknown {
  if (digits === undefined) return parseScalar(flag, text, value);
  return digits.test(text) ? Number(text) : undefined;
}

const PLACEHOLDERS: Partial<Record<Scalar['kind'], string>> = {
  duration: 'DURATION',
  percentage: 'PERCENT',
  'task count': 'COUNT',
  'non-empty text': 'NAME',
};

function placeholder(type: Scalar): string {
  if (type.kind === 'target') return type.of === 'cpus' ? '70%' : '300M';
  return type.kind === 'choice' ? type.choices.join('|') : (PLACEHOLDERS[type.kind] ?? 'N');
}

/** Undefined if the text is invalid, unless the type has a more precise error to throw. */
function parseScalar(flag: string, text: string, type: Scalar): unknown {
  switch (type.kind) {
    case 'text':
    case 'non-empty text':
      return text;
    case 'boolean':
      return ['', 'true', 'false'].includes(text) ? text !== 'false' : undefined;
    case 'integer':
      return /^-?\d{1,9}(\.0+)?$/.test(text) && Number(text) >= type.min ? Number(text) : undefined;
    case 'number':
    case 'ratio':
      return /^\d{1,9}(\.\d{1,6})?$/.test(text) ? Number(text) : undefined;
    case 'percentage':
      return parseScalar(flag, text.replace(/%$/, ''), { kind: 'ratio' });
    case 'choice':
      return type.choices.find((choice) => choice === text);
    case 'duration':
      return unwrap(flag, parseDurationMs(text));
    case 'bytes':
      return unwrap(flag, parseBytes(text));
    case 'cpus':
      return unwrap(flag, parseNanoCpus(text));
    case 'target':
      return unwrap(flag, parseUtilizationTarget(text, type.of === 'cpus' ? parseNanoCpus : parseBytes));
    case 'task count':
      return (
        parseTaskCount(text) ?? invalid(flag, 'value', text, 'a whole number or a percentage such as 25%')
      );
  }
}

function invalid(flag: string, noun: string, given: string, expected: string): never {
  throw new UsageError(`--${flag}: invalid ${noun} "${given}": must be ${expected}`);
}
