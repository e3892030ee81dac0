/** Reads a service's `deploy` section and the older service-level keys with the same meaning. */
import type { Result } from '../../../base/result.ts';
import {
  defaultAutoscaleConfig,
  defaultPlacement,
  defaultRebalanceConfig,
  defaultScheduleConfig,
  defaultRestartPolicy,
  defaultUpdateConfig,
} from '../../../model/defaults.ts';
import type {
  AffinityTerm,
  AutoscaleConfig,
  EndpointSpec,
  Placement,
  RebalanceConfig,
  ScheduleConfig,
  ResourceAmount,
  ResourceRequirements,
  RestartPolicy,
  ServiceMode,
  TaskSpec,
  UpdateConfig,
  UseTarget,
} from '../../../model/spec.ts';
import { parseConstraint, spreadKeyProblem } from '../../../model/placement/constraint.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import {
  bool,
  bytes,
  checkKeys,
  choice,
  compact,
  decimal,
  durationMs,
  get,
  integer,
  mapping,
  nanoCpus,
  optional,
  itemsOf,
  text,
  warn,
  wrongKind,
} from '../yaml/reader.ts';
import { parseBytes, parseNanoCpus, parseUtilizationTarget } from '../../../model/quantities.ts';
import { readSwap } from './engine.ts';
import {
  deployKeys,
  limitsKeys,
  affinityKeys,
  autoscaleKeys,
  placementKeys,
  rebalanceKeys,
  scheduleKeys,
  reservationsKeys,
  resourcesKeys,
  restartKeys,
  rollbackKeys,
  updateKeys,
} from './keys.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { readBackoff, taskCount } from './rollout.ts';
import { readPlacementRules } from './placement/rules.ts';

/** The deploy mapping of a service (empty when absent), its keys checked. */
export function deploySection(service: MappingNode, path: string, context: LoadContext): MappingNode {
  const node = service.entries.get('deploy');
  if (node === undefined) return { kind: 'mapping', entries: new Map(), mark: service.mark, tag: '' };
  const deploy = mapping(node.value, `${path}.deploy`);
  checkKeys(deploy, `${path}.deploy`, deployKeys, context.warnings);
  return deploy;
}

const MODES = ['replicated', 'global', 'replicated-job', 'global-job'] as const;

/**
 * `deploy.mode` with `deploy.replicas` (or `scale`). `defaultReplicas` applies to a replicated service that sets
 * neither.
 */
export function readMode(
  service: MappingNode,
  deploy: MappingNode,
  path: string,
  defaultReplicas: number,
): ServiceMode {
  const kind = optional(deploy, `${path}.deploy`, 'mode', choice(MODES)) ?? 'replicated';
  const replicas =
    optional(deploy, `${path}.deploy`, 'replicas', integer(0)) ??
    optional(service, path, 'scale', integer(0));
  const jobOptions: { indexed?: true; gang?: true } = {};
  for (const option of ['indexed', 'gang'] as const) {
    const key = `x-${option}`;
    if (optional(deploy, `${path}.deploy`, key, bool) !== true) continue;
    if (kind !== 'replicated-job')
      throw composeError(
        deploy.entries.get(key)?.mark ?? deploy.mark,
        `${path}.deploy.${key} requires mode replicated-job`,
      );
    jobOptions[option] = true;
  }
  if (kind === 'replicated') return { kind, replicas: replicas ?? defaultReplicas };
  if (kind === 'replicated-job') {
    const maxConcurrent = optional(deploy, `${path}.deploy`, 'x-max-concurrent', integer(0));
    return {
      kind,
      maxConcurrent: maxConcurrent ?? replicas ?? 1,
      totalCompletions: replicas ?? 1,
      ...jobOptions,
    };
  }
  if (replicas === undefined) return { kind };
  const entry = deploy.entries.get('replicas') ?? service.entries.get('scale');
  throw composeError(
    entry?.mark ?? deploy.mark,
    `${path}.deploy.replicas cannot be used with mode ${kind}: it runs one task on each node`,
  );
}

export function readEndpointMode(deploy: MappingNode, path: string): EndpointSpec['mode'] {
  return optional(deploy, `${path}.deploy`, 'endpoint_mode', choice(['vip', 'dnsrr'])) ?? 'vip';
}

/** `deploy.x-session-affinity`; absent means that any task may get any connection. */
export function readSessionAffinity(deploy: MappingNode, path: string): EndpointSpec['sessionAffinity'] {
  return optional(deploy, `${path}.deploy`, 'x-session-affinity', choice(['none', 'client-ip']));
}

