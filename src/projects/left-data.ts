/** Finds the edits of a file that would start a service without its data. ADR 169 says which are refused. */
import { firstNames } from '../base/counted.ts';
import { allMounts } from '../model/pod.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { DataUse } from '../model/stack/objects.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { isOfOtherGeneration, parseAnonymous } from '../model/stack/project.ts';
import { overlaps } from '../model/volumes/directories.ts';
import { anonymousSuffix, mountPath } from '../model/volumes/mount-digest.ts';
import { isAnonymousVolume } from '../model/volumes/mounts.ts';
import type { Findings } from '../stacks/plan/project/data-checks.ts';
import { directoryOf } from '../stacks/plan/project/directory-volumes.ts';
import { START_EMPTY } from '../stacks/plan/project/stay-with-data.ts';
import { engineVolumes } from '../stacks/plan/project/ties.ts';
import {
  dataByTarget,
  hasSameImage,
  heirOf,
  isDeclaredVolume,
  replacedData,
  type Replacement,
  repositoryOfService,
  setUpMark,
  useOf,
} from '../stacks/plan/renames.ts';
import { dataOf, isDatabase, isHeld, pathOf, type RiskFacts, startsEmpty } from './risk-facts.ts';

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
  /** With its digest. Empty after `down`. */
  readonly image: string;
}

function formerData(facts: RiskFacts): FormerData[] {
  const { services, chosen, ids, inventory } = facts;
  const deployed = changedServices(facts).flatMap(([old, spec]) => {
    const all = [...new Set(dataOf([old]))];
    return all.map((data) => ({ spec, data, use: useOf(old, data), all, image: old.task.container.image }));
  });
  const removed = services
    .filter(({ name }) => chosen.includes(name) && !ids.has(name))
    .flatMap((spec) => {
      const own = inventory.records.filter(({ service }) => service === spec.name);
      const uses = new Map(own.map(({ name, formerUse }) => [name, formerUse]));
      return Array.from(uses, ([data, use]) => ({ spec, data, use, all: [...uses.keys()], image: '' }));
    });
  return [...deployed, ...removed].flatMap(({ use, ...one }) => (use === undefined ? [] : { ...one, use }));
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
  const all = formerData(facts)
    .filter(({ spec, use }) => !wantsEmpty(spec) && use.repository === repositoryOfService(spec))
    .flatMap(unmountedOf);
  for (const one of all) {
    const { spec, target, data, isMoved } = one;
    const text = `${spec.name} would no longer have ${pathOf(data, facts.deployed) ?? `volume ${data}`} at ${target}. If it needs that data, mount it there again`;
    if (!isDatabase(facts, data)) {
      const isLeft = !isMoved && isDeclaredVolume(data) && isHeld(facts, data) && !hasOtherUser(facts, one);
      if (isLeft) found.warnings.push(text);
    } else if (mayBeMeant(facts, one)) found.warnings.push(text);
    else
      found.errors.push(`${text}; ${isMoved ? 'to change the path, first mount it at both' : START_EMPTY}`);
  }
  return found;
}

/** Whether two keys of `dataByTarget` are one volume, or paths of which one has the other. */
function sharesFiles({ services, deployed }: RiskFacts, a: string, b: string): boolean {
  const [one, other] = [a, b].map((data) => pathOf(data, [...services, ...deployed]));
  return a === b || (one !== undefined && other !== undefined && overlaps(one, other));
}

function hasOtherUser(facts: RiskFacts, { spec, data }: Unmounted): boolean {
  const others = [...facts.services, ...facts.inactive].filter((one) => one !== spec);
  return [...facts.inventory.shared, ...dataOf(others)].some((one) => sharesFiles(facts, one, data));
}

/** The service may be no server, may go on with migrated data, or may now expect its data at the new path. */
function mayBeMeant(facts: RiskFacts, unmounted: Unmounted): boolean {
  const { all, spec, data, isMoved } = unmounted;
  const isMigrated = (one: string): boolean =>
    one !== data &&
    (isDatabase(facts, one) || sharesFiles(facts, one, data) || (!all.includes(one) && isHeld(facts, one)));
  return (
    hasOtherUser(facts, unmounted) ||
    dataOf([spec]).some(isMigrated) ||
    (isMoved && !isSetUpAlike(facts, unmounted))
  );
}

function isSetUpAlike({ built }: RiskFacts, { spec, use, image: former }: FormerData): boolean {
  const { image } = spec.task.container;
  const [, digest = ''] = image.split('@');
  return !built.includes(image) && former.endsWith(digest) && use.setUp === setUpMark(spec);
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
