/**
 * Keeps services with their data and with each other, as they are under Compose, where there is one machine (ADR 97).
 * Invariant: no service is sent away from a volume with its data unless its placement says so, and none from other data
 * without a warning.
 */
import { replicasOf } from '../../../model/placement/spreading.ts';
import { type ClusterNode, isNodeUp } from '../../../model/objects.ts';
import { localVolumeSources } from '../../../model/placement/local-volumes.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { barringTaint } from '../../../model/placement/taints.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isPinnedTo, PIN, PROJECT_LABEL, returnAdvice, withPins } from '../../../model/stack/project.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { dataFindings, type Findings, hostsOf } from './data-checks.ts';
import {
  holdersOf,
  type Location,
  type Member,
  memberOf,
  type ProjectFacts,
  tiesOf,
  isBoundHere,
} from './members.ts';
import { groupsOf, hostTies, nodeVolumes, pathSharers, hasHostPorts } from './ties.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { nameDependency } from '../../../model/volumes/mounts.ts';
import { withDirectoriesOf } from '../../../model/volumes/directories.ts';
import { immovablePath } from '../../../model/placement/host-paths.ts';

export interface PlacedProject extends Findings {
  readonly services: readonly ServiceSpec[];
  readonly notes: readonly string[];
}

export const START_EMPTY =
  'to leave the data behind and start on an empty volume, set "x-volume-affinity: preferred" under deploy.placement';

type Homes = ReadonlyMap<Member, string>;

/** Labels the services, makes `required` the default volume affinity, and constrains those that need it to one node. */
export function stayWithData(
  stack: string,
  services: readonly ServiceSpec[],
  facts: ProjectFacts,
): PlacedProject {
  const members = services.map((spec) => memberOf(facts, spec));
  const { errors, warnings } = dataFindings(stack, services, facts);
  const homes = new Map<Member, string>();
  const isSharedLater = sharesWith(facts.inactive ?? []);
  const placed = members.filter(({ isSpread }) => !isSpread);
  for (const group of groupsOf(placed, [...containerLinks(placed), ...sharedData(placed).values()])) {
    const isUnitable =
      nodesWithAll(
        facts,
        group.flatMap(({ needs, keeps }) => [...needs, ...keeps]),
      ).length > 0;
    for (const part of isUnitable ? [group] : groupsOf(group, containerLinks(group))) {
      const home = chooseNode(facts, part);
      if (home === undefined) errors.push(conflictText(facts, part));
      else if (group.some(isSharedLater) || needsConstraint(facts, group))
        for (const member of part) homes.set(member, home);
      if (home !== undefined) warnings.push(...part.flatMap((member) => moveWarnings(facts, member, home)));
    }
  }
  for (const [member, home] of homes) errors.push(...strandingErrors(facts, member, home));
  if (facts.nodes.length > 1) warnings.push(...splitWarnings(facts, members, homes));
  return {
    services: members.map((member) => placedSpec(member.spec, homes.get(member))),
    errors,
    warnings,
    notes: facts.nodes.length > 1 ? homeNotes(facts, homes) : [],
  };
}

/** Each member with those whose namespaces or volumes it uses. */
function containerLinks(members: readonly Member[]): Member[][] {
  const byName = new Map(members.map((member) => [member.spec.name, member]));
  return members.map((member) => [
    member,
    ...providerNames(member.spec.task).flatMap((name) => byName.get(name) ?? []),
  ]);
}

/** Tells whether one of `others` would need the member's node. */
function sharesWith(others: readonly ServiceSpec[]): (member: Member) => boolean {
  const mounted = new Set(others.flatMap(nodeVolumes));
  const providers = new Set(others.flatMap(({ task }) => providerNames(task)));
  return ({ spec, volumes }) => providers.has(spec.name) || volumes.some((name) => mounted.has(name));
}

/** The users of each volume and written directory. */
function sharedData(members: readonly Member[]): Map<string, Member[]> {
  const users = new Map(pathSharers(members));
  for (const member of members)
    for (const name of member.volumes) users.getOrInsert(`volume ${name}`, []).push(member);
  return users;
}

function nodesWithAll({ nodes }: ProjectFacts, locations: readonly Location[]): ClusterNode[] {
  return nodes.filter(({ id }) => locations.every(({ nodeIds }) => nodeIds.includes(id)));
}

/** The nodes to which the records of these volumes draw tasks. */
function recordedNodes({ records }: ProjectFacts['inventory'], volumes: readonly string[]): string[] {
  return records.flatMap(({ name, nodeId, isPerNode }) =>
    volumes.includes(name) && isPerNode !== true ? nodeId : [],
  );
}

/** Volume affinity is enough for a single task whose volumes are new or recorded, and it follows a node that rejoins. */
function needsConstraint(facts: ProjectFacts, group: readonly Member[]): boolean {
  const { inventory } = facts;
  const isUnrecorded = (volume: string): boolean =>
    holdersOf(inventory, volume).length > 0 && recordedNodes(inventory, [volume]).length === 0;
  return group.some(({ spec, volumes, images, pins }) => {
    if (isBoundHere(facts, spec) || hostTies(spec).length > 0 || images.length > 0) return true;
    // Its files could travel, but its clients know the address of their machine.
    if (spec.task.placement.copies !== undefined && hasHostPorts(spec)) return true;
    return (
      volumes.length > 0 &&
      (group.length > 1 || replicasOf(spec) > 1 || pins.length > 0 || volumes.some(isUnrecorded))
    );
  });
}

