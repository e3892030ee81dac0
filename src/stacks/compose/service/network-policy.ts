/** Reads `x-network-policy`. */
import { didYouMean } from '../../../base/nearest-name.ts';
import {
  ANY_POD,
  ANY_SERVICE,
  type NetworkPolicy,
  type PolicyPeer,
  type PolicyRule,
} from '../../../model/network/network-policy.ts';
import { asRange, isRange, parsePolicyPort } from '../../../model/network/policy-syntax.ts';
import type { LoadContext } from '../load-context.ts';
import {
  bool,
  checkKeys,
  itemsOf,
  mapping,
  mappingWith,
  optional,
  parsed,
  text,
  textList,
  warn,
} from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';

export function readNetworkPolicy(
  service: MappingNode,
  path: string,
  context: LoadContext,
): NetworkPolicy | undefined {
  const policy = optional(service, path, 'x-network-policy', (value, at) => {
    const node = mappingWith(value, at, { known: ['ingress', 'egress', 'optional'] }, context.warnings);
    const rules = (direction: string, key: string): PolicyRule[] | undefined =>
      optional(node, at, direction, itemsOf)?.map(([item, place]) =>
        readRule(mapping(item, place), place, key, context),
      );
    return compact({
      ingress: rules('ingress', 'from'),
      egress: rules('egress', 'to'),
      optional: optional(node, at, 'optional', bool),
    });
  });
  return Object.keys(policy ?? {}).length === 0 ? undefined : policy;
}

function readRule(node: MappingNode, path: string, key: string, context: LoadContext): PolicyRule {
  checkKeys(node, path, { known: [key, 'ports'] }, context.warnings);
  return compact({
    peers: optional(node, path, key, itemsOf)?.map(([item, at]) => readPeer(item, at, context)),
    ports: optional(node, path, 'ports', itemsOf)?.map(([item, at]) =>
      parsed(parsePolicyPort(text(item, at)), item.mark, at),
    ),
  });
}

function readPeer(node: YamlNode, path: string, { stack, services, warnings }: LoadContext): PolicyPeer {
  if (node.kind === 'mapping') {
    checkKeys(node, path, { known: ['service', 'cidr', 'except'] }, warnings);
    return compact({
      service: optional(node, path, 'service', text),
      cidr: optional(node, path, 'cidr', (value, at) => asRange(text(value, at))),
      except: optional(node, path, 'except', textList)?.map(asRange),
    });
  }
  const word = text(node, path);
  if (word === ANY_SERVICE || word === ANY_POD) return { service: word };
  if (isRange(word)) return { cidr: asRange(word) };
  // A profile may leave the service out.
  if (!services.has(word))
    warn(
      warnings,
      node.mark,
      path,
      `the stack has no service ${word}; name one outside it as {service: NAME}.${didYouMean(word, services)}`,
    );
  return { service: `${stack}_${word}` };
}
