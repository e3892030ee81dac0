/** Conflicts between a spec and other services: dependency cycles and published ports. */
import { failedPrecondition, invalidArgument } from '../../base/errors.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Service } from '../../model/objects.ts';
import type { PortConfig, ServiceSpec } from '../../model/spec.ts';
import { prerequisitesOf } from '../../model/stack/dependencies.ts';
import { cycleText, findCycle } from '../../model/stack/dependency-cycle.ts';
import { portInUseText } from '../../model/status/texts.ts';
import type { StateView } from '../state/view.ts';

/**
 * The cycle to which one of `specs` leads in place of the stored service of its name, or null. Pass all specs
 * of a change at once: reversing a dependency passes through a cycle.
 */
export function cycleWith(view: StateView, specs: readonly ServiceSpec[]): ReturnType<typeof findCycle> {
  const changed = new Map(specs.map((spec) => [spec.name, spec]));
  return findCycle(changed.keys(), (name) => {
    const spec = changed.get(name) ?? view.byName('service', name)?.spec;
    return spec === undefined ? [] : prerequisitesOf(spec);
  });
}

export function requireNoCycle(view: StateView, specs: readonly ServiceSpec[]): void {
  const cycle = cycleWith(view, specs);
  if (cycle === null) return;
  throw invalidArgument(`dependency cycle: ${cycleText(cycle)}; remove one of these dependencies`);
}

/**
 * A published port that conflicts with another service's, or null. An ingress port is exclusive on every node; only
 * host-mode ports may be shared, on different nodes.
 */
export function takenPort(
  view: StateView,
  spec: ServiceSpec,
  own: ServiceId | null,
): { readonly port: PortConfig; readonly by: Service } | null {
  const key = (port: PortConfig): string => `${port.publishedPort}/${port.protocol}`;
  const wanted = new Map(
    spec.endpoint.ports.filter((port) => port.publishedPort !== 0).map((port) => [key(port), port]),
  );
  if (wanted.size === 0) return null;
  for (const other of view.all('service')) {
    if (other.id === own || other.pendingDelete) continue;
    for (const port of [...other.endpoint.ports, ...other.spec.endpoint.ports]) {
      const found = wanted.get(key(port));
      if (found === undefined || (found.publishMode === 'host' && port.publishMode === 'host')) continue;
      return { port, by: other };
    }
  }
  return null;
}

export function requireFreePorts(view: StateView, spec: ServiceSpec, own: ServiceId | null): void {
  const taken = takenPort(view, spec, own);
  if (taken !== null) throw failedPrecondition(portInUseText(taken.port, taken.by.spec.name, taken.by.id));
}
