/** Applies an update's failure action. */
import { assertDefined } from '../../base/assert.ts';
import type { Service, UpdateStatus } from '../../model/objects.ts';
import type { UpdateConfig } from '../../model/spec.ts';
import { updateFailureText } from '../../model/status/texts.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import type { UpdateProgress } from './progress.ts';
import { automaticRollback } from './start.ts';
import type { StateView } from '../state/view.ts';
import { withRestorableRoutes } from './restored-routes.ts';

export function isRollback(status: UpdateStatus): boolean {
  return status.state.startsWith('rollback');
}

/** The service as paused or rolled back if the failure ratio is exceeded; otherwise null. */
export function failureAction(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  status: UpdateStatus,
  config: UpdateConfig,
  progress: UpdateProgress,
): Service | null {
  const slots = Math.max(1, status.slots ?? 1);
  if (progress.failures === 0 || progress.failures / slots <= config.maxFailureRatio) return null;
  if (config.failureAction === 'continue') return null;
  const task = assertDefined(progress.lastFailed, 'an update that counts failures knows one').id;
  const fields = { service: service.spec.name, task, failures: progress.failures, slots };
  const rollback = isRollback(status);
  if (config.failureAction === 'rollback' && !rollback) {
    const rolledBack = automaticRollback(service, task, builder.context.nowMs);
    if (rolledBack !== null) {
      builder.notes.push({ message: 'update rolled back', fields });
      return withRestorableRoutes(view, service, rolledBack);
    }
  }
  const subject = rollback ? 'rollback' : 'update';
  builder.notes.push({ message: `${subject} paused`, fields });
  return {
    ...service,
    updateStatus: {
      ...status,
      state: rollback ? 'rollback_paused' : 'paused',
      message: updateFailureText(`${subject} paused`, task),
    },
  };
}
