/** What a deployment writes for the keys that 0.3.0 ignored. See model/workload/ignored-keys.ts. */
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import type { Service } from '../../../model/objects.ts';
import { isUpgradedTo } from '../../../model/stack/project.ts';
import { adoptKeys } from '../../../stacks/plan/ignored-keys.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

/** `changed`, which are the services that the deployment writes anyway, and those that adopt keys. */
export function withKeysAdopted(
  view: StateView,
  plan: DeploymentPlan,
  changed: ReadonlyMap<string, Service>,
  isRevision: boolean,
): ReadonlyMap<string, Service> {
  const level = clusterLevel(view);
  if (level < LEVEL_0_4) return changed;
  const isComplete = !isRevision && isUpgradedTo(LEVEL_0_4, level, [...view.all('node')]);
  const all = new Map(changed);
  for (const stated of plan.definition.services) {
    const before = changed.get(stated.name) ?? view.byName('service', stated.name);
    const after = before && adoptKeys(before, stated, isComplete);
    if (after !== undefined && after !== before) all.set(stated.name, after);
  }
  return all;
}

export function adoptionWarnings(written: Iterable<Service>): string[] {
  return [...written]
    .filter(({ adoptsKeys }) => adoptsKeys)
    .map(
      ({ spec }) =>
        `${spec.name} gets its domainname and hooks with its next container, for example with "up --force-recreate"`,
    );
}
