/** Reads the keys of canaries in `deploy.update_config`. */
import type { CanaryConfig } from '../../../model/canary/config.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { get, mapping, optional, percent, text } from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { valueReader } from './settings.ts';
import { canaryAnalysis } from '../../../model/settings/update.ts';
import { compact } from '../../../base/compact.ts';

/** Without `x-canary`, or with 0, there are no canaries. */
export function readCanary(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): CanaryConfig | undefined {
  const at = `${path}.deploy.update_config`;
  const node = get(deploy, 'update_config');
  if (node === undefined) return undefined;
  const config = mapping(node, at);
  const replicas = optional(config, at, 'x-canary', replicasOf);
  const weight = optional(config, at, 'x-canary-weight', percent);
  const analysis = optional(config, at, 'x-canary-analysis', valueReader(canaryAnalysis, context.warnings));
  if (replicas === undefined && (weight ?? analysis) !== undefined)
    throw composeError(node.mark, `${at} has a setting of canaries, but no canaries; add x-canary: 1`);
  return replicas === undefined || replicas === 0
    ? undefined
    : { replicas, ...compact({ weight, analysis }) };
}

function replicasOf(node: YamlNode, path: string): CanaryConfig['replicas'] {
  const given = text(node, path);
  if (given === 'all') return given;
  if (/^[0-9]{1,9}$/.test(given)) return Number(given);
  throw composeError(node.mark, `${path} must be a whole number or "all"`);
}
