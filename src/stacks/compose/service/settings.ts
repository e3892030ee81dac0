/** Reads the keys of plain settings, by their declarations. */
import { parseBytes, parseNanoCpus, parseUtilizationTarget } from '../../../model/quantities.ts';
import { type Entry, withSetting } from '../../../model/settings/entries.ts';
import type { Options, ValueType } from '../../../model/settings/values.ts';
import { parseTaskCount } from '../../../model/workload/rollout-limits.ts';
import { composeError } from '../compose-error.ts';
import * as yaml from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';

/** `defaults` with the plain settings among `entries` that a service, or a container of a pod, sets. */
export function readSettings<T extends object>(
  entries: readonly Entry[],
  defaults: T,
  service: MappingNode,
  path: string,
  warnings: yaml.Warnings,
): T {
  let result = defaults;
  for (const entry of entries) {
    const { key, value, irregular } = entry;
    if (key === undefined || value === undefined || irregular?.includes('key')) continue;
    const node = nodeAt(service, path, key);
    if (node !== undefined)
      result = withSetting(result, entry, readValue(value, node, `${path}.${key}`, warnings));
  }
  return result;
}

/** The value at a dotted `key`. */
export function nodeAt(parent: MappingNode, path: string, key: string): YamlNode | undefined {
  const dot = key.indexOf('.');
  if (dot < 0) return yaml.get(parent, key);
  return yaml.optional(parent, path, key.slice(0, dot), (node, at) =>
    nodeAt(yaml.mapping(node, at), at, key.slice(dot + 1)),
  );
}

export function valueReader<V>(type: ValueType<V>, warnings: yaml.Warnings): yaml.Reader<V | undefined> {
  return (node, at) => readValue(type, node, at, warnings) as V | undefined;
}

/** Most upper limits are left to the schema. */
function readValue(type: ValueType, node: YamlNode, at: string, warnings: yaml.Warnings): unknown {
  switch (type.kind) {
    case 'boolean':
      return yaml.bool(node, at);
    case 'text':
    case 'non-empty text':
      return yaml.text(node, at);
    case 'bytes':
      return yaml.bytes(node, at);
    case 'cpus':
      return yaml.nanoCpus(node, at);
    case 'integer':
      return yaml.integer(type.min)(node, at);
    case 'number':
      return yaml.decimal(node, at);
    case 'percentage':
      return yaml.percent(node, at);
    case 'duration':
      return yaml.durationMs(node, at);
    case 'choice':
      return yaml.choice(type.choices)(node, at);
    case 'ratio': {
      const ratio = yaml.decimal(node, at);
      if (ratio >= 0 && ratio <= 1) return ratio;
      throw composeError(node.mark, `${at} must be between 0 and 1, but is ${ratio}`);
    }
    case 'task count': {
      const count = parseTaskCount(yaml.text(node, at));
      if (count !== null) return count;
      throw yaml.wrongKind(node, at, 'a whole number or a percentage such as 25%');
    }
    case 'target': {
      const parseAmount = type.of === 'cpus' ? parseNanoCpus : parseBytes;
      return yaml.parsed(parseUtilizationTarget(yaml.text(node, at), parseAmount), node.mark, at);
    }
    case 'list':
      return yaml.textList(node, at);
    case 'map':
      return yaml.textMap(node, at);
    case 'options':
      return readOptions(type, node, at, warnings);
  }
}

function readOptions(type: Options, node: YamlNode, at: string, warnings: yaml.Warnings): unknown {
  const { members, defaults, short } = type;
  if (node.kind === 'scalar' && short !== undefined) {
    const member = members[short];
    if (member === undefined) return yaml.bool(node, at) ? defaults : undefined;
    return { ...defaults, [short]: readValue(member.value, node, at, warnings) };
  }
  const given = yaml.mapping(node, at);
  yaml.checkKeys(given, at, { known: Object.values(members).map(({ key }) => key) }, warnings);
  const result = { ...defaults };
  for (const [field, { key, value, needed }] of Object.entries(members)) {
    const member = yaml.get(given, key);
    if (member !== undefined) result[field] = readValue(value, member, `${at}.${key}`, warnings);
    else if (needed !== undefined && !(field in result))
      throw composeError(given.mark, `${at} needs ${needed}`);
  }
  return result;
}
