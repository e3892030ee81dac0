/** The actions that a service offers, and their commands. */
import type { ServiceView } from '../../../../model/api.ts';
import { awaitsPromotion } from '../../../../model/canary/status.ts';
import type { ActionKind, ActionRequest } from '../../../views.ts';
import { isJob } from '../../../../presentation/service-state.ts';

export interface Offer {
  readonly kind: ActionKind;
  readonly label: string;
  /** Reports success, before the name of the service. */
  readonly done: string;
}

export function offersOf(service: ServiceView): Offer[] {
  const { spec, previousSpec, pendingDelete } = service;
  if (pendingDelete) return [];
  const [hasTasks, hasCanaries] = [spec.selector === undefined, awaitsPromotion(service)];
  const isPromotable = service.canaryStatus?.state === 'ready' && service.updateStatus?.state !== 'paused';
  const hasRuns = isJob({ mode: spec.mode.kind });
  const offers: (Offer | false)[] = [
    isPromotable && { kind: 'promote', label: 'Promote', done: 'Promoting' },
    hasCanaries && { kind: 'rollback', label: 'Abort', done: 'Aborting the update of' },
    hasTasks && spec.mode.kind === 'replicated' && { kind: 'scale', label: 'Scale', done: 'Scaling' },
    hasRuns && { kind: 'run', label: 'Run now', done: 'Started' },
    hasTasks && !hasRuns && { kind: 'restart', label: 'Restart', done: 'Restarting' },
    !hasCanaries &&
      previousSpec !== undefined && { kind: 'rollback', label: 'Roll back', done: 'Rolling back' },
    { kind: 'remove', label: 'Remove', done: 'Removing' },
  ];
  return offers.filter((offer) => offer !== false);
}

/** A number of tasks as typed; null if it is none. */
export function parseCount(text: string): number | null {
  return /^\d{1,9}$/.test(text) ? Number(text) : null;
}

/** The words after `swarmd` that do the same to the service `name`. */
export function commandOf(name: string, { kind, count, endsRun }: ActionRequest): string[] {
  if (kind === 'scale') return ['service', 'scale', `${name}=${count ?? 'N'}`];
  if (kind === 'restart') return ['service', 'update', '--force', name];
  if (kind === 'run') return ['service', 'run', ...(endsRun === true ? ['--replace'] : []), name];
  return ['service', kind === 'remove' ? 'rm' : kind, name];
}
