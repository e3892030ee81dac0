/** Reads the keys of `deploy.placement` for tolerations and limits by attribute. */
import type { Placement } from '../../../model/spec.ts';
import { taintEffects } from '../../../model/placement/taints.ts';
import { composeError } from '../compose-error.ts';
import {
  bool,
  choice,
  fields,
  integer,
  itemsOf,
  optional,
  text,
  type Warnings,
  writtenText,
} from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';

type Rules = Pick<Placement, 'tolerations' | 'spreadLimits' | 'replicaLimits'>;

function missing(node: YamlNode, path: string, key: string): never {
  throw composeError(node.mark, `${path} needs \`${key}\``);
}

export function readPlacementRules(placement: MappingNode, path: string, warnings: Warnings): Rules {
  const items = (key: string) => optional(placement, path, key, itemsOf);
  const toleration = { key: text, value: writtenText, effect: choice(taintEffects), exclusive: bool };
  const spreadLimit = { key: text, maxSkew: integer(1), minDomains: integer(1), ignoreEmpty: bool };
  return compact({
    tolerations: items('x-tolerations')?.map((item) => fields(warnings, toleration)(...item)),
    spreadLimits: items('x-spread-limits')?.map((item) => {
      const { key, ...rest } = fields(warnings, spreadLimit)(...item);
      return { key: key ?? missing(...item, 'key'), maxSkew: 1, ...rest };
    }),
    replicaLimits: items('x-replica-limits')?.map((item) => {
      const { key, max } = fields(warnings, { key: text, max: integer(1) })(...item);
      return { key: key ?? missing(...item, 'key'), max: max ?? missing(...item, 'max') };
    }),
  });
}
