/** Restarts a service after an update of a dependency that has `restart`. */
import { hash } from 'node:crypto';
import type { Service } from '../../../model/objects.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import { type DependencyStatus, withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { taskEndpoint } from '../../../model/task-currency.ts';
import { withRun } from '../orchestrator/schedules.ts';
import { canonicalText } from '../../../base/canonical-text.ts';
import type { StateView } from '../../state/view.ts';
import { stableService } from '../../../model/canary/status.ts';
import { lastingPart } from '../../../model/workload/live-files.ts';

/** Memoized, which is safe because specs are immutable. */
const taskDigests = new WeakMap<TaskSpec, string>();

/** Changes when an update replaces the service's tasks, but not when it is scaled, relabelled or runs on schedule. */
function digestOf(service: Service): string {
  // Dependants restart after the promotion, not for canaries.
  const { id, spec, jobIteration, dependencyStatus } = stableService(service);
  const task = taskDigests.getOrInsertComputed(spec.task, () =>
    hash('sha256', canonicalText({ ...lastingPart(spec.task), placement: null })),
  );
  const run = spec.schedule === undefined ? jobIteration : undefined;
  const parts = [id, task, taskEndpoint(spec.endpoint, spec.task), run, dependencyStatus?.restartVersion];
  return hash('sha256', parts.join('\n')).slice(0, 16);
}

/**
 * What the service's dependencies with `restart` run now; undefined if it has none. A missing one keeps its entry, so
 * that its return counts as an update.
 */
export function currentDigests(view: StateView, dependant: Service): DependencyStatus['seen'] {
  // A scheduled job starts afresh at its next run.
  if (dependant.scheduleStatus !== undefined) return undefined;
  const known = seenBy(dependant);
  const seen = (dependant.spec.dependsOn ?? []).flatMap(({ service, restart }) => {
    if (!restart) return [];
    const dependency = view.byName('service', service);
    const digest = dependency === undefined ? known.get(service) : digestOf(dependency);
    return digest === undefined ? [] : [{ service, digest }];
  });
  return seen.length === 0 ? undefined : seen;
}

function seenBy({ dependencyStatus }: Service): ReadonlyMap<string, string> {
  return new Map(dependencyStatus?.seen?.map(({ service, digest }) => [service, digest]));
}

/** Whether a dependency with `restart` was updated since the service's tasks were released. */
export function owesRestart(view: StateView, service: Service): boolean {
  if (service.dependencyStatus?.seen === undefined) return false;
  const known = seenBy(service);
  const current = currentDigests(view, service) ?? [];
  return current.some(({ service: name, digest }) => (known.get(name) ?? digest) !== digest);
}

/** The service with all its tasks outdated, or the job with a new run. Its spec and its rollback target stay. */
export function restarted(service: Service, nowMs: number): Service {
  if (isJob(service.spec)) return withDependencyStatus(withRun(service, nowMs), { hold: undefined });
  const { updateStatus: _ended, ...rest } = service;
  const specVersion = service.specVersion + 1;
  return withDependencyStatus({ ...rest, specVersion }, { restartVersion: specVersion });
}

/** The dependant, for which this change of a dependency is no update. Null if it would not restart because of it. */
export function withoutRestartAfter(dependant: Service, before: Service, after: Service): Service | null {
  const known = new Map(seenBy(dependant));
  if (known.get(before.spec.name) !== digestOf(before)) return null;
  known.set(before.spec.name, digestOf(after));
  return withDependencyStatus(dependant, {
    seen: Array.from(known, ([service, digest]) => ({ service, digest })),
  });
}

/** The names of those `specs` that restart, directly or in turn, because of these updates. */
export function restartedAfter(
  updates: readonly (readonly [before: Service, after: Service])[],
  specs: readonly ServiceSpec[],
): ReadonlySet<string> {
  const dependants = new Map<string, string[]>();
  for (const { name, dependsOn = [], schedule } of specs)
    for (const { service, restart } of dependsOn)
      if (restart && schedule === undefined) dependants.getOrInsert(service, []).push(name);
  const restarting = new Set(
    updates.flatMap(([before, after]) => {
      const names = dependants.get(after.spec.name);
      return names === undefined || digestOf(before) === digestOf(after) ? [] : names;
    }),
  );
  for (const name of restarting) for (const next of dependants.get(name) ?? []) restarting.add(next);
  return restarting;
}