/** Whether the node could run a task of the service now, apart from its constraints. */
export function takes(node: ClusterNode, { task }: ServiceSpec): boolean {
  const { runtimes, resources } = node.description;
  const { nanoCpus = 0, memoryBytes = 0, generic = {} } = task.resources.reservations ?? {};
  return (
    isNodeUp(node) &&
    node.spec.availability === 'active' &&
    runtimes.includes(task.runtime) &&
    barringTaint(node.spec.taints, task.placement.tolerations) === undefined &&
    nanoCpus <= resources.nanoCpus &&
    memoryBytes <= resources.memoryBytes &&
    Object.keys(generic).every((kind) => kind in resources.generic)
  );
}

/** Undefined if no node has all that the members need. */
function chooseNode(facts: ProjectFacts, part: readonly Member[]): string | undefined {
  const usesHost = ({ spec }: Member): boolean => hostTies(spec).length > 0;
  const volumes = part.flatMap((member) => member.volumes);
  // Most important first. A wish that none of the remaining nodes meets is skipped.
  const wishes: (readonly string[])[] = [
    ...part.flatMap(({ keeps }) => keeps.map(({ nodeIds }) => nodeIds)),
    recordedNodes(facts.inventory, volumes),
    part.filter(usesHost).flatMap(({ pins }) => pins),
    ...part.flatMap(({ images }) => images.map(({ nodeIds }) => nodeIds)),
    facts.nodes.filter((node) => part.every(({ spec }) => takes(node, spec))).map(({ id }) => id),
    part.flatMap(({ pins }) => pins),
    part.some((one) => usesHost(one) || one.spec.task.placement.copies) ? [facts.here] : [],
    part.flatMap(({ current }) => current),
    [facts.here],
  ];
  let candidates = nodesWithAll(
    facts,
    part.flatMap(({ needs }) => needs),
  ).map(({ id }) => id);
  for (const wish of wishes) {
    const met = candidates.filter((id) => wish.includes(id));
    if (met.length > 0) candidates = met;
  }
  return candidates.toSorted()[0];
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ spec }) => spec.name).join(', ');
}

function conflictText(facts: ProjectFacts, part: readonly Member[]): string {
  const needs = part.flatMap((member) =>
    member.needs.map(({ what, nodeIds }) => `${what} (${hostsOf(facts, nodeIds)})`),
  );
  return `no node has all that ${namesOf(part)} needs: ${[...new Set(needs)].join(', ')}. ${moveAdvice(facts, part)}change the placement; ${START_EMPTY}`;
}

/** The move that brings a volume to a node with all else, unless a path of its present node would refuse it. */
function moveAdvice(facts: ProjectFacts, part: readonly Member[]): string {
  const needs = part.flatMap((member) => member.needs);
  const data = needs.filter(({ what }) => what.startsWith('volume '));
  const able = nodesWithAll(
    facts,
    needs.filter((one) => !data.includes(one)),
  );
  const to = able.find(({ id }) => data.some(({ nodeIds }) => nodeIds.includes(id))) ?? able[0];
  const away = to && data.find(({ nodeIds }) => !nodeIds.includes(to.id));
  if (to === undefined || away === undefined) return 'To go on, ';
  const deployed = facts.deployed
    .map(({ spec }) => spec)
    .filter(({ name }) => part.some(({ spec }) => spec.name === name));
  const isTied = deployed.some(
    (spec) => immovablePath(spec) !== undefined && away.nodeIds.some((id) => isPinnedTo(spec.task, id)),
  );
  const volume = away.what.slice('volume '.length);
  // A move would set that node's copy aside.
  if (holdersOf(facts.inventory, volume).includes(to.id))
    return `Node ${to.description.hostname} has a copy of its own; ${otherCopyAdvice(facts, volume, away.nodeIds)} and repeat this command. Or `;
  if (isTied) return 'To go on, ';
  const from = away.nodeIds.length > 1 ? ` --node ${away.nodeIds[0]}` : '';
  const move = `"swarmd volume move ${volume} ${to.description.hostname}${from}"`;
  return deployed.every(({ task }) => placementCheck(withPins(task, () => to.id).placement)(to))
    ? `Run ${move}, or `
    : `To take the data along, deploy without a constraint, run ${move}, and then add the new constraint. Or `;
}

/** The records keep the services with the copies on `nodeIds`, whatever their constraints. */
function otherCopyAdvice(facts: ProjectFacts, volume: string, nodeIds: readonly string[]): string {
  const flags = ` --node ${hostsOf(facts, nodeIds.slice(0, 1))}`;
  return `to use that and lose the data of the other, run "swarmd down" and "swarmd volume abandon ${volume}${flags}",`;
}

