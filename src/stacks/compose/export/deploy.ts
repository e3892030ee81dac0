/** Writes the `deploy` section of a service. */
import { initialReplicas, isAsleep } from '../../../model/autoscale.ts';
import {
  defaultAutoscaleConfig,
  defaultRebalanceConfig,
  defaultRestartPolicy,
  defaultScheduleConfig,
  defaultUpdateConfig,
} from '../../../model/defaults.ts';
import { AUTO_UPDATE_INTERVAL_MS } from '../../../model/follow/auto-update.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../../../model/objects.ts';
import type {
  AutoscaleConfig,
  Placement,
  RebalanceConfig,
  RestartPolicy,
  ScheduleConfig,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
  UseTarget,
} from '../../../model/spec.ts';
import { deviceRequests } from './container.ts';
import { bytes, changed, cpus, duration, type Keys, section, some, unless, without } from './values.ts';
import { type CanaryConfig, defaultCanaryAnalysis } from '../../../model/canary/config.ts';

/** @param isProvider other services use its volumes, which changes the default of its restart condition. */
export function deployKeys(spec: ServiceSpec, isProvider: boolean): Keys | undefined {
  const { task, mode, endpoint, autoscale, autoUpdate, identity, disruptionBudget: budget } = spec;
  const replicas =
    mode.kind === 'replicated' && !isAsleep(spec) && spec.selector === undefined
      ? unless(mode.replicas, initialReplicas(autoscale))
      : undefined;
  return section({
    mode: unless(mode.kind, 'replicated'),
    replicas: mode.kind === 'replicated-job' ? unless(mode.totalCompletions, 1) : replicas,
    labels: without(spec.labels, STACK_LABEL, STACK_IMAGE_LABEL),
    endpoint_mode: unless(endpoint.mode, 'vip'),
    resources: resourceKeys(task),
    restart_policy: restartKeys(task.restart, isProvider),
    update_config: section({ ...updateKeys(spec.update), ...(spec.canary && canaryKeys(spec.canary)) }),
    rollback_config: updateKeys(spec.rollback),
    placement: placementKeys(task.placement),
    'x-max-concurrent':
      mode.kind === 'replicated-job' ? unless(mode.maxConcurrent, mode.totalCompletions) : undefined,
    ...(mode.kind === 'replicated-job' && { 'x-indexed': mode.indexed, 'x-gang': mode.gang }),
    'x-session-affinity': endpoint.sessionAffinity,
    'x-when-cut-off': task.whenCutOff,
    'x-identity': identity && {
      start: identity.start,
      ...section({ first_ordinal: identity.firstOrdinal, partition: identity.partition }),
    },
    'x-disruption-budget': section({
      min_available: budget?.minAvailable,
      max_unavailable: budget?.maxUnavailable,
      group: budget?.group,
    }),
    'x-priority': spec.priority,
    'x-preemption': spec.preemption,
    'x-rebalance': spec.rebalance && rebalanceKeys(spec.rebalance),
    'x-schedule': spec.schedule && scheduleKeys(spec.schedule),
    'x-autoscale': autoscale && autoscaleKeys(autoscale),
    'x-auto-update':
      autoUpdate &&
      (section({ interval: duration(unless(autoUpdate.intervalMs, AUTO_UPDATE_INTERVAL_MS)) }) ?? true),
  });
}

function resourceKeys({
  resources: { limits = {}, reservations = {} },
  container,
}: TaskSpec): Keys | undefined {
  return section({
    limits: section({
      cpus: cpus(limits.nanoCpus),
      memory: bytes(limits.memoryBytes)?.toString(),
      pids: limits.pids,
    }),
    reservations: section({
      cpus: cpus(reservations.nanoCpus),
      memory: bytes(reservations.memoryBytes)?.toString(),
      generic_resources:
        reservations.generic &&
        Object.entries(reservations.generic).map(([kind, value]) => ({
          discrete_resource_spec: { kind, value },
        })),
      devices: deviceRequests(container),
    }),
  });
}

