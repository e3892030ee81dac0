/**
 * Autoscalers in `autoscaling/v1`, which has only a target for the utilization of CPU.
 * Invariant: a write in this version keeps the other metrics and the `behavior`, which its client cannot see.
 */
import { compact } from '../../../../base/compact.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import { without } from './json.ts';

function cpuPercent(metric: unknown, key: 'target' | 'current'): unknown {
  const isCpu = valueAt(metric, 'resource', 'name') === 'cpu';
  return isCpu ? valueAt(metric, 'resource', key, 'averageUtilization') : undefined;
}

export function autoscalerInV1(autoscaler: Members): Members {
  const percent = (metrics: unknown, key: 'target' | 'current'): unknown =>
    listAt(metrics).flatMap((metric) => cpuPercent(metric, key) ?? [])[0];
  const { metrics, ...spec } = without(membersAt(autoscaler.spec), 'behavior');
  const { currentMetrics, ...status } = without(membersAt(autoscaler.status), 'conditions');
  return {
    ...autoscaler,
    apiVersion: 'autoscaling/v1',
    spec: compact({ ...spec, targetCPUUtilizationPercentage: percent(metrics, 'target') }),
    status: compact({
      currentReplicas: 0,
      desiredReplicas: 0,
      ...status,
      currentCPUUtilizationPercentage: percent(currentMetrics, 'current'),
    }),
  };
}

/** The autoscaler that a client asks for; for an apply, the patch of it. */
export function autoscalerOfV1(given: Members, before: Members | null, isIntent: boolean): Members {
  const { targetCPUUtilizationPercentage: averageUtilization, ...stated } = membersAt(given.spec);
  const target = { type: 'Utilization', averageUtilization };
  const cpu =
    averageUtilization === undefined ? [] : [{ type: 'Resource', resource: { name: 'cpu', target } }];
  const former = listAt(before, 'spec', 'metrics');
  const at = former.findIndex((metric) => cpuPercent(metric, 'target') !== undefined);
  const metrics = at < 0 ? [...former, ...cpu] : former.toSpliced(at, 1, ...cpu);
  const spec = compact({
    ...stated,
    metrics: (isIntent ? cpu : metrics).length === 0 ? undefined : metrics,
    behavior: isIntent ? undefined : valueAt(before, 'spec', 'behavior'),
  });
  return { ...given, apiVersion: 'autoscaling/v2', spec };
}
