/** Maps the conditions of a service to what the dashboard shows. */
import type { ScaledView } from '../../cli/output/autoscale.ts';
import type { HealthCondition, ScalingCondition } from '../../model/status/conditions.ts';
import type { Task } from '../../model/objects.ts';
import { scalingConditions, serviceConditionsOf } from '../../model/status/service-conditions.ts';
import type { Finding, Severity } from '../views.ts';

export interface ServiceHealth {
  readonly severity: Severity;
  readonly reason: HealthCondition['reason'] | ScalingCondition['reason'];
  /** A label of one or two words. */
  readonly state: string;
  /** Null if there is nothing to report. */
  readonly finding: Omit<Finding, 'severity' | 'subjects'> | null;
}

const SEVERITIES: Readonly<Record<HealthCondition['type'], Severity>> = {
  Available: 'fine',
  Progressing: 'fine',
  Recovered: 'notice',
  Terminating: 'notice',
  Degraded: 'troubled',
  Unavailable: 'broken',
};

const LABELS: Readonly<Record<HealthCondition['reason'], string>> = {
  Running: 'running',
  Complete: 'complete',
  ScaledToZero: 'scaled to 0',
  Suspended: 'suspended',
  Selecting: 'selecting',
  AwaitingSchedule: 'scheduled',
  Starting: 'starting',
  Updating: 'updating',
  StartingCanaries: 'starting canaries',
  AwaitingPromotion: 'awaiting promotion',
  AnalyzingCanaries: 'analyzing canaries',
  RollingBack: 'rolling back',
  Completing: 'running',
  AwaitingDependency: 'waiting',
  DependencyFailing: 'dependency failing',
  DependencyFailed: 'dependency failed',
  RecentFailures: 'running',
  RolledBack: 'rolled back',
  Unschedulable: 'unschedulable',
  CrashLoop: 'keeps failing',
  TaskFailed: 'failed',
  Restarting: 'restarting',
  SlowStart: 'slow to start',
  Unhealthy: 'unhealthy',
  UpdatePaused: 'update paused',
  RollbackPaused: 'rollback paused',
  LastRunFailed: 'last run failed',
  SelectsNothing: 'selects nothing',
  PortNotExposed: 'port not exposed',
  Removing: 'being removed',
};

/** `tasks` and `nowMs` are used only if the manager is too old to send conditions. */
export function serviceHealth(service: ScaledView, tasks: readonly Task[], nowMs: number): ServiceHealth {
  const [{ type, reason, message, cause = '', hint = '', taskId }] = serviceConditionsOf(
    service,
    tasks,
    [],
    nowMs,
  );
  const { autoscaling } = service;
  const [limit] =
    autoscaling === undefined ? [] : (autoscaling.conditions ?? scalingConditions(service, autoscaling));
  // A newer manager may send codes that these tables lack.
  const waits = reason === 'AwaitingDependency' || reason === 'DependencyFailing';
  const severity = waits ? 'notice' : (SEVERITIES[type] ?? 'notice');
  const state = LABELS[reason] ?? reason;
  if (type === 'Terminating') return { severity, reason, state, finding: null };
  if (limit !== undefined && (severity === 'fine' || severity === 'notice')) {
    const finding = { what: limit.message, why: '', help: limit.hint };
    return { severity: 'troubled', reason: limit.reason, state: 'at its limit', finding };
  }
  const failed = taskId === undefined ? {} : { failedTasks: { [service.id]: taskId } };
  return {
    severity,
    reason,
    state,
    finding: severity === 'fine' ? null : { what: message, why: cause, help: hint, ...failed },
  };
}