/** `update_config` or `rollback_config`. */
export function readUpdateConfig(
  deploy: MappingNode,
  path: string,
  key: 'update_config' | 'rollback_config',
  context: LoadContext,
): UpdateConfig {
  const at = `${path}.deploy.${key}`;
  const node = get(deploy, key);
  if (node === undefined) return defaultUpdateConfig;
  const config = mapping(node, at);
  checkKeys(config, at, key === 'update_config' ? updateKeys : rollbackKeys, context.warnings);
  const actions: readonly UpdateConfig['failureAction'][] =
    key === 'update_config' ? ['pause', 'continue', 'rollback'] : ['pause', 'continue'];
  return {
    ...defaultUpdateConfig,
    ...compact({
      parallelism: optional(config, at, 'parallelism', integer(0)),
      delayMs: optional(config, at, 'delay', durationMs),
      failureAction: optional(config, at, 'failure_action', choice(actions)),
      monitorMs: optional(config, at, 'monitor', durationMs),
      maxFailureRatio: optional(config, at, 'max_failure_ratio', ratio),
      order: optional(config, at, 'order', choice(['stop-first', 'start-first'])),
      maxSurge: optional(config, at, 'x-max-surge', taskCount),
      maxUnavailable: optional(config, at, 'x-max-unavailable', taskCount),
    }),
  };
}

/** `deploy.x-rebalance`; absent means no rebalancing. */
export function readRebalance(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): RebalanceConfig | undefined {
  const at = `${path}.deploy.x-rebalance`;
  const node = get(deploy, 'x-rebalance');
  if (node === undefined) return undefined;
  const config = mapping(node, at);
  checkKeys(config, at, rebalanceKeys, context.warnings);
  return {
    ...defaultRebalanceConfig,
    ...compact({
      maxMoves: optional(config, at, 'max_moves', integer(1)),
      margin: optional(config, at, 'margin', integer(2)),
      cooldownMs: optional(config, at, 'cooldown', durationMs),
    }),
  };
}

/** `deploy.x-schedule`: a cron expression, or a mapping with one. Absent: a job runs at every update. */
export function readSchedule(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): ScheduleConfig | undefined {
  const at = `${path}.deploy.x-schedule`;
  const node = get(deploy, 'x-schedule');
  if (node === undefined) return undefined;
  if (node.kind === 'scalar') return { ...defaultScheduleConfig, cron: text(node, at) };
  const config = mapping(node, at);
  checkKeys(config, at, scheduleKeys, context.warnings);
  const cron = optional(config, at, 'cron', text);
  if (cron === undefined) throw composeError(config.mark, `${at} needs a cron expression: cron: "0 3 * * *"`);
  return {
    ...defaultScheduleConfig,
    cron,
    ...compact({
      timeZone: optional(config, at, 'time_zone', text),
      whenRunning: optional(config, at, 'when_running', choice(['forbid', 'replace'])),
      startDeadlineMs: optional(config, at, 'start_deadline', durationMs),
      suspended: optional(config, at, 'suspended', bool),
    }),
  };
}

/** `deploy.x-autoscale`; absent means no autoscaling. */
export function readAutoscale(
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): AutoscaleConfig | undefined {
  const at = `${path}.deploy.x-autoscale`;
  const node = get(deploy, 'x-autoscale');
  if (node === undefined) return undefined;
  const config = mapping(node, at);
  checkKeys(config, at, autoscaleKeys, context.warnings);
  const max = optional(config, at, 'max', integer(1));
  if (max === undefined)
    throw composeError(config.mark, `${at} needs the maximum number of tasks, such as max: 10`);
  return {
    ...defaultAutoscaleConfig,
    max,
    ...compact({
      min: optional(config, at, 'min', integer(0)),
      cpu: optional(config, at, 'cpu', useTarget(parseNanoCpus)),
      memory: optional(config, at, 'memory', useTarget(parseBytes)),
      rps: optional(config, at, 'rps', decimal),
      concurrency: optional(config, at, 'concurrency', decimal),
      idleAfterMs: optional(config, at, 'idle_after', durationMs),
      growMax: optional(config, at, 'grow_max', integer(1)),
      shrinkMax: optional(config, at, 'shrink_max', integer(1)),
      shrinkAfterMs: optional(config, at, 'shrink_after', durationMs),
    }),
  };
}

function useTarget(parseAmount: (text: string) => Result<number>) {
  return (node: YamlNode, path: string): UseTarget => {
    const target = parseUtilizationTarget(text(node, path), parseAmount);
    if (target.ok) return target.value;
    throw composeError(node.mark, `${path}: ${target.reason}`);
  };
}