/** The part of the data that tasks on `current` lose when all of them run on `home`. */
function leftBehind(data: Location, current: readonly string[], home: string): Location[] {
  const others = data.nodeIds.filter((id) => id !== home);
  const nodeIds = data.nodeIds.includes(home) ? others.filter((id) => current.includes(id)) : others;
  return nodeIds.length === 0 ? [] : [{ ...data, nodeIds }];
}

/** Refuses a move that the file does not ask for, such as one to a new relative bind. */
function strandingErrors(
  facts: ProjectFacts,
  { spec, needs, keeps, current }: Member,
  home: string,
): string[] {
  const { placement } = spec.task;
  if (placement.volumeAffinity === 'preferred') return [];
  const allowed = facts.nodes.filter(placementCheck(placement));
  return [...needs, ...keeps]
    .flatMap((one) => (one.isUsed === true ? leftBehind(one, current, home) : []))
    .filter(({ nodeIds }) => allowed.some(({ id }) => nodeIds.includes(id)))
    .map(
      ({ what, nodeIds }) =>
        `${spec.name} would move to ${hostsOf(facts, [home])} and leave ${what} on ${hostsOf(facts, nodeIds)}. Use configs in place of relative binds, or save the files with "swarmd compose cp"; ${START_EMPTY}`,
    );
}

function moveWarnings(
  facts: ProjectFacts,
  { spec, keeps, pins, volumes, current }: Member,
  home: string,
): string[] {
  const host = hostsOf(facts, [home]);
  const left = keeps.flatMap((one) => (one.isTracked ? [] : leftBehind(one, current, home)));
  const ambiguous = volumes.filter(
    (name) => current.length === 0 && holdersOf(facts.inventory, name).length > 1,
  );
  return [
    ...(facts.bound.has(spec.name) && pins.some((id) => id !== home)
      ? [
          `${spec.name} moves here from another node; the files in its relative binds do not move with it. To keep using those files, run "swarmd up" on that node`,
        ]
      : []),
    ...left.map(({ what, nodeIds }) => {
      const hosts = nodeIds.map((id) => hostsOf(facts, [id]));
      const advice = returnAdvice(hosts, replicasOf(spec));
      return `${spec.name} moves to ${host}; ${what} stay on ${hostsOf(facts, nodeIds)}; ${advice}`;
    }),
    ...ambiguous.map(
      (name) =>
        `volume ${name} exists on ${hostsOf(facts, holdersOf(facts.inventory, name))}; ${spec.name} uses the one on ${host}. If your data is on another node, add a constraint on node.hostname`,
    ),
  ];
}

/** A warning for each volume or directory that is one under Compose, and several here. */
function splitWarnings(facts: ProjectFacts, members: readonly Member[], homes: Homes): string[] {
  const isSplit = (users: readonly Member[]): boolean =>
    users.some(({ isSpread, spec }) => isSpread && (users.length > 1 || replicasOf(spec) > 1)) ||
    new Set(users.map((member) => homes.get(member))).size > 1;
  return [...sharedData(members)].flatMap(([what, users]) => {
    if (!isSplit(users)) return [];
    const places = users.map((member) => {
      const home = homes.get(member);
      // Further replicas may be on their way to other nodes.
      const known = member.current.length > 1 || replicasOf(member.spec) <= 1 ? member.current : [];
      return `${member.spec.name} (${hostsOf(facts, home === undefined ? known : [home]) || 'any node'})`;
    });
    return `${what} is not shared between nodes, so the tasks of ${places.join(', ')} may see different files. To share the files, first save every copy. Then run "swarmd down", keep the data on one node only, and let all of them run there`;
  });
}

/** One line for each node. Relative binds have notes of their own. */
function homeNotes(facts: ProjectFacts, homes: Homes): string[] {
  const unbound = homes.keys().filter(({ spec }) => !facts.bound.has(spec.name));
  return Array.from(
    Map.groupBy(unbound, (member) => homes.get(member) ?? ''),
    ([home, members]) => {
      const reasons = members.map(
        (one) => `${one.spec.name} (${tiesOf(one).join(', ') || 'shares with another service'})`,
      );
      return `kept on node ${hostsOf(facts, [home])}: ${reasons.join(', ')}`;
    },
  );
}

function placedSpec(spec: ServiceSpec, home: string | undefined): ServiceSpec {
  let { placement } = spec.task;
  // In a global service, a slot in the name stands for the node's id, and no record follows such a volume.
  const sources = localVolumeSources(withDirectoriesOf(spec.task, [])).filter(
    (one) => !isGlobal({ spec }) || nameDependency(one) !== 'slot',
  );
  if (placement.volumeAffinity === undefined && sources.length > 0)
    placement = { ...placement, volumeAffinity: 'required' };
  if (home !== undefined && !isPinnedTo(spec.task, home))
    placement = { ...placement, constraints: [...placement.constraints, PIN + home] };
  return { ...spec, labels: { ...spec.labels, [PROJECT_LABEL]: 'true' }, task: { ...spec.task, placement } };
}
