/** `volume accept` after a recovery of the cluster: a person names the node whose data counts. */
import { failedPrecondition } from '../../../../base/errors.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import type { ManagedVolume, VolumeOperation } from '../../../../model/volumes/objects.ts';
import { volumeGroup } from '../../../planning/volumes/group.ts';
import { liveVolumes } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { doubtOf, doubtText, isContested, isSetAside, rivalsOf } from '../../../state/volume-doubts.ts';
import { currentHolder } from '../../../state/volume-index.ts';
import { newVolume, nextEpoch, presentVolume } from './adoption.ts';
import { type Draft, type Drafting, groupOf } from './drafts.ts';
import type { VolumeChoice } from './lookup.ts';
import { CHOICE_NOTE } from '../../../../model/status/texts.ts';
import { atEpoch, chosen } from './outcomes.ts';

function chosenRival(view: StateView, { name, node }: VolumeChoice): ClusterNode | undefined {
  const [rival, other] = rivalsOf(view, name).filter(
    ({ id, description }) => id === node || description.hostname === node,
  );
  if (other !== undefined) throw failedPrecondition(`several nodes are named ${node}; give the id of one`);
  return rival;
}

/** The volume whose data the chosen node may have taken over. */
export function findUnconfirmed(view: StateView, choice: VolumeChoice): ManagedVolume | undefined {
  const [volume, other] = liveVolumes(view, choice.name).filter(({ isUnconfirmed }) => isUnconfirmed);
  if (volume === undefined || chosenRival(view, choice) === undefined) return undefined;
  if (other === undefined) return volume;
  throw failedPrecondition(
    `several nodes had a volume ${choice.name}; first accept it with --node on each node that kept its own data`,
  );
}

/** An operation would record a rival's copy as a volume of its own, which ends the doubt without anybody's choice. */
export function requireUncontested(view: StateView, copy: ManagedVolume): void {
  if (!isContested(view, copy)) return;
  const [doubt] = liveVolumes(view, copy.name).flatMap((one) => doubtOf(view, one) ?? []);
  if (doubt !== undefined) throw failedPrecondition(doubtText(doubt));
}

/** The choice is final, so an owner without data is refused while a node with data can be chosen. */
function setAsideNotes(view: StateView, volume: ManagedVolume): string[] {
  if (!isSetAside(view, volume)) return [];
  const lead = `node ${volume.hostname} has set volume ${volume.name} aside`;
  const [rival] = rivalsOf(view, volume.name);
  const moved = liveVolumes(view, volume.name).filter((one) => one.isUnconfirmed && isSetAside(view, one));
  if (rival !== undefined && moved.length === 1)
    throw failedPrecondition(`${lead}; choose a node that has it, such as ${rival.description.hostname}`);
  return [`${lead}, so its tasks wait for a restore or start empty; "swarmd volume ls" shows the kept data`];
}

export function draftConfirmation(
  drafting: Drafting,
  node: string | undefined,
): Draft & Partial<Pick<VolumeOperation, 'phase' | 'isInPlace'>> {
  const { view, volume, nowMs, random } = drafting;
  const { name: own, nodeId, hostname } = volume;
  const [doubt, rival] = [doubtOf(view, volume), chosenRival(view, { name: own, node })];
  if (node === undefined && doubt !== null) throw failedPrecondition(doubtText(doubt));
  const { names } = volumeGroup(view, [own], nodeId);
  const notes = [
    `tasks use the data on node ${rival?.description.hostname ?? hostname}; no data is copied`,
    CHOICE_NOTE,
  ];
  if (rival === undefined) {
    // A node that took the data over obeys only a later epoch.
    const volumes = groupOf(drafting).map((one) =>
      chosen(view, atEpoch(one, nextEpoch([one], nowMs)), nowMs),
    );
    notes.push(...volumes.flatMap((one) => setAsideNotes(view, one)));
    return { volumes, notes, isInPlace: true, phase: 'done' };
  }
  const left = liveVolumes(view, own).find((one) => !one.isUnconfirmed && one.formerNodes.includes(rival.id));
  if (left !== undefined)
    throw failedPrecondition(
      `node ${rival.description.hostname} is about to set its volume ${own} aside, because that has moved to ${left.hostname}; choose another node`,
    );
  const owner = view.get('node', nodeId);
  const moved = names.filter((name) => rivalsOf(view, name).some(({ id }) => id === rival.id));
  // Those with which the machine has rejoined belong to its new node.
  const apart = moved.filter((name) => name !== own && owner && currentHolder(view, owner, name) !== owner);
  notes.push(
    ...apart.map(
      (name) => `this leaves out volume ${name}, with which node ${hostname} has rejoined; accept it too`,
    ),
  );
  const volumes = moved
    .filter((name) => !apart.includes(name))
    .flatMap(
      (name) =>
        presentVolume(view, { name, nodeId }) ?? (owner ? newVolume(view, name, owner, nowMs, random) : []),
    );
  return { volumes, notes, isInPlace: true, toNode: rival.id };
}
