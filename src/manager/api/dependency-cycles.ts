/** Rejects changes after which services would wait for each other. */
import { SwarmdError } from '../../base/errors.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { cycleText, findCycle } from '../../model/stack/dependency-cycle.ts';
import type { StateView } from '../state/view.ts';

/**
 * Throws INVALID_ARGUMENT if one of `specs`, in place of the stored service of its name, leads to a cycle. Pass all specs
 * of a change at once: reversing a dependency passes through a cycle.
 */
export function requireNoCycle(view: StateView, specs: readonly ServiceSpec[]): void {
  const changed = new Map(specs.map((spec) => [spec.name, spec]));
  const cycle = findCycle(changed.keys(), (name) => {
    const { dependsOn = [], task } = changed.get(name) ?? view.byName('service', name)?.spec ?? {};
    // A task also waits for the services that it shares with.
    return [...dependsOn, ...(task?.shares ?? [])].map(({ service }) => service);
  });
  if (cycle === null) return;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `dependency cycle: ${cycleText(cycle)}; remove one of these dependencies`,
  );
}
