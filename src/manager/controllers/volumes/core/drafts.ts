/**
 * What a move, restore or failover takes along, and where to. These throw what requests.ts returns as a refusal.
 * Invariant: volumes that are replaced together get their data from one capture.
 */
import { abandonAdvice, fallbackAdvice } from '../../../../model/placement/local-volumes.ts';
import { failedPrecondition, SwarmdError } from '../../../../base/errors.ts';
import type { Random } from '../../../../base/random.ts';
import { utcText } from '../../../../model/cron.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import { formatDuration } from '../../../../model/quantities.ts';
import { isAnonymousOf, parseAnonymous } from '../../../../model/stack/project.ts';
import type { ManagedVolume, VolumeBackup, VolumeOperation } from '../../../../model/volumes/objects.ts';
import { foreignVolume } from '../../../admission/names.ts';
import { ProposedState } from '../../../admission/proposed-state.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { chooseDestination, destinationRefusal } from '../../../planning/volumes/destination.ts';
import { formerMounts, nodeNamedOn, volumeGroup } from '../../../planning/volumes/group.ts';
import {
  backupsOf,
  lastGoodBackup,
  managedVolume,
  managedVolumesNamed,
  managedVolumesOn,
  predecessorsOf,
} from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import {
  copiesOf,
  recoveryOf,
  usableCopies,
  comebackOf,
  volumeConditions,
} from '../../../state/volume-conditions.ts';
import { isContested } from '../../../state/volume-doubts.ts';
import { offersVolume } from '../../../state/volume-index.ts';
import {
  followsMachine,
  isSuperseded,
  newVolume,
  nodesWith,
  presentVolume,
  runningUser,
} from './adoption.ts';
import { doubtNote, doubtsOf, refillDoubt, requireLikelyBackup } from './doubtful-backups.ts';
import { finalNotes } from './final-backup.ts';
import { skippedHookNote } from './hooks.ts';
import { type BackupChoice, findBackup, recoveryBackup } from './lookup.ts';
import { nodeRefusal } from './records.ts';
import { hostnameOf } from '../../../state/hostname.ts';
import { dataOf, homeOf } from '../../../state/task-data.ts';
import { isOfSystem } from '../../../../model/volumes/directories.ts';
import { requireLevel } from '../../../state/feature-levels.ts';
import { LEVEL_0_4 } from '../../../../base/feature-level.ts';
import { leavingWarnings } from '../../../state/copy-warnings.ts';
import { heirsOf } from '../../../planning/volumes/heirs.ts';
import { nodeFlag, volumeArgument } from '../../../state/volume-commands.ts';
import { renamedFor } from './node-named.ts';
import { recordsAt } from '../../../state/volume-locations.ts';

export interface Drafting {
  readonly view: StateView;
  /** The one that the request names. */
  readonly volume: ManagedVolume;
  readonly cause: VolumeOperation['cause'];
  readonly nowMs: number;
  readonly random: Random;
}

export interface Draft extends Partial<Pick<VolumeOperation, 'toNode' | 'target' | 'notes' | 'isNew'>> {
  readonly volumes: readonly ManagedVolume[];
  /** By the id of the volume that gets it. */
  readonly backupIds?: ReadonlyMap<string, string>;
}

export interface RestoreChoice extends BackupChoice {
  readonly as?: string | undefined;
  readonly to?: NodeId | undefined;
}

export interface FailoverChoice {
  readonly to?: NodeId | undefined;
  /** Only a copy from this period qualifies. */
  readonly within?: { readonly fromMs: number; readonly toMs: number };
}

function reject(reason: string | null): void {
  if (reason !== null) throw failedPrecondition(reason);
}

export function timeText(at: number, nowMs: number): string {
  const age = formatDuration(Math.max(0, Math.ceil((nowMs - at) / 1_000)) * 1_000);
  return `${utcText(at)} (${age} old)`;
}

function namesOfGroup({ view, volume }: Drafting, fixed?: readonly string[]): readonly string[] {
  return volumeGroup(view, [volume.name], volume.nodeId, fixed).names;
}

/** Leaving out a partner that is managed under the machine's former node would split the capture, so this refuses. */
function adoptPartner({ view, nowMs, random }: Drafting, name: string, node: ClusterNode): ManagedVolume {
  if (managedVolumesNamed(view, name).some((one) => followsMachine(view, one, node, nowMs)))
    reject(`node ${node.description.hostname} has just rejoined with volume ${name}; try again shortly`);
  return newVolume(view, name, node, nowMs, random);
}

