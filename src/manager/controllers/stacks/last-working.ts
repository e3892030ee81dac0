/** Finds the revision to roll back to if the previous one has failed. A service's `previousSpec` is the last that worked. */
import type { ServiceSpec } from '../../../model/spec.ts';
import type { LastWorking } from '../../../model/stack/api.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { releases } from '../../../model/stack/releases.ts';
import { isSameProgram } from '../../../model/task-currency.ts';
import { servicesOf } from '../../records/stacks/revisions.ts';
import { namedSpec } from '../../records/stacks/snapshot.ts';
import type { StateView } from '../../state/view.ts';

type Specs = ReadonlyMap<string, ServiceSpec>;

function has(specs: Specs | undefined, spec: ServiceSpec): boolean {
  const other = specs?.get(spec.name);
  return other === spec || (other !== undefined && isSameProgram(other.task, spec.task));
}

/** The last working spec of each service that `current` has updated before its update to `previous` succeeded. */
function unfinishedSpecs(view: StateView, previous: Specs, current: Specs): ServiceSpec[] {
  return [...current.values()].flatMap((spec) => {
    if (!previous.has(spec.name) || has(previous, spec)) return [];
    const service = view.byName('service', spec.name);
    if (service?.previousSpec === undefined || !has(current, namedSpec(view, service.spec))) return [];
    const working = namedSpec(view, service.previousSpec);
    return has(previous, working) || has(current, working) ? [] : working;
  });
}

/** Undefined if the previous release is not known to have failed, or if none that worked is kept. */
export function lastWorking(view: StateView, revisions: readonly StoredRevision[]): LastWorking | undefined {
  const specsOf = (revision: StoredRevision): Specs =>
    new Map(servicesOf(view, revision).map((spec) => [spec.name, spec]));
  const [current, previous, ...older] = releases(revisions).toReversed();
  if (current === undefined || previous === undefined || older.length === 0) return undefined;
  let later = specsOf(previous);
  const working = unfinishedSpecs(view, later, specsOf(current));
  if (working.length === 0) return undefined;
  let hasOtherChanges = false;
  for (const revision of older) {
    const specs = specsOf(revision);
    hasOtherChanges ||= working.every(({ name }) => has(specs, later.get(name) as ServiceSpec));
    if (!working.every(({ name }) => specs.has(name))) return undefined;
    if (working.every((spec) => has(specs, spec)))
      return { revision: revision.number, services: working.map(({ name }) => name), hasOtherChanges };
    later = specs;
  }
  return undefined;
}
