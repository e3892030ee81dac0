/** Finds the ways in which a deployment would part services from their data, or give a database two servers (ADR 169). */
import { firstNames } from '../base/counted.ts';
import { deepEqual } from '../base/deep-equal.ts';
import { abandonAdvice, fallbackAdvice } from '../model/placement/local-volumes.ts';
import { allMounts } from '../model/pod.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { isOfOtherGeneration, parseAnonymous, type StackInventory } from '../model/stack/project.ts';
import { overlaps } from '../model/volumes/directories.ts';
import type { Directory } from '../model/volumes/home.ts';
import { lossAdvice, lossText } from '../model/volumes/loss-texts.ts';
import { anonymousSuffix, mountPath } from '../model/volumes/mount-digest.ts';
import { isAnonymousVolume } from '../model/volumes/mounts.ts';
import type { FoundData, Whereabouts } from '../model/volumes/whereabouts.ts';
import { boundData } from '../model/volumes/written-data.ts';
import type { Findings } from '../stacks/plan/project/data-checks.ts';
import { directoryOf } from '../stacks/plan/project/directory-volumes.ts';
import { START_EMPTY } from '../stacks/plan/project/stay-with-data.ts';
import { engineVolumes } from '../stacks/plan/project/ties.ts';
import {
  dataByTarget,
  hasSameImage,
  heirOf,
  imageOf,
  isDeclaredVolume,
  replacedData,
  type Replacement,
} from '../stacks/plan/renames.ts';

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
  /** The images that the project builds. */
  readonly built: readonly string[];
  readonly inventory: StackInventory;
  /** Whether a path of the node has no files; undefined from another machine. */
  isVacant(path: string): boolean | undefined;
}

export function dataRisks(facts: RiskFacts): Findings {
  const left = [replacedVolumes(facts), unmountedData(facts), leftAnonymous(facts)];
  const [errors, warnings] = [left.flatMap((one) => one.errors), left.flatMap((one) => one.warnings)];
  const renamed = renamedProject(facts);
  const lost = misplacedData(facts).flatMap((one) =>
    'loss' in one ? `${lossText(one)}; ${lossAdvice(one)}` : [],
  );
  return {
    errors: [...lost, ...deletedFiles(facts), ...renamed.errors, ...errors, ...secondServers(facts)],
    warnings: [
      ...movedData(facts).map(
        ({ name, path, found }) =>
          `${path} is not used: its data has moved to ${found}, where the services follow it. You may move it back; ${abandonAdvice([name])}`,
      ),
      ...renamed.warnings,
      ...warnings,
    ],
  };
}

/** The deployment would create a directory in the place of a data file, as Compose does. */
function deletedFiles(facts: RiskFacts): string[] {
  const directoriesOf = (specs: readonly ServiceSpec[]): Map<string, Directory> =>
    new Map(specs.flatMap(({ task }) => task.placement.directories ?? []).map((one) => [one.path, one]));
  const deployed = directoriesOf(facts.deployed);
  return [...directoriesOf(facts.services).values()]
    .filter(({ path, isFile }) => !isFile && deployed.get(path)?.isFile && facts.isVacant(path))
    .map(
      ({ name, path }) =>
        `the file ${path} was deleted; if its service still runs, "swarmd status" says how to get it back; ${fallbackAdvice('backup', `swarmd volume restore ${name}`)}; to start empty, create an empty file there`,
    );
}

function misplacedData({ services, inventory }: RiskFacts): Whereabouts[] {
  const bound = services.flatMap((spec) => boundData({ spec: spec.task, serviceAnnotations: spec }));
  return inventory.nodes
    .flatMap(({ misplaced = [] }) => misplaced)
    .filter(({ name, path }) => bound.some((one) => one.name === name && one.path === path));
}

export function movedData(facts: RiskFacts): FoundData[] {
  return misplacedData(facts).filter((one) => 'found' in one);
}

