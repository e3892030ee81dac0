/** A job that got its schedule before 0.5.0 keeps retrying its runs, until its file names a policy (ADR 187). */
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { repeatsFailedRuns, withRestartCondition } from '../../model/workload/failed-runs.ts';
import { DEFAULT_RESTART_LABEL } from '../../model/workload/one-shot.ts';

export function keepRetries(services: readonly ServiceSpec[], existing: readonly Service[]): ServiceSpec[] {
  const retrying = new Set(
    existing
      .filter(({ spec, pendingDelete }) => !pendingDelete && !(DEFAULT_RESTART_LABEL in spec.labels))
      .flatMap(({ spec }) => (repeatsFailedRuns(spec) ? spec.name : [])),
  );
  return services.map((spec) => {
    const { [DEFAULT_RESTART_LABEL]: isDefault, ...labels } = spec.labels;
    const isKept = retrying.has(spec.name) && spec.schedule !== undefined && isDefault === 'true';
    return isKept ? withRestartCondition({ ...spec, labels }, 'any') : spec;
  });
}