function restartKeys(policy: RestartPolicy, isProvider: boolean): Keys | undefined {
  const { condition, delayMs, maxAttempts, windowMs } = changed(policy, defaultRestartPolicy);
  return section({
    condition: isProvider ? policy.condition : condition,
    delay: duration(delayMs),
    max_attempts: maxAttempts,
    window: duration(windowMs),
    'x-backoff': section({
      factor: policy.backoff?.factor,
      max_delay: duration(policy.backoff?.maxDelayMs),
      reset_after: duration(policy.backoff?.resetAfterMs),
    }),
  });
}

function updateKeys(config: UpdateConfig): Keys | undefined {
  const { parallelism, delayMs, failureAction, monitorMs, maxFailureRatio, order } = changed(
    config,
    defaultUpdateConfig,
  );
  return section({
    parallelism,
    delay: duration(delayMs),
    failure_action: failureAction,
    monitor: duration(monitorMs),
    max_failure_ratio: maxFailureRatio,
    order,
    'x-max-surge': config.maxSurge,
    'x-max-unavailable': config.maxUnavailable,
  });
}

function canaryKeys({ replicas, weight, analysis }: CanaryConfig): Keys {
  const given = analysis && changed(analysis, defaultCanaryAnalysis);
  const limits = section({
    period: duration(given?.periodMs),
    min_requests: given?.requestsMin,
    error_margin: given?.errorMarginPercent,
    latency_ratio: given?.latencyRatioMax,
  });
  return {
    'x-canary': replicas,
    'x-canary-weight': weight,
    'x-canary-analysis': analysis && (limits ?? true),
  };
}

function placementKeys(placement: Placement): Keys | undefined {
  return section({
    constraints: some(placement.constraints),
    preferences: some(placement.preferences),
    max_replicas_per_node: unless(placement.maxReplicasPerNode, 0),
    'x-preferred-constraints': placement.preferredConstraints,
    'x-any-of': placement.anyOf,
    'x-tolerations': placement.tolerations,
    'x-spread-limits': placement.spreadLimits?.map(({ key, maxSkew, minDomains, ignoreEmpty }) =>
      section({ key, max_skew: unless(maxSkew, 1), min_domains: minDomains, ignore_empty: ignoreEmpty }),
    ),
    'x-replica-limits': placement.replicaLimits,
    'x-strategy': placement.strategy,
    'x-volume-affinity': placement.volumeAffinity,
    // A full name means the same whether or not the service is in the file.
    'x-affinities': placement.affinities?.map((term) => changed(term, { kind: 'affinity', required: true })),
  });
}

function rebalanceKeys(config: RebalanceConfig): Keys {
  const { maxMoves, margin, cooldownMs } = changed(config, defaultRebalanceConfig);
  return section({ max_moves: maxMoves, margin, cooldown: duration(cooldownMs) }) ?? {};
}

function scheduleKeys(config: ScheduleConfig): Keys | undefined {
  const { cron, timeZone, whenRunning, startDeadlineMs, suspended } = changed(config, defaultScheduleConfig);
  return section({
    cron,
    time_zone: timeZone,
    when_running: whenRunning,
    start_deadline: duration(startDeadlineMs),
    suspended,
  });
}

function autoscaleKeys(config: AutoscaleConfig): Keys | undefined {
  const { min, max, cpu, memory, growMax, shrinkMax, shrinkAfterMs } = changed(
    config,
    defaultAutoscaleConfig,
  );
  const target = (use: UseTarget | undefined, format: (amount: number | undefined) => unknown): unknown =>
    use?.percent === undefined ? format(use?.amount) : `${use.percent}%`;
  return section({
    min,
    max,
    cpu: target(cpu, cpus),
    memory: target(memory, bytes),
    rps: config.rps,
    concurrency: config.concurrency,
    grow_max: growMax,
    shrink_max: shrinkMax,
    shrink_after: duration(shrinkAfterMs),
    idle_after: duration(config.idleAfterMs),
  });
}