/** The volume and those that its tasks use with it, as far as they exist. */
export function groupOf(drafting: Drafting, fixed?: readonly string[]): ManagedVolume[] {
  const { view, volume } = drafting;
  const node = view.get('node', volume.nodeId);
  return namesOfGroup(drafting, fixed).flatMap((name) => {
    if (name === volume.name) return volume;
    const place = { name, nodeId: volume.nodeId };
    if (isContested(view, place)) return [];
    const exists = node !== undefined && (nodesWith(view, name).includes(node) || runningUser(view, place));
    return (
      presentVolume(view, place) ??
      (exists
        ? adoptPartner(drafting, name, node)
        : volume.removed && managedVolume(view, name, volume.nodeId)) ??
      []
    );
  });
}

/** For a refusal: what a person can do instead about a volume that is lost. */
function alternatives({ view, volume, cause, nowMs }: Drafting): string {
  if (cause !== 'user') return '';
  const loss = volumeConditions(view, volume, nowMs).find(({ type }) => type === 'VolumeLost');
  if (loss !== undefined) return `; ${loss.hint}`;
  const comeback = isIntact(view, volume) ? undefined : comebackOf(view, volume.name, volume.nodeId);
  return comeback === undefined ? '' : `; ${fallbackAdvice(comeback.from, comeback.command)}`;
}

/** Refuses unless the owner can read the volume's data. */
export function requireData(drafting: Drafting): void {
  const { view, volume } = drafting;
  if (volume.isHostPath) requireLevel(view, LEVEL_0_4, 'a backup of a host path');
  if (volume.directory?.path === '/')
    reject(`${volume.name} is the whole file system of its node; bind only the data`);
  if (volume.removed === true || isSuperseded(view, volume))
    reject(`the data of volume ${volume.name} on node ${volume.hostname} was removed or abandoned`);
  const refusal = nodeRefusal(view, volume.nodeId, volume.hostname);
  reject(refusal && refusal + alternatives(drafting));
}

/** `to` if it can take the volumes, or else the best node that can. */
export function destination(
  { view, volume }: Drafting,
  volumes: readonly ManagedVolume[],
  to?: NodeId,
  among?: NodeId[],
): NodeId {
  const group = volumeGroup(
    view,
    volumes.map(({ name }) => name),
    volume.nodeId,
  );
  if (to !== undefined) {
    reject(nodeRefusal(view, to) ?? destinationRefusal(view, group, to));
    return to;
  }
  const chosen = chooseDestination(view, group, among ?? heirsOf(view, volume));
  if (!chosen.ok) throw failedPrecondition(chosen.reason);
  return chosen.value;
}

function togetherNotes({ volume }: Drafting, volumes: readonly ManagedVolume[]): string[] {
  const others = volumes.filter(({ id }) => id !== volume.id).map(({ name }) => name);
  return others.length === 0
    ? []
    : [`this includes ${others.join(', ')}, which tasks use together with ${volume.name}`];
}

function fileNotes({ view, volume: { name, nodeId } }: Drafting): string[] {
  const tasks = volumeGroup(view, [name], nodeId).users.map(({ task }) => task);
  return leavingWarnings(tasks, view.get('node', nodeId));
}

/** The names of the other volumes that the tasks of `taken` need. */
function leftOut(drafting: Drafting, taken: readonly ManagedVolume[]): string[] {
  const { view, volume } = drafting;
  return namesOfGroup(drafting)
    .filter((name) => !taken.some((one) => one.name === name))
    .filter((name) => parseAnonymous(name) !== null || recordsAt(view, { ...volume, name }).length > 0);
}

/** A removed service may come back, also to volumes that are no longer in one group. */
function formerPartnerNotes(drafting: Drafting, taken: readonly ManagedVolume[]): string[] {
  const { view, volume } = drafting;
  const known = new Set([...namesOfGroup(drafting), ...taken.map(({ name }) => name)]);
  const partners = formerMounts(view, volume.nodeId).filter((names) => names.includes(volume.name));
  return Array.from(
    new Set(partners.flat()).difference(known),
    (name) =>
      `volume ${name}, which a removed service used with ${volume.name}, is not restored, so their data may disagree`,
  );
}

