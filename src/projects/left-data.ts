/** Finds the edits of a file that would start a service without its data. ADR 169 says which are refused. */
import { firstNames } from '../base/counted.ts';
import { allMounts } from '../model/pod.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { isOfOtherGeneration, parseAnonymous } from '../model/stack/project.ts';
import { dataByTarget, type DataUse, hasRepositoryOf, setUpMark, useOf } from '../model/volumes/data-use.ts';
import { overlaps, pathInside } from '../model/volumes/directories.ts';
import { anonymousSuffix, mountPath } from '../model/volumes/mount-digest.ts';
import { isAnonymousVolume } from '../model/volumes/mounts.ts';
import type { Findings } from '../stacks/plan/project/data-checks.ts';
import { directoryOf } from '../stacks/plan/project/directory-volumes.ts';
import { START_EMPTY } from '../stacks/plan/project/stay-with-data.ts';
import { engineVolumes } from '../stacks/plan/project/ties.ts';
import {
  hasSameImage,
  heirOf,
  isDeclaredVolume,
  replacedData,
  type Replacement,
} from '../stacks/plan/renames.ts';
import { dataOf, formerPath, isDatabase, isHeld, pathOf, type RiskFacts, startsEmpty } from './risk-facts.ts';

export function leftData(facts: RiskFacts): Findings {
  const all = [replacedVolumes(facts), unmountedData(facts), leftAnonymous(facts)];
  return { errors: all.flatMap((one) => one.errors), warnings: all.flatMap((one) => one.warnings) };
}

function wantsEmpty(spec: ServiceSpec | undefined): boolean {
  return spec?.task.placement.volumeAffinity === 'preferred';
}

function renewAdvice({ stack }: RiskFacts, service: string): string {
  return `${START_EMPTY}, or run "swarmd up -V ${service.slice(stack.length + 1)}"`;
}

function mountedBy(services: readonly ServiceSpec[]): Set<string> {
  return new Set(engineVolumes(services).map(({ name }) => name));
}

/** Where a service that was removed returns with other data at the same path. */
function replacedWhileDown(facts: RiskFacts): Replacement[] {
  const specs = [...facts.services, ...facts.inactive];
  const mounted = [...mountedBy(specs), ...dataOf(specs)];
  return removedData(facts).flatMap(({ spec, data: before, use }) =>
    use.targets.flatMap((target) => {
      const after = dataByTarget(spec).get(target);
      if (after === undefined || mounted.some((one) => isWithin(facts, one, before))) return [];
      return { service: spec.name, target, before, after, isGuess: !isDatabase(facts, before) };
    }),
  );
}

