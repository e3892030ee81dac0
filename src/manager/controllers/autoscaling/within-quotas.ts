/** Limits the autoscaler's decisions to what the quotas allow. */
import type { SwarmdError } from '../../../base/errors.ts';
import type { Service } from '../../../model/objects.ts';
import type { ScalingDecision } from '../../planning/orchestrator/autoscale.ts';
import type { StateView } from '../../state/view.ts';
import { quotaRefusal } from '../../admission/quotas/check.ts';

/** The decision with as many of its additional replicas as fit. If some do not, its view says why. */
export function withinQuotas(view: StateView, service: Service, decision: ScalingDecision): ScalingDecision {
  const { id, spec } = service;
  if (spec.mode.kind !== 'replicated' || decision.replicas <= spec.mode.replicas) return decision;
  const refusalAt = (replicas: number): SwarmdError | null => {
    const after: Service = { ...service, spec: { ...spec, mode: { kind: 'replicated', replicas } } };
    return quotaRefusal({ view, changes: [{ table: 'service', id, before: service, after }] });
  };
  const refusal = refusalAt(decision.replicas);
  if (refusal === null) return decision;
  let [fits, exceeds] = [spec.mode.replicas, decision.replicas];
  while (exceeds - fits > 1) {
    const middle = Math.floor((fits + exceeds) / 2);
    if (refusalAt(middle) === null) fits = middle;
    else exceeds = middle;
  }
  const [held = '', hint = ''] = refusal.message.split('; ');
  const message = `needs ${decision.view.needed} tasks for its load, but may have only ${fits}: ${held}`;
  return {
    ...decision,
    replicas: fits,
    view: {
      ...decision.view,
      held,
      conditions: [{ type: 'ScalingLimited', reason: 'Quota', message, hint }],
    },
    history: { ...decision.history, replicas: fits },
  };
}