/** A node may be lost before it has reported a task's anonymous volumes. Only a person may go on without them. */
function unreportedNotes({ view, volume, cause }: Drafting): string[] {
  const { names, users } = volumeGroup(view, [volume.name], volume.nodeId);
  return users.flatMap(({ service, task }) => {
    const isNamed = names.some((name) => isAnonymousOf(name, task));
    const anonymous = dataOf(view, task).filter(({ kind }) => kind === 'anonymous');
    if (isNamed || !anonymous.some((data) => homeOf(data)?.id === volume.nodeId)) return [];
    const lead = `the anonymous volumes of ${service.spec.name} on node ${volume.hostname} have no copy or backup`;
    if (cause === 'policy')
      reject(
        `${lead}; to start them empty and lose their data, run "swarmd volume failover ${volumeArgument(view, volume)}"`,
      );
    return `${lead}, and start empty; their data stays there`;
  });
}

/** An anonymous volume has its service's id in its name, so a later service of the same name does not find it. */
function unmountedNotes(view: StateView, { name, awaitsService }: ManagedVolume): string[] {
  const id = parseAnonymous(name)?.serviceId;
  if (id === undefined || awaitsService !== undefined || view.get('service', id) !== undefined) return [];
  return [
    `no service will mount volume ${name}, because its own was removed; to use the data, restore it with --as NAME, and mount volume NAME`,
  ];
}

/** For one that stays on a lost node. */
function leftOutAdvice({ view, volume }: Drafting, name: string): string {
  if (managedVolume(view, name, volume.nodeId)?.awaitsRecovery) return ', and is restored next';
  const { recovery } = recoveryOf(view, name, volume.nodeId);
  if (recovery === 'restore')
    return `; to restore its backup too and lose newer writes, run "${comebackOf(view, name, volume.nodeId)?.command}"`;
  return parseAnonymous(name) === null
    ? `; ${abandonAdvice([volumeArgument(view, { ...volume, name })])}`
    : `, and starts empty; its data stays on node ${volume.hostname}`;
}

export function draftMove(drafting: Drafting, to: NodeId): Draft {
  const { volume } = drafting;
  requireData(drafting);
  if (to === volume.nodeId) reject(`volume ${volume.name} is already on node ${volume.hostname}`);
  const volumes = groupOf(drafting);
  return {
    volumes,
    toNode: destination(drafting, volumes, to),
    notes: [...togetherNotes(drafting, volumes), ...fileNotes(drafting)],
  };
}

/** Whether its node is up and has its data. */
function isIntact(view: StateView, volume: ManagedVolume): boolean {
  const owner = view.get('node', volume.nodeId);
  if (owner === undefined || isLost(owner) || volume.content?.loss) return false;
  return offersVolume(owner, volume.name) || runningUser(view, volume) !== undefined;
}

/** Why a failover would lose data for nothing. */
export function intactText({ name, hostname }: ManagedVolume): string {
  return `node ${hostname} is up and has volume ${name}; to change its node without losing writes, run "swarmd volume move ${name} NODE"`;
}

export function draftFailover(drafting: Drafting, { to, within }: FailoverChoice): Draft {
  const { view, volume, nowMs } = drafting;
  const { name } = volume;
  const isUp = !isLost(view.get('node', volume.nodeId));
  if (isIntact(view, volume)) reject(intactText(volume));
  // A manual failover omits those that were never copied, with a note.
  const volumes = groupOf(drafting).filter(
    (one) => one === volume || one.copies.length > 0 || isUp || drafting.cause !== 'user',
  );
  const reachable = usableCopies(view, volume).filter(({ nodeId }) => nodeId === (to ?? nodeId));
  if (reachable.length === 0)
    reject(
      `volume ${name} has no standby copy on ${to ? `node ${hostnameOf(view, to)}` : 'a node that is up'}${alternatives(drafting)}`,
    );
  const whole = reachable.filter(({ nodeId, operationId }) =>
    volumes.every((one) =>
      usableCopies(view, one).some((copy) => copy.nodeId === nodeId && copy.operationId === operationId),
    ),
  );
  if (whole.length === 0)
    reject(
      `no node has copies of ${volumes.map((one) => one.name).join(', ')} from the same moment, and tasks use them together`,
    );
  const copies = whole.filter(({ at }) => within === undefined || (at >= within.fromMs && at <= within.toMs));
  if (copies.length === 0)
    reject(
      `no copy of volume ${name} is within max_loss; to use an older copy and lose newer writes, run "swarmd volume failover ${volumeArgument(view, volume)}"`,
    );
  const toNode = destination(
    drafting,
    volumes,
    to,
    copies.map(({ nodeId }) => nodeId),
  );
  const notes = copies
    .filter(({ nodeId }) => nodeId === toNode)
    .map(
      ({ at }) =>
        `the copy on node ${hostnameOf(view, toNode)} is from ${timeText(at, nowMs)}; later writes are lost`,
    );
  const [newest] = copiesOf(view, volume);
  if (newest !== undefined && copies.some(({ nodeId, at }) => nodeId === toNode && at < newest.at))
    notes.push(
      `the copy on node ${hostnameOf(view, newest.nodeId)} is newer, from ${timeText(newest.at, nowMs)}, and its newer writes are lost`,
    );
  const backup = lastGoodBackup(view, volume.id);
  if (backup !== undefined && copies.some(({ nodeId, at }) => nodeId === toNode && at < backup.at))
    notes.push(
      `a backup is newer, from ${timeText(backup.at, nowMs)}; to lose fewer writes, run "swarmd volume restore ${name}${nodeFlag(view, volume) && ` --node ${toNode}`} --backup ${backup.id}" afterwards`,
    );
  notes.push(...unreportedNotes(drafting));
  for (const other of leftOut(drafting, volumes))
    notes.push(`volume ${other}, which the same tasks use, has no copy${leftOutAdvice(drafting, other)}`);
  return { volumes, toNode, notes: [...notes, ...togetherNotes(drafting, volumes)] };
}

