/** Rejects changes after which services would wait for each other. */
import { SwarmdError } from '../../base/errors.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { prerequisitesOf } from '../../model/stack/dependencies.ts';
import { cycleText, findCycle } from '../../model/stack/dependency-cycle.ts';
import type { StateView } from '../state/view.ts';

/**
 * Throws INVALID_ARGUMENT if one of `specs`, in place of the stored service of its name, leads to a cycle. Pass all specs
 * of a change at once: reversing a dependency passes through a cycle.
 */
export function requireNoCycle(view: StateView, specs: readonly ServiceSpec[]): void {
  const changed = new Map(specs.map((spec) => [spec.name, spec]));
  const cycle = findCycle(changed.keys(), (name) => {
    const spec = changed.get(name) ?? view.byName('service', name)?.spec;
    return spec === undefined ? [] : prerequisitesOf(spec);
  });
  if (cycle === null) return;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `dependency cycle: ${cycleText(cycle)}; remove one of these dependencies`,
  );
}
