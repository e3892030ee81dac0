/** Finds the ways in which a deployment would part services from their data, or give a database two servers (ADR 169). */
import { abandonAdvice, fallbackAdvice } from '../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { Directory } from '../model/volumes/home.ts';
import { lossAdvice, lossText } from '../model/volumes/loss-texts.ts';
import type { FoundData, Whereabouts } from '../model/volumes/whereabouts.ts';
import { boundData } from '../model/volumes/written-data.ts';
import type { Findings } from '../stacks/plan/project/data-checks.ts';
import { leftData } from './left-data.ts';
import { dataOf, isDatabase, isHeld, pathOf, type RiskFacts, startsEmpty } from './risk-facts.ts';

export function dataRisks(facts: RiskFacts): Findings {
  const { errors, warnings } = leftData(facts);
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