/** The path of a key of `dataByTarget`; undefined for a volume. */
function pathOf(data: string, services: readonly ServiceSpec[]): string | undefined {
  if (data.startsWith('/')) return data;
  return services.flatMap(({ task }) => task.placement.directories ?? []).find(({ name }) => name === data)
    ?.path;
}

function isHeld({ inventory }: RiskFacts, name: string): boolean {
  return inventory.nodes.some(({ volumes }) => volumes.some((one) => one.name === name));
}

function startsEmpty(facts: RiskFacts, data: string): boolean {
  const path = pathOf(data, facts.services);
  return path === undefined ? !isHeld(facts, data) : facts.isVacant(path) === true;
}

function isDatabase(
  { inventory, deployed }: Pick<RiskFacts, 'deployed' | 'inventory'>,
  data: string,
): boolean {
  const place = pathOf(data, deployed) ?? data;
  return inventory.nodes.some(({ databases = [], misplaced = [] }) => {
    const moved = misplaced.find(({ name }) => name === data);
    return databases.includes(moved && 'found' in moved ? moved.found : place);
  });
}

function dataOf(services: readonly ServiceSpec[]): string[] {
  return services.flatMap((spec) => [...dataByTarget(spec).values()]);
}

function renamedProject(facts: RiskFacts): Findings {
  const { stack, services, inventory } = facts;
  const found: Findings = { errors: [], warnings: [] };
  const own = dataOf(services).filter((name) => name.startsWith(`${stack}_`));
  // It has run under this name too.
  if (own.some((name) => isHeld(facts, name))) return found;
  for (const { stack: earlier, isDeployed, isGuess, data } of inventory.earlierProjects ?? []) {
    const renamed = (name: string): string => stack + name.slice(earlier.length);
    const left = data.find(({ name, service, path }) => {
      const heir = renamed(name);
      return (
        own.includes(heir) &&
        (!isGuess || services.some((one) => one.name === renamed(service))) &&
        (isDeployed || path === undefined || pathOf(heir, services) === undefined || startsEmpty(facts, heir))
      );
    });
    if (left === undefined) continue;
    const place = left.path ?? `volume ${left.name}`;
    const setName = `set "name: ${earlier}" in the compose file`;
    // A released script may create a second environment in this way, so a guess refuses nothing.
    if (isGuess)
      found.warnings.push(
        `project ${stack} is new, but project ${earlier} has data for the same service in ${place}. If you have renamed the project, run "swarmd down", and ${setName}`,
      );
    else
      found.errors.push(
        `these files have run as project ${earlier}, whose data is in ${place}; project ${stack} would be a second one. To go on with that data, ${setName}. For a second project, add "-p ${stack}" once`,
      );
  }
  return found;
}

function wantsEmpty(spec: ServiceSpec | undefined): boolean {
  return spec?.task.placement.volumeAffinity === 'preferred';
}

function renewAdvice({ stack }: RiskFacts, service: string): string {
  return `to start on empty anonymous volumes, run "swarmd up -V ${service.slice(stack.length + 1)}"`;
}

function mountedBy(services: readonly ServiceSpec[]): Set<string> {
  return new Set(engineVolumes(services).map(({ name }) => name));
}

/** After `down`, only the records tell which volumes a service had. */
function replacedWhileDown(facts: RiskFacts): Omit<Replacement, 'target'>[] {
  const { services, inactive, deployed, inventory } = facts;
  const mounted = mountedBy([...services, ...inactive]);
  const fresh = services.filter((spec) => {
    const data = dataOf([spec]);
    return (
      !facts.ids.has(spec.name) && data.some(isDeclaredVolume) && data.every((one) => startsEmpty(facts, one))
    );
  });
  return inventory.records.flatMap(({ name, service }) => {
    if (mounted.has(name) || !isDeclaredVolume(name)) return [];
    const isServer = isDatabase(facts, name);
    const isGone = deployed.length === 0 && [...services, ...inactive].every((one) => one.name !== service);
    // A database's service may have been renamed together with its volume.
    const spec =
      isServer && isGone && fresh.length === 1 ? fresh[0] : fresh.find((one) => one.name === service);
    const after = spec && dataOf([spec]).find(isDeclaredVolume);
    return spec && after ? { service: spec.name, before: name, after, isGuess: !isServer || isGone } : [];
  });
}

