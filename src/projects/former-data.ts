/** The data that the services of a file have had so far: as deployed, before `down`, or under another name. */
import type { ServiceSpec } from '../model/spec.ts';
import type { DataUse } from '../model/stack/objects.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { isOfOtherGeneration, parseAnonymous } from '../model/stack/project.ts';
import { coveredPaths, dataUses, marksOf, runsSameProgram } from '../model/volumes/data-use.ts';
import { anonymousSuffix } from '../model/volumes/mount-digest.ts';
import type { RiskFacts } from './risk-facts.ts';

export interface FormerData {
  /** The service in the file. */
  readonly spec: ServiceSpec;
  /** The name under which it had the data. */
  readonly service: string;
  readonly data: string;
  readonly use: DataUse;
  /** All the data that it had. */
  readonly all: readonly string[];
}

/** The anonymous volumes that the deployed service uses. */
export function anonymousOf({ inventory, ids }: RiskFacts, spec: ServiceSpec): string[] {
  const { name, task } = spec;
  const covered = coveredPaths(spec).map((path) => anonymousSuffix(path, task));
  return inventory.nodes
    .flatMap(({ volumes }) => volumes.map((one) => one.name))
    .filter((one) => parseAnonymous(one)?.serviceId === ids.get(name) && !isOfOtherGeneration(one, task))
    .filter((one) => !covered.some((suffix) => one.endsWith(suffix)));
}

export function anonymousAt(facts: RiskFacts, spec: ServiceSpec, target: string): string | undefined {
  return anonymousOf(facts, spec).find((name) => name.endsWith(anonymousSuffix(target, spec.task)));
}

/** The deployed services that this command changes, each with its new spec. */
export function changedServices({ services, deployed, chosen }: RiskFacts): [ServiceSpec, ServiceSpec][] {
  return deployed.flatMap((old) => {
    const spec = services.find(({ name }) => name === old.name);
    return spec !== undefined && chosen.includes(spec.name) ? [[old, spec]] : [];
  });
}

/** By data. A service that is not deployed has left them in the records of its volumes, and on its nodes. */
function usesOf({ deployed, inventory }: RiskFacts, service: string): Map<string, DataUse> {
  const old = deployed.find(({ name }) => name === service);
  if (old !== undefined) return dataUses(old);
  const own = inventory.formerUses?.filter((one) => one.service === service);
  return new Map(own?.map(({ name, use }) => [name, use]));
}

function formerData(facts: RiskFacts, spec: ServiceSpec, service = spec.name): FormerData[] {
  const uses = usesOf(facts, service);
  return Array.from(uses, ([data, use]) => ({ spec, service, data, use, all: [...uses.keys()] }));
}

function createdServices({ services, chosen, ids }: RiskFacts): ServiceSpec[] {
  return services.filter(({ name }) => chosen.includes(name) && !ids.has(name));
}

export function deployedData(facts: RiskFacts): FormerData[] {
  return changedServices(facts).flatMap(([, spec]) => formerData(facts, spec));
}

export function removedData(facts: RiskFacts): FormerData[] {
  return createdServices(facts).flatMap((spec) => formerData(facts, spec));
}

/**
 * Of the services that have left the file, for each new service with the same command. A file with none of the deployed
 * services may only add to the stack, so unless the command prunes, the image must be the same too.
 */
export function renamedData(facts: RiskFacts): FormerData[] {
  const { services, inactive, deployed, inventory } = facts;
  const departed = new Set([
    ...deployed.flatMap((spec) => (isOneOff(spec) ? [] : spec.name)),
    ...(inventory.formerUses ?? []).map(({ service }) => service),
  ]).difference(new Set([...services, ...inactive].map(({ name }) => name)));
  const isAddition =
    !facts.prunes && facts.ids.size > 0 && services.every(({ name }) => !facts.ids.has(name));
  return createdServices(facts)
    .filter(({ name }) => usesOf(facts, name).size === 0)
    .flatMap((spec) => [...departed].flatMap((service) => formerData(facts, spec, service)))
    .filter(({ spec, use }) =>
      isAddition ? runsSameProgram(spec, use) : marksOf(spec).command === use.command,
    );
}
