/** Dependencies between services: what a service waits for before it starts or is updated. */
import { providerNames, type Share } from '../placement/sharing.ts';

export const dependencyConditions = ['started', 'healthy', 'completed'] as const;

/**
 * `started`: the tasks of the dependency have been started. `healthy`: they also pass their health checks and probes.
 * `completed`: they have exited with code 0.
 */
export type DependencyCondition = (typeof dependencyConditions)[number];

export interface ServiceDependency {
  /** The full name of a service: `shop_db`. */
  readonly service: string;
  readonly condition: DependencyCondition;
  /** False: a dependency that is missing or has failed is skipped. */
  readonly required: boolean;
  /** The dependant is restarted after each update of the dependency. */
  readonly restart: boolean;
}

interface Dependant {
  readonly dependsOn?: readonly ServiceDependency[];
  readonly task: { readonly shares?: readonly Share[] };
}

/** The names of the services that start before this one and stop after it: its dependencies and its providers. */
export function prerequisitesOf(spec: Dependant): string[] {
  return [...(spec.dependsOn ?? []).map(({ service }) => service), ...providerNames(spec.task)];
}

/** `names` and all that they need, each after its prerequisites. */
export function withPrerequisites(
  specs: readonly (Dependant & { readonly name: string })[],
  names: readonly string[],
): string[] {
  const unvisited = new Map(specs.map((spec) => [spec.name, spec]));
  const visit = (name: string): string[] => {
    const spec = unvisited.get(name);
    unvisited.delete(name);
    return spec === undefined ? [] : [...prerequisitesOf(spec).flatMap(visit), name];
  };
  return names.flatMap(visit);
}

/** The most dependencies of one service. */
export const DEPENDENCIES_MAX = 2_000;

/** How long a removed service waits for its removed dependants to stop, in addition to their stop grace period. */
export const REMOVAL_WAIT_MS = 60_000;