/** Guesses the same for a service that was renamed too, or that an earlier release has removed. */
function guessedWhileDown(facts: RiskFacts): Omit<Replacement, 'target'>[] {
  const { services, inactive, deployed, inventory } = facts;
  const mounted = mountedBy([...services, ...inactive]);
  const fresh = services.filter((spec) => {
    const data = dataOf([spec]);
    return (
      !facts.ids.has(spec.name) && data.some(isDeclaredVolume) && data.every((one) => startsEmpty(facts, one))
    );
  });
  const known = new Set(removedData(facts).map(({ data }) => data));
  return inventory.records.flatMap(({ name, service }) => {
    if (mounted.has(name) || known.has(name) || !isDeclaredVolume(name)) return [];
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
  const { services, inactive, deployed, ids, chosen, renewed, prunes } = facts;
  const found: Findings = { errors: [], warnings: [] };
  for (const old of deployed) {
    const names = isOneOff(old) ? [] : anonymousOf(facts, old);
    if (names.length === 0 || [...services, ...inactive].some(({ name }) => name === old.name)) continue;
    const heir = heirOf(old, services, deployed);
    const next = heir ?? services.find((one) => !ids.has(one.name) && hasSameImage(one, old));
    const isServer = names.some((name) => isDatabase(facts, name));
    if (next === undefined) {
      if (prunes && isServer)
        found.warnings.push(
          `${old.name} is removed, and a rollback does not return its database in ${firstNames(names, 3)}`,
        );
      continue;
    }
    if (!(prunes || chosen.includes(next.name)) || renewed.includes(next.name) || wantsEmpty(next)) continue;
    const text = `${next.name} would not get the anonymous volumes of ${old.name}: ${firstNames(names, 3)}. To keep their data, keep the service's name`;
    // Otherwise the old service goes on running.
    if ((heir || prunes) && isServer) found.errors.push(`${text}; ${renewAdvice(facts, next.name)}`);
    else found.warnings.push(text);
  }
  return found;
}

/** Data that a service has had, as deployed or before `down`. */
interface FormerData {
  readonly spec: ServiceSpec;
  readonly data: string;
  readonly use: DataUse;
  /** All that the service had. */
  readonly all: readonly string[];
}

function deployedData(facts: RiskFacts): FormerData[] {
  return changedServices(facts).flatMap(([old, spec]) => {
    const all = [...new Set(dataOf([old]))];
    return all.map((data) => ({ spec, data, use: useOf(old, data) as DataUse, all }));
  });
}

function removedData({ services, chosen, ids, inventory: { formerUses = [] } }: RiskFacts): FormerData[] {
  return services
    .filter(({ name }) => chosen.includes(name) && !ids.has(name))
    .flatMap((spec) => {
      const own = formerUses.filter(({ service }) => service === spec.name);
      // Each slot has a record.
      const uses = new Map(own.map(({ name, use }) => [name, use]));
      return Array.from(uses, ([data, use]) => ({ spec, data, use, all: [...uses.keys()] }));
    });
}

/** Data that a service no longer has at `target`. */
interface Unmounted extends FormerData {
  readonly target: string;
  /** The service has it at a new path. */
  readonly isMoved: boolean;
}

function unmountedOf(former: FormerData): Unmounted[] {
  const { spec, data, use } = former;
  const paths = useOf(spec, data)?.targets ?? [];
  if (paths.some((path) => use.targets.includes(path))) return [];
  return use.targets
    .filter((target) => !coveredPaths(spec).includes(target))
    .map((target) => ({ ...former, target, isMoved: paths.length > 0 }));
}

/** Under Compose, an image's `VOLUME` keeps the earlier volume at such a path. Here it gets an empty one. */
function unmountedData(facts: RiskFacts): Findings {
  const found: Findings = { errors: [], warnings: [] };
  const all = [...deployedData(facts), ...removedData(facts)]
    .filter(({ spec, use }) => !wantsEmpty(spec) && hasRepositoryOf(spec, use.image))
    .flatMap(unmountedOf);
  for (const one of all) {
    const { spec, target, data, isMoved } = one;
    const text = `${spec.name} would no longer have ${formerPath(facts, data) ?? `volume ${data}`} at ${target}. If it needs that data, mount it there again`;
    if (!isDatabase(facts, data)) {
      const isLeft = !isMoved && isDeclaredVolume(data) && isHeld(facts, data) && !hasOtherUser(facts, one);
      if (isLeft) found.warnings.push(text);
    } else if (mayBeMeant(facts, one)) found.warnings.push(text);
    else
      found.errors.push(`${text}; ${isMoved ? 'to change the path, first mount it at both' : START_EMPTY}`);
  }
  return found;
}

/** For two keys of `dataByTarget`: whether `part` is `whole`, or a path in it. */
function isWithin(facts: RiskFacts, part: string, whole: string): boolean {
  const [inner, outer] = [part, whole].map((data) => pathOf(data, facts.services) ?? formerPath(facts, data));
  return part === whole || (inner !== undefined && outer !== undefined && pathInside(outer, inner) !== null);
}

/** A service that binds a directory above the data, such as the whole project, does not count. */
function hasOtherUser(facts: RiskFacts, { spec, data }: Unmounted): boolean {
  const others = [...facts.services, ...facts.inactive].filter((one) => one !== spec);
  return [...facts.inventory.shared, ...dataOf(others)].some((one) => isWithin(facts, one, data));
}

/** The service may be no server, may go on with migrated data, or may now expect its data at the new path. */
function mayBeMeant(facts: RiskFacts, unmounted: Unmounted): boolean {
  const { all, spec, data, isMoved } = unmounted;
  const isReconfigured = !isSetUpAlike(facts, unmounted);
  const hasFiles = (one: string): boolean =>
    isHeld(facts, one) || (isReconfigured && !startsEmpty(facts, one));
  const isMigrated = (one: string): boolean =>
    isDatabase(facts, one) ||
    isWithin(facts, one, data) ||
    isWithin(facts, data, one) ||
    (!all.includes(one) && hasFiles(one));
  return (
    hasOtherUser(facts, unmounted) ||
    dataOf([spec]).some((one) => one !== data && isMigrated(one)) ||
    (isMoved && isReconfigured)
  );
}

function isSetUpAlike({ built }: RiskFacts, { spec, use }: FormerData): boolean {
  const { image } = spec.task.container;
  const [, digest = ''] = image.split('@');
  return !built.includes(image) && use.image.endsWith(digest) && use.setUp === setUpMark(spec);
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
    ...guessedWhileDown(facts),
    ...replacedAnonymous(facts),
  ]) {
    const isMeant = wantsEmpty(services.find(({ name }) => name === service));
    const path = formerPath(facts, before);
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
