/** Finds the data that a service would no longer have at its path, after a deleted or mistyped line. */
import { hasRepositoryOf, leftTargets, marksOf, tagOf, useOf } from '../model/volumes/data-use.ts';
import { isDatabaseFile } from '../model/volumes/databases.ts';
import { shiftedText } from '../stacks/plan/left-mounts.ts';
import type { Findings } from '../stacks/plan/project/data-checks.ts';
import { START_EMPTY } from '../stacks/plan/project/stay-with-data.ts';
import { isDeclaredVolume } from '../stacks/plan/renames.ts';
import { anonymousAt, deployedData, type FormerData, removedData, renamedData } from './former-data.ts';
import {
  dataOf,
  formerDirectory,
  formerPath,
  isDatabase,
  isHeld,
  isWithin,
  type RiskFacts,
  startsEmpty,
  wantsEmpty,
} from './risk-facts.ts';

interface Unmounted extends FormerData {
  readonly target: string;
  /** Where the service has the data now, if anywhere. It is `target` if only the subpath has changed. */
  readonly newTarget: string | undefined;
}

/** Under Compose, an image's `VOLUME` keeps the earlier volume at such a path. Here it gets an empty one. */
export function unmountedData(facts: RiskFacts): Findings {
  const found: Findings = { errors: [], warnings: [] };
  const renamed = renamedData(facts).flatMap(unmountedOf);
  const all = [
    ...[...deployedData(facts), ...removedData(facts)].flatMap(unmountedOf),
    ...renamed.filter((one) => !hasOtherUser(facts, one)),
  ].filter((one) => !wantsEmpty(one.spec) && mayNeedData(facts, one));
  for (const one of all) {
    const { data, newTarget } = one;
    if (!isDatabase(facts, data)) {
      if (mayHoldData(facts, data) && !looksMeant(facts, one)) found.warnings.push(textOf(facts, one));
    } else if (correctsPath(facts, one)) continue;
    else if (mayBeMeant(facts, one)) found.warnings.push(textOf(facts, one));
    else {
      const way =
        newTarget && newTarget !== one.target
          ? `if ${newTarget} is right, first deploy it at both paths`
          : START_EMPTY;
      found.errors.push(`${textOf(facts, one)}; ${way}`);
    }
  }
  return found;
}

function unmountedOf(former: FormerData): Unmounted[] {
  const { spec, data, use } = former;
  const now = useOf(spec, data)?.targets ?? [];
  return leftTargets(spec, data, use).map((target) => ({
    ...former,
    target,
    newTarget: now.includes(target) ? target : now[0],
  }));
}

/** A service with another image has other needs, unless it still mounts the database. */
function mayNeedData(facts: RiskFacts, { spec, data, use, newTarget }: Unmounted): boolean {
  return hasRepositoryOf(spec, use.image) || (newTarget !== undefined && isDatabase(facts, data));
}

function textOf(facts: RiskFacts, { spec, service, data, target, newTarget }: Unmounted): string {
  if (newTarget === target) return `${spec.name} would get ${shiftedText(data, target)}`;
  const place = `${formerPath(facts, data) ?? `volume ${data}`} at ${target}`;
  return service === spec.name
    ? `${service} would no longer have ${place}. If it needs that data, mount it there again`
    : `${spec.name} would not have ${place}, as ${service} had. If it needs that data, mount it there`;
}

/** A service that binds a directory above the data, such as the whole project, does not count. */
function hasOtherUser(facts: RiskFacts, { spec, data }: Unmounted): boolean {
  const others = [...facts.services, ...facts.inactive].filter((one) => one !== spec);
  return [...facts.inventory.shared, ...dataOf(others)].some((one) => isWithin(facts, one, data));
}

/** People bind their source code and their files of settings without `ro`, but keep no data there. */
function mayHoldData(facts: RiskFacts, data: string): boolean {
  const path = formerPath(facts, data);
  if (path === undefined) return isDeclaredVolume(data) && isHeld(facts, data);
  const kind = formerDirectory(facts, data)?.isFile ? 'file' : facts.kindOf?.(path);
  if (kind === 'file' ? !isDatabaseFile(path) : kind === 'other') return false;
  const isOnNode = facts.inventory.nodes.some(({ boundPaths }) => boundPaths?.includes(path));
  return isOnNode || isHeld(facts, data) || facts.isVacant(path) !== true;
}

/** For data that is no database: another service keeps it, the settings move with it, or it goes to the image's `VOLUME`. */
function looksMeant(facts: RiskFacts, unmounted: Unmounted): boolean {
  const { spec, use, newTarget } = unmounted;
  if (newTarget === undefined) return hasOtherUser(facts, unmounted);
  return marksOf(spec).paths !== use.paths || anonymousAtNewPath(facts, unmounted) !== undefined;
}

function anonymousAtNewPath(facts: RiskFacts, { service, newTarget }: Unmounted): string | undefined {
  const old = facts.deployed.find(({ name }) => name === service);
  return old && newTarget ? anonymousAt(facts, old, newTarget) : undefined;
}

/** The earlier path was the wrong one: the server has made itself a database at the new path. */
function correctsPath(facts: RiskFacts, unmounted: Unmounted): boolean {
  const volume = anonymousAtNewPath(facts, unmounted);
  return volume !== undefined && isDatabase(facts, volume);
}

/** The service may be no server or a new one, may go on with migrated data, or may expect its data at the new path. */
function mayBeMeant(facts: RiskFacts, unmounted: Unmounted): boolean {
  const { all, spec, service, data, newTarget } = unmounted;
  const isMigrated = (one: string): boolean => {
    if (one === data) return mayLookElsewhere(facts, unmounted);
    if (isDatabase(facts, one) || isWithin(facts, one, data) || isWithin(facts, data, one)) return true;
    if (all.includes(one)) return false;
    return isHeld(facts, one) || (!startsEmpty(facts, one) && mayLookElsewhere(facts, unmounted));
  };
  return (
    (service !== spec.name && newTarget === undefined) ||
    hasOtherUser(facts, unmounted) ||
    dataOf([spec]).some(isMigrated)
  );
}

/** Whether the service has another version of its image, or other paths in its settings. */
function mayLookElsewhere({ built }: RiskFacts, { spec, use }: Unmounted): boolean {
  const { image } = spec.task.container;
  const [, digest = ''] = image.split('@');
  const isSameImage =
    !built.includes(image) && tagOf(image) === tagOf(use.image) && use.image.endsWith(digest);
  return !isSameImage || marksOf(spec).paths !== use.paths;
}
