/** Finds the edits of a file that would start a service without its data. ADR 169 says which are refused. */
import { firstNames } from '../base/counted.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { parseAnonymous } from '../model/stack/project.ts';
import { dataByTarget, hasRepositoryOf } from '../model/volumes/data-use.ts';
import { overlaps } from '../model/volumes/directories.ts';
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
import { anonymousAt, anonymousOf, changedServices, removedData } from './former-data.ts';
import {
  dataOf,
  formerPath,
  isDatabase,
  isHeld,
  isWithin,
  pathOf,
  type RiskFacts,
  startsEmpty,
  wantsEmpty,
} from './risk-facts.ts';
import { unmountedData } from './unmounted-data.ts';

export function leftData(facts: RiskFacts): Findings {
  const all = [replacedVolumes(facts), unmountedData(facts), leftAnonymous(facts)];
  return { errors: all.flatMap((one) => one.errors), warnings: all.flatMap((one) => one.warnings) };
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

/** Guesses the same for a service with another name or image, or one that an earlier release has removed. */
function guessedWhileDown(facts: RiskFacts): Omit<Replacement, 'target'>[] {
  const { services, inactive, deployed, inventory } = facts;
  const mounted = mountedBy([...services, ...inactive]);
  const fresh = services.filter((spec) => {
    const data = dataOf([spec]);
    return (
      !facts.ids.has(spec.name) && data.some(isDeclaredVolume) && data.every((one) => startsEmpty(facts, one))
    );
  });
  const known = new Set([
    ...replacedWhileDown(facts).map(({ before }) => before),
    ...removedData(facts).flatMap(({ spec, data, use }) => (hasRepositoryOf(spec, use.image) ? data : [])),
  ]);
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

/** Where a service gets a volume or a bind at the path of an anonymous volume. */
function replacedAnonymous(facts: RiskFacts): Replacement[] {
  return changedServices(facts).flatMap(([old, spec]) => {
    if (facts.renewed.includes(spec.name)) return [];
    return [...dataByTarget(spec)].flatMap(([target, after]) => {
      const before = anonymousAt(facts, old, target);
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
