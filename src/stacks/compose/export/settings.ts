/** Writes the keys of plain settings, by their declarations. A setting that has its default is undefined. */
import { defaultContainerSpec, defaultServiceSpec } from '../../../model/defaults.ts';
import {
  containerEntries,
  type Entry,
  inOrder,
  serviceEntries,
  valueAt,
} from '../../../model/settings/entries.ts';
import type { Options, ValueType } from '../../../model/settings/values.ts';
import type { ContainerSpec, ServiceSpec, UseTarget } from '../../../model/spec.ts';
import { bytes, changed, cpus, duration, type Keys, section, unless } from './values.ts';

/** The keys of the mapping at `prefix`, such as `deploy.`, without those of the container. */
export function plainKeys(spec: ServiceSpec, prefix: string): Keys {
  return keysOf(serviceEntries, spec, defaultServiceSpec, prefix);
}

export function plainContainerKeys(spec: ContainerSpec): Keys {
  return keysOf(containerEntries, spec, defaultContainerSpec, '');
}

/** Puts the keys into a reading order. Those that it does not list come last. */
export function ordered(order: string, keys: Keys): Keys {
  return Object.fromEntries(inOrder(Object.entries(keys), order, ([key]) => key));
}

function keysOf(entries: readonly Entry[], spec: object, defaults: object, prefix: string): Keys {
  const keys: Record<string, unknown> = {};
  for (const { path, key, value, irregular } of entries) {
    if (value === undefined || irregular?.includes('key')) continue;
    if (key?.startsWith(prefix) && !key.includes('.', prefix.length))
      keys[key.slice(prefix.length)] = written(value, unless(valueAt(spec, path), valueAt(defaults, path)));
  }
  return keys;
}

/** A value in the notation of compose files. */
export function written(type: ValueType, value: unknown): unknown {
  if (value === undefined) return undefined;
  if (type.kind === 'duration') return duration(value as number);
  if (type.kind === 'bytes') return bytes(value as number);
  if (type.kind === 'cpus') return cpus(value as number);
  if (type.kind === 'options') return optionKeys(type, value as Keys);
  if (type.kind !== 'target') return value;
  const { percent, amount } = value as UseTarget;
  return percent === undefined ? written({ kind: type.of }, amount) : `${percent}%`;
}

function optionKeys({ members, defaults, short, exportsDefaults }: Options, options: Keys): unknown {
  const given = exportsDefaults ? options : changed(options, defaults);
  const keys = Object.entries(members).map(
    ([field, { key, value }]) => [key, written(value, given[field])] as const,
  );
  return section(Object.fromEntries(keys)) ?? (short === 'boolean' ? true : {});
}
