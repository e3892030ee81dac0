/** What `up` knows of a project's data when it looks for risks. */
import type { ServiceSpec } from '../model/spec.ts';
import { type StackInventory } from '../model/stack/project.ts';
import { dataByTarget } from '../model/volumes/data-use.ts';
import { type Directory, pathInside } from '../model/volumes/directories.ts';

export interface RiskFacts {
  readonly stack: string;
  /** With their directories. */
  readonly services: readonly ServiceSpec[];
  readonly inactive: readonly ServiceSpec[];
  readonly deployed: readonly ServiceSpec[];
  /** Of the deployed services, by name. */
  readonly ids: ReadonlyMap<string, string>;
  /** The names of the services that the command deploys, and of those whose anonymous volumes it gives up. */
  readonly chosen: readonly string[];
  readonly renewed: readonly string[];
  /** The command removes the services that have left the file. */
  readonly prunes: boolean;
  /** The images that the command builds. */
  readonly built: readonly string[];
  readonly inventory: StackInventory;
  /** Whether a path of the node has no files; undefined if that is unknown from another machine. */
  isVacant(path: string): boolean | undefined;
  /** What a path of the node is. `other` has no data: the checkout, files in git or a socket. Undefined if unknown. */
  kindOf?(path: string): 'directory' | 'file' | 'other' | undefined;
}

/** The path of a key of `dataByTarget`; undefined for a volume. */
export function pathOf(data: string, services: readonly ServiceSpec[]): string | undefined {
  if (data.startsWith('/')) return data;
  return services.flatMap(({ task }) => task.placement.directories ?? []).find(({ name }) => name === data)
    ?.path;
}

/** The directory that the data has been, as deployed or before `down`. */
export function formerDirectory(
  { deployed, inventory }: Pick<RiskFacts, 'deployed' | 'inventory'>,
  data: string,
): Directory | undefined {
  return [
    ...deployed.flatMap(({ task }) => task.placement.directories ?? []),
    ...(inventory.directories ?? []).map(({ directory }) => directory),
  ].find(({ name }) => name === data);
}

/** The path that the data has had; undefined for a volume. */
export function formerPath(
  facts: Pick<RiskFacts, 'deployed' | 'inventory'>,
  data: string,
): string | undefined {
  return data.startsWith('/') ? data : formerDirectory(facts, data)?.path;
}

/** For two keys of `dataByTarget`: whether `part` is `whole`, or a path in it. */
export function isWithin(facts: RiskFacts, part: string, whole: string): boolean {
  const [inner, outer] = [part, whole].map((data) => pathOf(data, facts.services) ?? formerPath(facts, data));
  return part === whole || (inner !== undefined && outer !== undefined && pathInside(outer, inner) !== null);
}

export function wantsEmpty(spec: ServiceSpec | undefined): boolean {
  return spec?.task.placement.volumeAffinity === 'preferred';
}

export function isHeld({ inventory }: RiskFacts, name: string): boolean {
  return inventory.nodes.some(({ volumes }) => volumes.some((one) => one.name === name));
}

export function startsEmpty(facts: RiskFacts, data: string): boolean {
  const path = pathOf(data, facts.services);
  return path === undefined ? !isHeld(facts, data) : facts.isVacant(path) === true;
}

export function isDatabase(facts: Pick<RiskFacts, 'deployed' | 'inventory'>, data: string): boolean {
  // A directory that has moved to another node is a volume there.
  const places = [data, formerPath(facts, data)];
  return facts.inventory.nodes.some(({ databases = [], misplaced = [] }) => {
    const moved = misplaced.find(({ name }) => name === data);
    return databases.some((one) => (moved && 'found' in moved ? one === moved.found : places.includes(one)));
  });
}

export function dataOf(services: readonly ServiceSpec[]): string[] {
  return services.flatMap((spec) => [...dataByTarget(spec).values()]);
}

/** What another machine can tell of a path, from the nodes that have answered. */
export function isVacantEverywhere({ nodes }: StackInventory, path: string): true | undefined {
  const answers = nodes.filter(({ isCurrent }) => isCurrent).map((one) => one.vacantPaths?.includes(path));
  return (answers.length > 0 && answers.every(Boolean)) || undefined;
}