/** What is wrong with a backup, or missing from it. */
function backupNotes(view: StateView, name: string, backup: VolumeBackup): string[] {
  const notes: string[] = [];
  if (backup.verified?.error)
    notes.push(
      `volume ${name}: its repository was found damaged; if that affects this backup, nothing is replaced`,
    );
  if (backup.preBackup === 'skipped') notes.push(skippedHookNote(view, backup.volumeId, name));
  if (backup.excluded !== undefined)
    notes.push(
      `the backup of ${name} excludes ${backup.excluded.join(', ')}, so the restored data lacks these paths`,
    );
  return notes;
}

/**
 * What a person must know before the backup replaces the volume.
 * @param insist how to accept the loss of a newer copy; null if the request does.
 */
export function replacementNotes(
  { view, cause }: Drafting,
  one: ManagedVolume,
  backup: VolumeBackup,
  insist: string | null,
): string[] {
  const notes = backupNotes(view, one.name, backup);
  const [copy] = copiesOf(view, one);
  notes.push(...doubtsOf(view, one, backup).map((doubt) => doubtNote(view, one, doubt)));
  if (copy === undefined || (copy.at <= backup.at && !refillDoubt(view, one, backup))) return notes;
  const value = copy.at > backup.at ? 'is newer than this backup' : 'has its earlier files';
  const loss = `volume ${one.name}: the standby copy on node ${hostnameOf(view, copy.nodeId)} ${value}, and a restore deletes it`;
  // The copy may be all that is left of those writes.
  if (cause === 'user' && insist !== null && !isIntact(view, one))
    reject(
      `${loss}; ${usableCopies(view, one).includes(copy) ? `run "swarmd volume failover ${volumeArgument(view, one)}"` : 'bring that node back'} first, or ${insist}`,
    );
  return [...notes, loss];
}

