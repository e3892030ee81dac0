/** Reads the keys of `deploy.placement` for tolerations and limits by attribute. */
import type { Placement } from '../../../../model/spec.ts';
import { taintEffects } from '../../../../model/placement/taints.ts';
import { composeError } from '../../compose-error.ts';
import {
  bool,
  checkKeys,
  choice,
  compact,
  integer,
  itemsOf,
  mapping,
  optional,
  text,
  type Warnings,
  writtenText,
} from '../../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../../yaml/tree.ts';

type Rules = Pick<Placement, 'tolerations' | 'spreadLimits' | 'replicaLimits'>;

function required<T>(
  node: MappingNode,
  path: string,
  key: string,
  read: (node: YamlNode, path: string) => T,
): T {
  const value = optional(node, path, key, read);
  if (value === undefined) throw composeError(node.mark, `${path} needs \`${key}\``);
  return value;
}

export function readPlacementRules(placement: MappingNode, path: string, warnings: Warnings): Rules {
  const list = <T>(key: string, known: readonly string[], read: (item: MappingNode, at: string) => T) =>
    optional(placement, path, key, (node, at) =>
      itemsOf(node, at).map(([item, place]) => {
        const entry = mapping(item, place);
        checkKeys(entry, place, { known }, warnings);
        return read(entry, place);
      }),
    );
  return compact({
    tolerations: list('x-tolerations', ['key', 'value', 'effect', 'exclusive'], (item, at) =>
      compact({
        key: optional(item, at, 'key', text),
        value: optional(item, at, 'value', writtenText),
        effect: optional(item, at, 'effect', choice(taintEffects)),
        exclusive: optional(item, at, 'exclusive', bool),
      }),
    ),
    spreadLimits: list('x-spread-limits', ['key', 'max_skew', 'min_domains', 'ignore_empty'], (item, at) =>
      compact({
        key: required(item, at, 'key', text),
        maxSkew: optional(item, at, 'max_skew', integer(1)) ?? 1,
        minDomains: optional(item, at, 'min_domains', integer(1)),
        ignoreEmpty: optional(item, at, 'ignore_empty', bool),
      }),
    ),
    replicaLimits: list('x-replica-limits', ['key', 'max'], (item, at) => ({
      key: required(item, at, 'key', text),
      max: required(item, at, 'max', integer(1)),
    })),
  });
}