/** The paths at which the service has anything but an anonymous volume. */
function coveredPaths({ task }: ServiceSpec): string[] {
  return allMounts(task).flatMap((one) => (isAnonymousVolume(one) ? [] : mountPath(one.target)));
}

/** The anonymous volumes that the deployed service uses. */
function anonymousOf({ inventory, ids }: RiskFacts, spec: ServiceSpec): string[] {
  const { name, task } = spec;
  const covered = coveredPaths(spec).map((path) => anonymousSuffix(path, task));
  return inventory.nodes
    .flatMap(({ volumes }) => volumes.map((one) => one.name))
    .filter((one) => parseAnonymous(one)?.serviceId === ids.get(name) && !isOfOtherGeneration(one, task))
    .filter((one) => !covered.some((suffix) => one.endsWith(suffix)));
}

/** The deployed services that this command changes, each with its new spec. */
function changedServices({ services, deployed, chosen }: RiskFacts): [ServiceSpec, ServiceSpec][] {
  return deployed.flatMap((old) => {
    const spec = services.find(({ name }) => name === old.name);
    return spec !== undefined && chosen.includes(spec.name) ? [[old, spec]] : [];
  });
}

/** Where a service gets a volume or a bind at the path of an anonymous volume. */
function replacedAnonymous(facts: RiskFacts): Replacement[] {
  return changedServices(facts).flatMap(([old, spec]) => {
    const names = facts.renewed.includes(spec.name) ? [] : anonymousOf(facts, old);
    return [...dataByTarget(spec)].flatMap(([target, after]) => {
      const before = names.find((name) => name.endsWith(anonymousSuffix(target, old.task)));
      return before === undefined ? [] : { service: spec.name, target, before, after, isGuess: false };
    });
  });
}

/** Anonymous volumes belong to a service, so its successor under another name does not get them. */
function leftAnonymous(facts: RiskFacts): Findings {
  const { services, inactive, deployed, ids, chosen, renewed } = facts;
  const found: Findings = { errors: [], warnings: [] };
  for (const old of deployed) {
    const names = isOneOff(old) ? [] : anonymousOf(facts, old);
    if (names.length === 0 || [...services, ...inactive].some(({ name }) => name === old.name)) continue;
    const heir = heirOf(old, services, deployed);
    const next = heir ?? services.find((one) => !ids.has(one.name) && hasSameImage(one, old));
    if (next === undefined || !chosen.includes(next.name) || renewed.includes(next.name) || wantsEmpty(next))
      continue;
    const text = `${next.name} would not get the anonymous volumes of ${old.name}: ${firstNames(names, 3)}. To keep their data, keep the service's name`;
    // Without an heir, the old service goes on running.
    if (heir && names.some((name) => isDatabase(facts, name)))
      found.errors.push(`${text}; ${renewAdvice(facts, next.name)}`);
    else found.warnings.push(text);
  }
  return found;
}