export function draftRestore(drafting: Drafting, choice: RestoreChoice): Draft {
  const { view, volume, cause, nowMs } = drafting;
  const backup = findBackup(view, volume, choice);
  const notes = [
    `restoring backup ${backup.id.slice(0, 12)} at ${backup.target}, from ${timeText(backup.at, nowMs)}`,
  ];
  const origin = view.get('managedVolume', backup.volumeId)?.name ?? volume.name;
  if (backup.volumeId !== volume.id)
    notes.push(`it is a backup of ${origin === volume.name ? 'an earlier volume of this name' : origin}`);
  notes.push(...backupNotes(view, volume.name, backup));
  if (choice.as !== undefined) return { ...draftNew(drafting, backup, choice.as, choice.to), notes };
  if (volume.directory !== undefined && isOfSystem(volume.directory.path))
    reject(`${volume.directory.path} belongs to the system, and is never replaced; restore it with --as`);

  if (cause === 'user') notes.push(...finalNotes(view, volume, backup));
  const isOwnerLost = isLost(view.get('node', volume.nodeId));
  const backupIds = new Map([[volume.id, backup.id]]);
  const staysOnOwner = choice.to === volume.nodeId || (choice.to === undefined && !isOwnerLost);
  const nodeNamed = nodeNamedOn(view, volume.nodeId);
  const group = groupOf(drafting, staysOnOwner ? nodeNamed : []);
  // Once volumes are deleted, only the capture shows which belong together.
  const unused = managedVolumesOn(view, volume.nodeId).filter(
    (one) =>
      one.removed === volume.removed &&
      !one.isHostPath &&
      (staysOnOwner || !nodeNamed.includes(one.name)) &&
      !(one.awaitsRecovery && one.recovered?.users) &&
      !group.some(({ name }) => name === one.name) &&
      !runningUser(view, one),
  );
  const volumes = [...group, ...unused].filter((one) => {
    const match = [one, ...predecessorsOf(view, one)]
      .flatMap(({ id }) => backupsOf(view, id))
      .find(({ operationId }) => operationId === backup.operationId);
    // A recovery gives each volume the backup that its report names.
    const hasOther = cause === 'recovery' && (recoveryBackup(view, one) ?? match) !== match;
    if (match !== undefined && one !== volume && one.name !== origin && !hasOther)
      backupIds.set(one.id, match.id);
    return backupIds.has(one.id);
  });
  const insist = `restore with --backup ${backup.id.slice(0, 12)}`;
  const isUnchosen = cause === 'user' && !choice.backupId && choice.at === undefined;
  for (const one of volumes) {
    const source = view.get('volumeBackup', backupIds.get(one.id) ?? '') ?? backup;
    if (isUnchosen) requireLikelyBackup(view, one, source, insist);
    notes.push(...replacementNotes(drafting, one, source, choice.backupId ? null : insist));
  }
  if (staysOnOwner) reject(nodeRefusal(view, volume.nodeId, volume.hostname));
  if (!staysOnOwner) notes.push(...unreportedNotes(drafting));
  for (const name of leftOut(drafting, volumes)) {
    const lead = `volume ${name}, which the same tasks use, is not in this backup`;
    if (!staysOnOwner && !isOwnerLost) reject(`${lead}; restore on node ${volume.hostname}, then move`);
    notes.push(
      lead +
        (staysOnOwner ? ' and stays as it is, so their data may disagree' : leftOutAdvice(drafting, name)),
    );
  }
  notes.push(...formerPartnerNotes(drafting, volumes));
  if (cause === 'user') notes.push(...volumes.flatMap((one) => unmountedNotes(view, one)));
  const toNode = staysOnOwner ? volume.nodeId : destination(drafting, volumes, choice.to);
  const labelled = volumes.map((one) => {
    const source = view.get(
      'managedVolume',
      view.get('volumeBackup', backupIds.get(one.id) ?? '')?.volumeId ?? '',
    );
    return {
      ...renamedFor(view, one, toNode, backupIds.get(one.id) ?? ''),
      stack: one.stack || (source?.stack ?? ''),
      labels: { ...source?.labels, ...one.labels },
    };
  });
  for (const [index, { name }] of labelled.entries())
    if (name !== volumes[index]?.name)
      notes.push(`${volumes[index]?.name} becomes ${name}, after its new node`);
  return { volumes: labelled, backupIds, toNode, notes: [...notes, ...togetherNotes(drafting, volumes)] };
}

function draftNew(drafting: Drafting, backup: VolumeBackup, name: string, to: NodeId | undefined): Draft {
  const { view, volume, nowMs, random } = drafting;
  if (
    managedVolumesNamed(view, name).some(({ removed }) => removed !== true) ||
    nodesWith(view, name).length > 0
  )
    throw new SwarmdError('ALREADY_EXISTS', `volume ${name} already exists; choose another name`);
  if (to !== undefined) reject(nodeRefusal(view, to));
  const node = view.get('node', to ?? readerOf(view, volume) ?? '');
  if (node?.description.runtimes.includes(volume.runtime) !== true)
    throw failedPrecondition(`volume ${name} needs a node with the ${volume.runtime} runtime`);
  const { stack, runtime, labels } = volume;
  const isOfStack = foreignVolume(new ProposedState(view), stack, name) === null;
  const created = {
    ...newVolume(view, name, node, nowMs, random),
    runtime,
    ...(isOfStack && { stack, labels }),
  };
  return { volumes: [created], backupIds: new Map([[created.id, backup.id]]), toNode: node.id, isNew: true };
}

/** The node that reads the volume's backups: its owner or, failing that, a manager, which has the key anyway. */
export function readerOf(view: StateView, volume: ManagedVolume): NodeId | undefined {
  if (nodeRefusal(view, volume.nodeId) === null) return volume.nodeId;
  const able = [...view.all('node')].filter(
    ({ id, description }) => nodeRefusal(view, id) === null && description.runtimes.includes(volume.runtime),
  );
  return (able.find(({ manager }) => manager !== undefined) ?? able[0])?.id;
}
