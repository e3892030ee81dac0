/** What a deployment writes for the keys that 0.3.0 ignored. See compat/stacks/key-adoption.ts. */
import { supports } from '../../base/feature-level.ts';
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isUpgradedTo } from '../../model/stack/project.ts';
import { hasHookCommands } from '../../model/workload/hook-commands.ts';
import { withAdoptedKeys } from '../stacks/key-adoption.ts';
import { adoptKeys } from '../stacks/ignored-keys.ts';
import type { DeploymentPlan } from '../../stacks/plan/plan.ts';
import { adoptionDigests } from '../../manager/planning/dependencies/restarts.ts';
import { revisionOf, revisionsOf, servicesOf } from '../../manager/records/stacks/revisions.ts';
import { isSameService } from '../../manager/records/stacks/snapshot.ts';
import { clusterLevel } from '../../manager/state/feature-levels.ts';
import type { StateView } from '../../manager/state/view.ts';

/** `changed`, which are the services that the deployment writes anyway, and those that adopt keys. */
export function withKeysAdopted(
  view: StateView,
  plan: DeploymentPlan,
  changed: ReadonlyMap<string, Service>,
  isRevision: boolean,
): ReadonlyMap<string, Service> {
  const level = clusterLevel(view);
  if (!supports(level, 'composeKeys')) return changed;
  const isComplete = !isRevision && isUpgradedTo('composeKeys', level, [...view.all('node')]);
  const afterRevision = view.get('stack', plan.definition.name)?.revision ?? 0;
  const all = new Map(changed);
  for (const stated of plan.definition.services) {
    const before = changed.get(stated.name) ?? view.byName('service', stated.name);
    if (before === undefined) continue;
    const after = adoptKeys(before, stated, isComplete);
    if (after.spec !== before.spec)
      all.set(stated.name, {
        ...after,
        adoption: { afterRevision, digests: adoptionDigests(before, after) },
      });
    else if (after !== before) all.set(stated.name, after);
  }
  return all;
}

/** The services of a revision, with the keys that those same containers have adopted since. */
export function servicesWithKeys(view: StateView, stack: string, number: number): ServiceSpec[] {
  return servicesOf(view, revisionOf(view, stack, number)).map((spec) => {
    const after = view.byName('service', spec.name)?.adoption?.afterRevision;
    if (after === undefined) return spec;
    // The deployment may first have recorded what ran before it.
    const revision = revisionsOf(view, stack).find((one) => one.number > after && one.cause !== 'adopted');
    const later = servicesOf(view, revision).find(({ name }) => name === spec.name);
    if (revision === undefined || later === undefined || number >= revision.number) return spec;
    const completed = { ...spec, task: withAdoptedKeys(spec.task, later.task.container) };
    // Like revisions, it shares what did not change.
    return isSameService(completed, later) ? later : completed;
  });
}

export function adoptionWarnings(view: StateView, written: Iterable<Service>): string[] {
  return [...written].flatMap(({ id, adoptsKeys, spec: { name, task } }) => {
    const former = view.get('service', id)?.spec.task.container;
    if (!adoptsKeys || former === undefined) return [];
    const warnings: string[] = [];
    if (former.domainname !== task.container.domainname)
      warnings.push(
        `${name} gets its domainname with its next container, for example with "up --force-recreate"`,
      );
    if (!hasHookCommands(former) && hasHookCommands(task.container))
      warnings.push(
        `${name} runs its hooks only from its next stop or start. To run them now, use "up --force-recreate"`,
      );
    return warnings;
  });
}
