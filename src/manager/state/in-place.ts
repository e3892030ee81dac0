/** Which tasks their nodes restart in place (ADR 139). */
import { nodeSupports } from '../../base/feature-level.ts';
import type { ClusterNode, Service, Task } from '../../model/objects.ts';
import { type InPlace, keepsItsContainer } from '../../model/workload/in-place.ts';
import { hasDefaultRestart, mayBeOneShot, oneShotOf } from '../../model/workload/one-shot.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import type { Change } from './actions.ts';
import { runsOnce } from './dependency-index.ts';
import { clusterSupports, levelOf } from './feature-levels.ts';
import type { StateView } from './view.ts';

/** What the task is sent with. An older node ignores it. */
export function inPlaceOf(view: StateView, task: Task): InPlace | undefined {
  const service = view.get('service', task.serviceId);
  if (service === undefined || !keepsItsContainer(service, task) || !clusterSupports(view, 'inPlaceRestarts'))
    return undefined;
  const isAwaited = runsOnce(view, service);
  const oneShot = oneShotOf(service.spec, task, isAwaited);
  return { ...(isAwaited && { isAwaited }), ...(oneShot && { oneShot }) };
}

export function restartsInPlace(view: StateView, node: ClusterNode, task: Task): boolean {
  return nodeSupports(node, 'inPlaceRestarts') && inPlaceOf(view, task) !== undefined;
}

const isKept = ({ spec }: Service): boolean => traitsOf(spec).keepsContainer;

function ownFacts(service: Service | null): string {
  if (service === null || !isKept(service)) return '';
  return `${hasDefaultRestart(service.spec)} ${mayBeOneShot(service.spec)}`;
}

function awaitedBy(service: Service | null): Set<string> {
  const dependencies = service?.pendingDelete ? [] : (service?.spec.dependsOn ?? []);
  return new Set(dependencies.flatMap((one) => (one.condition === 'completed' ? one.service : [])));
}

/** The services for whose tasks the change may have altered {@link inPlaceOf}. */
export function changedInPlace(view: StateView, { table, before, after }: Change): Service[] {
  if (table === 'cluster' && levelOf(before ?? undefined) !== levelOf(after ?? undefined))
    return [...view.all('service')].filter(isKept);
  if (table !== 'service') return [];
  const names = [...awaitedBy(before).symmetricDifference(awaitedBy(after))];
  const awaited = names.flatMap((name) => view.byName('service', name) ?? []).filter(isKept);
  return before === null || ownFacts(before) === ownFacts(after) ? awaited : [before, ...awaited];
}
