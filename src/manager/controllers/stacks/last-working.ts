/** Which versions in a stack's history have failed, so that no rollback returns to them. */
import type { Service, Task } from '../../../model/objects.ts';
import { volumeProviders } from '../../../model/placement/sharing.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { LastWorking } from '../../../model/stack/api.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { releases } from '../../../model/stack/releases.ts';
import { writtenData } from '../../../model/volumes/written-data.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import {
  hasFailedRelease,
  hasWorked,
  isSameVersion,
  replacesFaultyVersion,
} from '../../planning/replacement/trial.ts';
import { revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { differingServices, namedSpec } from '../../records/stacks/snapshot.ts';
import { hasLastingVolumes } from '../../state/anonymous-volumes.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { isFailedMigrationJob } from './migrations.ts';

/** Whether the service's version has failed, or has never run because a dependency has failed. */
export function hasFailedVersion(view: StateView, service: Service, nowMs: number): boolean {
  const tasks = view.tasksOfService(service.id);
  return hasFailedRelease(service, tasks, nowMs) || isFailedMigrationJob(view, service, nowMs);
}

/** What a new revision, whose services are `next`, records of the one before it, whose services are `specs`. */
export function failuresOf(
  view: StateView,
  specs: readonly ServiceSpec[],
  next: readonly ServiceSpec[],
  nowMs: number,
): Pick<StoredRevision, 'failedBefore'> {
  if (!clusterSupports(view, 'failedVersions')) return {};
  const successors = new Map(next.map(({ name, task }) => [name, task]));
  const failedBefore = specs.flatMap(({ name, task }) => {
    const service = view.byName('service', name);
    if (service === undefined) return [];
    const tasks = view.tasksOfService(service.id);
    // A revision names its secrets and networks, so only the specs of revisions compare with each other.
    const successor = successors.get(name) ?? task;
    const isFaulty = !isSameVersion(task, successor) && replacesFaultyVersion(service, successor, tasks);
    if (!isFaulty && !hasFailedVersion(view, service, nowMs)) return [];
    if (hasWorked(service, tasks, nowMs) && dataChangers(view, specs).includes(name)) return [];
    return isSameVersion(task, namedSpec(view, service.spec).task) ? name : [];
  });
  return failedBefore.length > 0 ? { failedBefore } : {};
}

/** Where a rollback goes instead of the previous release. Undefined if that has not failed, or if all have. */
export function lastWorking(view: StateView, stack: string): LastWorking | undefined {
  const revisions = revisionsOf(view, stack);
  const failedIn = ({ number }: StoredRevision): readonly string[] =>
    revisions.find((one) => one.number === number + 1)?.failedBefore ?? [];
  const [current, previous, ...older] = releases(revisions).toReversed();
  if (current === undefined || previous === undefined || failedIn(previous).length === 0) return undefined;
  const specs = new Map(servicesOf(view, previous).map((spec) => [spec.name, spec]));
  const changedIn = (revision: StoredRevision): string[] =>
    differingServices([...specs.values()], servicesOf(view, revision));
  // A failure in a service that the rollback leaves alone does not count.
  const undone = new Set(changedIn(current));
  const failed = new Set(failedIn(previous)).intersection(undone);
  if (failed.size === 0) return undefined;
  const isFailed = ({ name, task }: ServiceSpec): boolean =>
    failed.has(name) && isSameVersion(task, (specs.get(name) as ServiceSpec).task);
  const working = older.find(
    (one) => !failedIn(one).some((name) => undone.has(name)) && !servicesOf(view, one).some(isFailed),
  );
  if (working === undefined) return undefined;
  const skipped = [previous, ...older.slice(0, older.indexOf(working))];
  const withData = new Set([current, ...skipped].flatMap((one) => dataChangers(view, servicesOf(view, one))));
  const targets = servicesOf(view, working);
  const isTarget = ({ name, task }: ServiceSpec): boolean =>
    targets.some((one) => one.name === name && isSameVersion(task, one.task));
  const workedSince = new Set(
    skipped.flatMap((one) =>
      servicesOf(view, one)
        .filter((spec) => !failedIn(one).includes(spec.name) && !isTarget(spec))
        .map(({ name }) => name),
    ),
  );
  const mayGoFurther = (name: string): boolean =>
    withData.has(name) ? failed.has(name) && !workedSince.has(name) : undone.has(name);
  return {
    revision: working.number,
    services: [...failed],
    hasOtherChanges: !changedIn(working).every(mayGoFurther),
  };
}

/** The services that have data or migrate another's. An older version may not run on what a newer one has written. */
function dataChangers(view: StateView, specs: readonly ServiceSpec[]): string[] {
  const awaited = specs
    .flatMap(({ dependsOn = [] }) => dependsOn)
    .flatMap(({ service, condition }) => (condition === 'completed' ? service : []));
  const tasksOf = (service?: Service): readonly Task[] => (service ? view.tasksOfService(service.id) : []);
  const changesData = (spec: ServiceSpec): boolean =>
    (isJob(spec) && spec.schedule === undefined) ||
    writtenData(spec.task).size > 0 ||
    volumeProviders(spec.task).length > 0 ||
    tasksOf(view.byName('service', spec.name)).some(hasLastingVolumes);
  return [...awaited, ...specs.filter(changesData).map(({ name }) => name)];
}
