/** What all pages derive from the summary of a service. */
import type { ServiceSummary, Severity } from '../model/summary/api.ts';
import { compareSeverities, isFailing } from '../model/summary/severity.ts';
import { naturalCompare } from './format.ts';

export interface Rated {
  readonly severity: Severity;
  readonly name: string;
}

export function worstFirst(a: Rated, b: Rated): number {
  return compareSeverities(a.severity, b.severity) || naturalCompare(a.name, b.name);
}

export function isJob({ mode }: Pick<ServiceSummary, 'mode'>): boolean {
  return mode === 'replicated-job' || mode === 'global-job';
}

const ROLLOUT_REASONS: ReadonlySet<string> = new Set([
  'Updating',
  'StartingCanaries',
  'AwaitingPromotion',
  'AnalyzingCanaries',
  'RollingBack',
]);

export function isRollingOut({ reason }: ServiceSummary): boolean {
  return ROLLOUT_REASONS.has(reason);
}

/** The severity that its state is drawn with. Nothing is wrong with a start or an update, but it is not done. */
export function shownSeverity(service: ServiceSummary): Severity {
  const isChanging = isRollingOut(service) || service.reason === 'Starting';
  return service.severity === 'fine' && isChanging ? 'notice' : service.severity;
}

export interface TaskCounts {
  readonly running: number;
  readonly desired: number;
}

/** A job between runs lacks no task, and a selector service counts the tasks of others. */
export function taskCounts(services: readonly ServiceSummary[]): TaskCounts {
  const counts = { running: 0, desired: 0 };
  for (const service of services) {
    const { mode, running, desired } = service;
    if (mode === 'selector') continue;
    counts.running += running;
    // The canaries of one service must not make up for the missing tasks of another.
    counts.desired += isJob(service) || hasCompleted(service) ? running : Math.max(running, desired);
  }
  return counts;
}

export function hasCompleted(service: ServiceSummary): boolean {
  return service.reason === 'Complete' && !isFailing(service);
}
