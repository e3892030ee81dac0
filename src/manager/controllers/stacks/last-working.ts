/** Which versions in a stack's history have failed, so that no rollback or restore returns to them. */
import { compact } from '../../../base/compact.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { LastWorking } from '../../../model/stack/api.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { releases } from '../../../model/stack/releases.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { hasFailedRelease } from '../../planning/replacement/trial.ts';
import { revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { isSameService, namedSpec } from '../../records/stacks/snapshot.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

/** What a new revision records of the services as they are now. `specs` have names, as in a revision. */
export function failuresOf(
  view: StateView,
  specs: readonly ServiceSpec[],
  nowMs: number,
): Pick<StoredRevision, 'failedServices'> {
  if (!clusterSupports(view, 'failedVersions')) return {};
  const names = specs.flatMap(({ name, task }) => {
    const service = view.byName('service', name);
    if (service === undefined || !hasFailedRelease(service, view.tasksOfService(service.id), nowMs))
      return [];
    return isSameProgram(task, namedSpec(view, service.spec).task) ? name : [];
  });
  return compact({ failedServices: names.length > 0 ? names : undefined });
}

/** The services that had failed when the revision was superseded. */
function failedIn(revisions: readonly StoredRevision[], { number }: StoredRevision): readonly string[] {
  return revisions.find((one) => one.number === number + 1)?.failedServices ?? [];
}

type Specs = ReadonlyMap<string, ServiceSpec>;

function specsIn(view: StateView, revision: StoredRevision): Specs {
  return new Map(servicesOf(view, revision).map((spec) => [spec.name, spec]));
}

function runsAlike(name: string, a: Specs, b: Specs): boolean {
  const [one, other] = [a.get(name), b.get(name)];
  return one === other || (one !== undefined && other !== undefined && isSameProgram(one.task, other.task));
}

/** Where a rollback goes instead of the previous release. Undefined if that has not failed, or if all have. */
export function lastWorking(view: StateView, stack: string): LastWorking | undefined {
  const revisions = revisionsOf(view, stack);
  const [current, previous, ...older] = releases(revisions).toReversed();
  if (current === undefined || previous === undefined || failedIn(revisions, previous).length === 0)
    return undefined;
  const now = specsIn(view, current);
  // A failure counts only in a service that the rollback is about.
  const changed = new Set<string>();
  const read = (revision: StoredRevision): { specs: Specs; failed: string[] } => {
    const specs = specsIn(view, revision);
    for (const [name, then] of specs) {
      const spec = now.get(name);
      if (spec === undefined || (spec !== then && !isSameService(then, spec))) changed.add(name);
    }
    return { specs, failed: failedIn(revisions, revision).filter((name) => changed.has(name)) };
  };
  const first = read(previous);
  const unrelated = new Set<string>();
  let later = first;
  for (const revision of first.failed.length > 0 ? older : []) {
    const { specs, failed } = read(revision);
    const { specs: after } = later;
    if (later.failed.every((name) => runsAlike(name, specs, after)))
      for (const name of after.keys()) if (!runsAlike(name, specs, after)) unrelated.add(name);
    if (failed.length === 0) {
      const hasOtherChanges = unrelated.values().some((name) => !runsAlike(name, specs, first.specs));
      return { revision: revision.number, services: first.failed, hasOtherChanges };
    }
    later = { specs, failed };
  }
  return undefined;
}

/** The revision that comes back with its data. */
export interface RestoredRevision extends StoredRevision {
  /** The services whose update to it had failed. */
  readonly failed: readonly string[];
}

/** Call it before the restore stops the services, while those of the current revision still show their failures. */
export function withFailures(view: StateView, revision: StoredRevision, nowMs: number): RestoredRevision {
  if (revision.backup) return { ...revision, failed: revision.failedServices ?? [] };
  const revisions = revisionsOf(view, revision.stack);
  const failed =
    revision.number === revisions.at(-1)?.number
      ? failuresOf(view, servicesOf(view, revision), nowMs).failedServices
      : failedIn(revisions, revision);
  return { ...revision, failed: failed ?? [] };
}

/** The failed services, by the last release in which they worked. It leaves out those for which none is kept. */
export function workingVersions(view: StateView, target: RestoredRevision): Map<StoredRevision, string[]> {
  const revisions = revisionsOf(view, target.stack);
  // A stack that was removed and deployed again has new revisions with old numbers.
  const earlier = releases(revisions).filter(
    ({ number, meta }) => number <= target.number && meta.version <= target.meta.version,
  );
  const known = new Map<StoredRevision, Specs>();
  const specsOf = (one: StoredRevision): Specs => known.getOrInsertComputed(one, () => specsIn(view, one));
  const versions = new Map<StoredRevision, string[]>();
  for (const name of target.failed) {
    const working = earlier.findLast(
      (one) => !failedIn(revisions, one).includes(name) && !runsAlike(name, specsOf(one), specsOf(target)),
    );
    if (working && specsOf(working).has(name)) versions.getOrInsert(working, []).push(name);
  }
  return versions;
}