/** Where a service loses its data, or gets it at another path. Under Compose, an image's `VOLUME` keeps the earlier volume. */
function unmountedData(facts: RiskFacts): Findings {
  const { services, inactive, inventory, deployed } = facts;
  const found: Findings = { errors: [], warnings: [] };
  for (const [old, spec] of changedServices(facts)) {
    if (wantsEmpty(spec) || !hasSameImage(old, spec)) continue;
    const [earlier, later] = [dataByTarget(old), dataByTarget(spec)];
    const ofOthers = [
      ...inventory.shared,
      ...dataOf([...services, ...inactive].filter((one) => one !== spec)),
    ];
    for (const [target, data] of earlier) {
      const paths = [...later].flatMap(([path, one]) => (one === data ? path : []));
      if (coveredPaths(spec).includes(target) || paths.some((path) => earlier.get(path) === data)) continue;
      const [isServer, isMoved] = [isDatabase(facts, data), paths.length > 0];
      if (
        !isServer &&
        (isMoved || ofOthers.includes(data) || !isDeclaredVolume(data) || !isHeld(facts, data))
      )
        continue;
      const hasOtherData = later
        .values()
        .some(
          (one) =>
            one !== data &&
            (isDatabase(facts, one) || !(dataOf([old]).includes(one) || startsEmpty(facts, one))),
        );
      const text = `${spec.name} would no longer have ${pathOf(data, deployed) ?? `volume ${data}`} at ${target}. If it needs that data, mount it there again`;
      // The service may be no server, or its new version or settings may expect the data at the new path.
      if (
        !isServer ||
        ofOthers.includes(data) ||
        hasOtherData ||
        (isMoved && !isSetUpAlike(facts, old, spec))
      )
        found.warnings.push(text);
      else
        found.errors.push(`${text}; ${isMoved ? 'to change the path, first mount it at both' : START_EMPTY}`);
    }
  }
  return found;
}

function isSetUpAlike({ built }: RiskFacts, old: ServiceSpec, spec: ServiceSpec): boolean {
  const { image } = spec.task.container;
  const [, digest = ''] = image.split('@');
  if (built.includes(image) || !old.task.container.image.endsWith(digest)) return false;
  const setUp = (one: ServiceSpec): unknown => {
    const { env, command, args } = one.task.container;
    return [imageOf(one), env, command, args];
  };
  return deepEqual(setUp(old), setUp(spec));
}

function replacedVolumes(facts: RiskFacts): Findings {
  const { services, inactive, deployed } = facts;
  const found: Findings = { errors: [], warnings: [] };
  const replaced = replacedData(
    services,
    deployed.filter(({ name }) => inactive.every((one) => one.name !== name)),
  );
  for (const { service, before, after, isGuess } of [
    ...replaced,
    ...replacedWhileDown(facts),
    ...replacedAnonymous(facts),
  ]) {
    const isMeant = wantsEmpty(services.find(({ name }) => name === service));
    const path = pathOf(before, deployed);
    const hasData = path === undefined ? isHeld(facts, before) : facts.isVacant(path) === false;
    // Another way of deploying may keep the same files in another volume.
    const [from, to] = [directoryOf(facts.stack, before), directoryOf(facts.stack, after)];
    const isSame = from !== null && to !== null && overlaps(from, to);
    if (isMeant || !(isDatabase(facts, before) || (hasData && !isSame)) || !startsEmpty(facts, after))
      continue;
    const isRenamed =
      path === undefined && !parseAnonymous(before) && isDeclaredVolume(before) && isDeclaredVolume(after);
    const text = `${service} would start on a new ${pathOf(after, services) ? `directory ${pathOf(after, services)}` : `volume ${after}`}, while the earlier data is in ${path ?? `volume ${before}`}. To keep the data, ${isRenamed ? `give the volume "name: ${before}"` : 'mount that again, or copy it first'}`;
    if (!isGuess && (isRenamed || isDatabase(facts, before)))
      found.errors.push(`${text}; ${parseAnonymous(before) ? renewAdvice(facts, service) : START_EMPTY}`);
    else found.warnings.push(text);
  }
  return found;
}

export function secondServers(facts: Pick<RiskFacts, 'services' | 'deployed' | 'inventory'>): string[] {
  return facts.services.flatMap((spec) => {
    const before = facts.deployed.find(({ name }) => name === spec.name);
    const data = dataOf([spec]).find((one) => isDatabase(facts, one));
    if (data === undefined || spec.mode.kind !== 'replicated' || spec.mode.replicas < 2) return [];
    if (before?.mode.kind !== 'replicated' || before.mode.replicas > 1 || !dataOf([before]).includes(data))
      return [];
    return `${spec.name} cannot have ${spec.mode.replicas} replicas: ${data} has a database, which a second server would destroy or start without. Give each server a service and a volume of its own`;
  });
}
