/** Reads `x-identity`, `x-disruption-budget`, `x-priority`, `x-backoff` and counts of tasks. */
import { parseTaskCount } from '../../../model/workload/rollout-limits.ts';
import {
  defaultRestartBackoff,
  type DisruptionBudget,
  type IdentityConfig,
  type RestartBackoff,
  type TaskCount,
} from '../../../model/workload/rollout.ts';
import type { LoadContext } from '../load-context.ts';
import {
  bool,
  checkKeys,
  choice,
  compact,
  decimal,
  durationMs,
  get,
  integer,
  mapping,
  optional,
  text,
  wrongKind,
} from '../yaml/reader.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { PRIORITY_MIN } from '../../../model/placement/priority.ts';

export function taskCount(node: YamlNode, path: string): TaskCount {
  const count = parseTaskCount(text(node, path));
  if (count === null) throw wrongKind(node, path, 'a whole number or a percentage such as 25%');
  return count;
}

const start = choice(['ordered', 'parallel']);

/** `deploy.x-identity`: the kind of start, or a mapping. */
export function readIdentity(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): IdentityConfig | undefined {
  const at = `${path}.deploy.x-identity`;
  const node = get(deploy, 'x-identity');
  if (node === undefined) return undefined;
  if (node.kind === 'scalar') return { start: start(node, at) };
  const config = mapping(node, at);
  checkKeys(config, at, { known: ['start', 'first_ordinal', 'partition'] }, context.warnings);
  return {
    start: optional(config, at, 'start', start) ?? 'ordered',
    ...compact({
      firstOrdinal: optional(config, at, 'first_ordinal', integer(0)),
      partition: optional(config, at, 'partition', integer(0)),
    }),
  };
}

export function readDisruptionBudget(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): DisruptionBudget | undefined {
  const at = `${path}.deploy.x-disruption-budget`;
  const node = get(deploy, 'x-disruption-budget');
  if (node === undefined) return undefined;
  const config = mapping(node, at);
  checkKeys(config, at, { known: ['min_available', 'max_unavailable', 'group'] }, context.warnings);
  return compact({
    minAvailable: optional(config, at, 'min_available', taskCount),
    maxUnavailable: optional(config, at, 'max_unavailable', taskCount),
    group: optional(config, at, 'group', text),
  });
}

/** `deploy.x-priority` and `deploy.x-preemption`. The defaults are stored as absent. */
export function readPriority(
  deploy: MappingNode,
  path: string,
): Pick<ServiceSpec, 'priority' | 'preemption'> {
  const priority = optional(deploy, `${path}.deploy`, 'x-priority', integer(PRIORITY_MIN)) ?? 0;
  const preemption = optional(deploy, `${path}.deploy`, 'x-preemption', choice(['lower', 'never']));
  return { ...(priority !== 0 && { priority }), ...(preemption === 'never' && { preemption }) };
}

/** `x-backoff` of a restart policy: a boolean, or a mapping. */
export function readBackoff(
  policy: MappingNode,
  path: string,
  context: LoadContext,
): RestartBackoff | undefined {
  const at = `${path}.x-backoff`;
  const node = get(policy, 'x-backoff');
  if (node === undefined) return undefined;
  if (node.kind === 'scalar') return bool(node, at) ? defaultRestartBackoff : undefined;
  const config = mapping(node, at);
  checkKeys(config, at, { known: ['factor', 'max_delay', 'reset_after'] }, context.warnings);
  return {
    ...defaultRestartBackoff,
    ...compact({
      factor: optional(config, at, 'factor', decimal),
      maxDelayMs: optional(config, at, 'max_delay', durationMs),
      resetAfterMs: optional(config, at, 'reset_after', durationMs),
    }),
  };
}
