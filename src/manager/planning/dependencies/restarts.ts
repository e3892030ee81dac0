/** Restarts a service after an update of a dependency that has `restart`. */
import { hash } from 'node:crypto';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { Service } from '../../../model/objects.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import {
  type DependencyStatus,
  spares,
  withDependencyStatus,
} from '../../../model/status/dependency-status.ts';
import { runSameTasks, taskEndpoint } from '../../../model/task-currency.ts';
import { withRun } from '../orchestrator/schedules.ts';
import { canonicalText } from '../../../base/canonical-text.ts';
import type { StateView } from '../../state/view.ts';
import { stableService } from '../../../model/canary/status.ts';
import { lastingPart } from '../../../model/workload/live-files.ts';

/** Memoized, which is safe because specs are immutable. */
const taskDigests = new WeakMap<TaskSpec, string>();

/**
 * Adopting keys is no update (compat/stacks/key-adoption.ts), but removing them later is one. So the digests
 * of the task without and with them change places.
 */
function taskDigestOf(service: Service): string {
  const digest = plainDigestOf(service);
  if (service.adoption === undefined) return digest;
  const [former, adopted] = service.adoption.digests;
  if (digest === adopted) return former;
  return digest === former ? adopted : digest;
}

function plainDigestOf(service: Service): string {
  return taskDigests.getOrInsertComputed(stableService(service).spec.task, (task) =>
    hash('sha256', canonicalText({ ...lastingPart(task), placement: null })),
  );
}

/** The `adoption.digests` with which `after` looks like `before` to its dependants. */
export function adoptionDigests(before: Service, after: Service): readonly [string, string] {
  return [taskDigestOf(before), plainDigestOf(after)];
}

/** Changes when an update replaces the service's tasks, but not when it is scaled, relabelled or runs on schedule. */
function digestOf(service: Service): string {
  // Dependants restart after the promotion, not for canaries.
  const { id, spec, jobIteration, dependencyStatus } = stableService(service);
  const task = taskDigestOf(service);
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
  return restartCauses(view, service).length > 0;
}

function restartCauses(view: StateView, service: Service): Service[] {
  if (service.dependencyStatus?.seen === undefined) return [];
  const known = seenBy(service);
  const current = currentDigests(view, service) ?? [];
  return current
    .filter(({ service: name, digest }) => (known.get(name) ?? digest) !== digest)
    .flatMap(({ service: name }) => view.byName('service', name) ?? [])
    .filter((dependency) => !spares(dependency, service.spec.name));
}

/** `after`, whose change from `before` does not restart the dependants `names`. */
export function skipDependants(
  view: StateView,
  before: Service | undefined,
  after: Service,
  names: readonly string[] = [],
): Service {
  if (names.length === 0 || !clusterSupports(view, 'skippedDependencies')) return after;
  const isSame =
    before !== undefined && digestOf(before) === digestOf(after) && runSameTasks(before.spec, after.spec);
  return isSame ? after : withDependencyStatus(after, { spared: names });
}

/**
 * The dependants that the service's due restart spares: those that all its causes spare. If `up app` updates
 * db, app restarts after db, but a proxy that follows app was not named, and runs on.
 */
export function sparedInTurn(view: StateView, service: Service): DependencyStatus['spared'] {
  const [first, ...others] = restartCauses(view, service);
  return first?.dependencyStatus?.spared?.filter((name) => others.every((one) => spares(one, name)));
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
