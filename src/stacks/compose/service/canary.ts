/** Reads the keys of canaries in `deploy.update_config`. */
import {
  type CanaryAnalysis,
  type CanaryConfig,
  defaultCanaryAnalysis,
} from '../../../model/canary/config.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import {
  bool,
  checkKeys,
  compact,
  decimal,
  durationMs,
  get,
  integer,
  mapping,
  optional,
  text,
} from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';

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
  const analysis = optional(config, at, 'x-canary-analysis', (value, key) => analysisOf(value, key, context));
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

function percent(node: YamlNode, path: string): number {
  const given = text(node, path);
  const value = /^[0-9]+(?:\.[0-9]+)?%?$/.test(given) ? Number.parseFloat(given) : Infinity;
  if (value > 100) throw composeError(node.mark, `${path} must be a percentage from 0 to 100`);
  return value;
}

function analysisOf(node: YamlNode, path: string, context: LoadContext): CanaryAnalysis | undefined {
  if (node.kind === 'scalar') return bool(node, path) ? defaultCanaryAnalysis : undefined;
  const config = mapping(node, path);
  checkKeys(
    config,
    path,
    { known: ['period', 'min_requests', 'error_margin', 'latency_ratio'] },
    context.warnings,
  );
  return {
    ...defaultCanaryAnalysis,
    ...compact({
      periodMs: optional(config, path, 'period', durationMs),
      requestsMin: optional(config, path, 'min_requests', integer(1)),
      errorMarginPercent: optional(config, path, 'error_margin', percent),
      latencyRatioMax: optional(config, path, 'latency_ratio', decimal),
    }),
  };
}