function ratio(node: YamlNode, path: string): number {
  const value = decimal(node, path);
  if (value < 0 || value > 1)
    throw composeError(node.mark, `${path} must be between 0 and 1, but is ${value}`);
  return value;
}

/** `deploy.restart_policy`, or `restart` where there is none. */
export function readRestartPolicy(
  service: MappingNode,
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): RestartPolicy {
  const at = `${path}.deploy.restart_policy`;
  const node = get(deploy, 'restart_policy');
  if (node === undefined) {
    return { ...defaultRestartPolicy, ...(optional(service, path, 'restart', readRestartWord) ?? {}) };
  }
  const policy = mapping(node, at);
  checkKeys(policy, at, restartKeys, context.warnings);
  return {
    ...defaultRestartPolicy,
    ...compact({
      condition: optional(policy, at, 'condition', choice(['none', 'on-failure', 'any'])),
      delayMs: optional(policy, at, 'delay', durationMs),
      maxAttempts: optional(policy, at, 'max_attempts', integer(0)),
      windowMs: optional(policy, at, 'window', durationMs),
      backoff: readBackoff(policy, at, context),
    }),
  };
}

function readRestartWord(node: YamlNode, path: string): Partial<RestartPolicy> {
  // YAML 1.2 reads an unquoted `no` as a string, but some files say `false`.
  const word = text(node, path);
  const limited = /^on-failure:([0-9]+)$/.exec(word);
  if (limited !== null) return { condition: 'on-failure', maxAttempts: Number(limited[1]) };
  switch (word) {
    case '':
    case 'no':
    case 'false':
      return { condition: 'none' };
    case 'always':
    case 'unless-stopped':
      return { condition: 'any' };
    case 'on-failure':
      return { condition: 'on-failure' };
    default:
      throw wrongKind(node, path, 'no, always, unless-stopped, on-failure or on-failure:N');
  }
}

/** `deploy.resources`, with the service's `cpus`, `mem_limit`, `mem_reservation` and `pids_limit` as fallbacks. */
export function readResources(
  service: MappingNode,
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): ResourceRequirements {
  const at = `${path}.deploy.resources`;
  const resources = mapping(get(deploy, 'resources') ?? emptyOf(deploy), at);
  checkKeys(resources, at, resourcesKeys, context.warnings);
  const limitsNode = mapping(get(resources, 'limits') ?? emptyOf(resources), `${at}.limits`);
  const reservedNode = mapping(get(resources, 'reservations') ?? emptyOf(resources), `${at}.reservations`);
  checkKeys(limitsNode, `${at}.limits`, limitsKeys, context.warnings);
  checkKeys(reservedNode, `${at}.reservations`, reservationsKeys, context.warnings);
  const memoryBytes =
    optional(limitsNode, `${at}.limits`, 'memory', bytes) ?? optional(service, path, 'mem_limit', bytes);
  const limits: ResourceAmount = compact({
    nanoCpus:
      optional(limitsNode, `${at}.limits`, 'cpus', nanoCpus) ?? optional(service, path, 'cpus', nanoCpus),
    memoryBytes,
    ...readSwap(service, path, memoryBytes, context),
    pids: positive(
      optional(limitsNode, `${at}.limits`, 'pids', integer(-1)) ??
        optional(service, path, 'pids_limit', integer(-1)),
    ),
  });
  const reservations: ResourceAmount = compact({
    nanoCpus: optional(reservedNode, `${at}.reservations`, 'cpus', nanoCpus),
    memoryBytes:
      optional(reservedNode, `${at}.reservations`, 'memory', bytes) ??
      optional(service, path, 'mem_reservation', bytes),
    generic: optional(reservedNode, `${at}.reservations`, 'generic_resources', readGenericResources),
  });
  return {
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
    ...(Object.keys(reservations).length === 0 ? {} : { reservations }),
  };
}

function emptyOf(near: MappingNode): YamlNode {
  return { kind: 'mapping', entries: new Map(), mark: near.mark, tag: '' };
}

function positive(value: number | undefined): number | undefined {
  return value !== undefined && value > 0 ? value : undefined;
}

function readGenericResources(node: YamlNode, path: string): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const [item, at] of itemsOf(node, path)) {
    const spec = get(mapping(item, at), 'discrete_resource_spec');
    if (spec === undefined)
      throw composeError(item.mark, `${at} needs a discrete_resource_spec with kind and value`);
    const discrete = mapping(spec, at);
    const kind = optional(discrete, at, 'kind', text);
    const value = optional(discrete, at, 'value', integer(1));
    if (kind === undefined || value === undefined)
      throw composeError(spec.mark, `${at} needs kind and value`);
    counts[kind] = value;
  }
  return counts;
}

const readVolumeAffinity = choice(['preferred', 'required']);

/** `deploy.placement`, and `platform` as a requirement on the node. */
export function readPlacement(
  service: MappingNode,
  deploy: MappingNode,
  path: string,
  context: LoadContext,
): Placement {
  const at = `${path}.deploy.placement`;
  const placement = mapping(get(deploy, 'placement') ?? emptyOf(deploy), at);
  checkKeys(placement, at, placementKeys, context.warnings);
  return {
    ...defaultPlacement,
    ...compact({
      constraints: optional(placement, at, 'constraints', readConstraints),
      preferences: optional(placement, at, 'preferences', (node, path) =>
        readPreferences(node, path, context),
      ),
      preferredConstraints: optional(placement, at, 'x-preferred-constraints', readConstraints),
      strategy: optional(placement, at, 'x-strategy', choice(['spread', 'binpack', 'least-used'])),
      volumeAffinity:
        optional(placement, at, 'x-volume-affinity', readVolumeAffinity) ??
        optional(deploy, `${path}.deploy`, 'x-volume-affinity', readVolumeAffinity),
      affinities: optional(placement, at, 'x-affinities', (node, path) =>
        readAffinities(node, path, context),
      ),
      maxReplicasPerNode: optional(placement, at, 'max_replicas_per_node', integer(0)),
      platforms: optional(service, path, 'platform', readPlatform),
      anyOf: optional(placement, at, 'x-any-of', (node, path) =>
        itemsOf(node, path).map((one) => readConstraints(...one)),
      ),
    }),
    ...readPlacementRules(placement, at, context.warnings),
  };
}

/** `deploy.x-when-cut-off`: what a node that is partitioned from all managers does with the tasks. */
export function readWhenCutOff(deploy: MappingNode, path: string): TaskSpec['whenCutOff'] {
  return optional(deploy, `${path}.deploy`, 'x-when-cut-off', choice(['keep', 'stop']));
}

/** A service of this stack is referenced by its key, any other by its full name. */
function readAffinities(node: YamlNode, path: string, context: LoadContext): AffinityTerm[] {
  return itemsOf(node, path).map(([item, at]) => {
    const term = mapping(item, at);
    checkKeys(term, at, affinityKeys, context.warnings);
    const service = optional(term, at, 'service', text);
    const label = optional(term, at, 'label', text);
    if ((service === undefined) === (label === undefined))
      throw composeError(item.mark, `${at} needs either a \`service\` or a \`label\``);
    return {
      kind: optional(term, at, 'kind', choice(['affinity', 'anti-affinity'])) ?? 'affinity',
      ...compact({
        service:
          service === undefined
            ? undefined
            : context.services.has(service)
              ? `${context.stack}_${service}`
              : service,
        label,
        topology: optional(term, at, 'topology', text),
      }),
      required: optional(term, at, 'required', bool) ?? true,
    };
  });
}

function readPlatform(node: YamlNode, path: string): Placement['platforms'] {
  const [os = '', architecture = ''] = text(node, path).split('/');
  if (os === '' || architecture === '') throw wrongKind(node, path, 'os/architecture such as linux/amd64');
  return [{ os, architecture }];
}

/** Returns the constraints as written, after checking their syntax here, where the line is known. */
function readConstraints(node: YamlNode, path: string): string[] {
  return itemsOf(node, path).map(([item, at]) => {
    const constraint = text(item, at);
    const result = parseConstraint(constraint);
    if (!result.ok) throw composeError(item.mark, `${at}: ${result.reason.message}`);
    return constraint;
  });
}

/** A spread over anything but a label has no effect, as in Docker, and produces a warning. */
function readPreferences(node: YamlNode, path: string, context: LoadContext): { spread: string }[] {
  return itemsOf(node, path).flatMap(([item, at]) => {
    const preference = mapping(item, at);
    const spread = optional(preference, at, 'spread', text);
    if (spread === undefined || preference.entries.size !== 1) {
      throw composeError(item.mark, `${at} must be a single \`spread: node.labels.…\``);
    }
    const problem = spreadKeyProblem(spread);
    if (problem === null) return { spread };
    warn(context.warnings, item.mark, at, `ignored: ${problem}`);
    return [];
  });
}
