/** What a protected volume has after it was emptied or created again becomes no copy or backup until a person accepts it. */
import type { Change } from '../../../../src/manager/state/actions.ts';
import { backupsOf, managedVolume, policyOf } from '../../../../src/manager/state/managed-volumes.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ManagedVolume } from '../../../../src/model/volumes/objects.ts';
import type { Wipe } from '../../world/runtime.ts';
import { type VolumeSteps, wipeOf } from '../../world/volume-steps.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { backupContent, countMeetings, endedOperations } from './data.ts';

export function goodCopies(ledger: Ledger, steps: VolumeSteps): PromiseCheck {
  /** The losses that nobody has answered, by the ids of their volumes. */
  const open = new Map<string, Wipe>();

  const savedOf = (store: Store, { id, copies }: ManagedVolume): (readonly string[])[] =>
    [
      ...backupsOf(store, id).map((backup) => backupContent(steps, backup)),
      ...copies.map(({ nodeId, snapshot }) => steps.disk(nodeId).repositories.get(id)?.get(snapshot)),
    ].filter((content) => content !== undefined);

  /** It covers all volumes that are used together. */
  const isAcceptance = ({ table, before, after }: Change, id: string): boolean =>
    table === 'volumeOperation' &&
    before === null &&
    after?.cause === 'user' &&
    after.volumes.some((one) => one.id === id) &&
    after.volumes.some(({ name }) => ledger.accepted.has(name));

  function answerTo(store: Store, changes: readonly Change[], volume: ManagedVolume): string | undefined {
    const { id, content } = volume;
    const [before = volume] = changes.flatMap(
      (one) => (one.table === 'managedVolume' && one.id === id && one.before) || [],
    );
    if (before.content?.loss && !content?.loss && changes.some((one) => isAcceptance(one, id)))
      return 'accept';
    const { backup, copies } = policyOf(store, volume) ?? {};
    if (!backup && !copies && JSON.stringify(before.content) !== JSON.stringify(content))
      return 'unprotected';
    // A person has removed the nodes of its last copies, or their policy.
    const areGivenUp =
      before.copies.length > 0 &&
      (!copies || before.copies.every(({ nodeId }) => !store.get('node', nodeId)));
    if (areGivenUp && savedOf(store, volume).length === 0) return 'nothingLeft';
    return endedOperations(changes).find(
      ({ kind, phase, volumes }) =>
        phase === 'done' &&
        (kind === 'restore' || kind === 'failover') &&
        volumes.some((one) => one.id === id),
    )?.kind;
  }

  return {
    wiped({ nodeId, engine }, name) {
      const { store } = ledger;
      const [volume, wipe] = [store && managedVolume(store, name, nodeId), engine.volumes.get(name)?.wipe];
      if (!store || !volume || !wipe || !savedOf(store, volume).some(({ length }) => length > 0)) return;
      open.set(volume.id, wipe);
      ledger.count(`check.wipe.${wipe.kind}`);
      if (ledger.hasLostEntries) ledger.count('check.wipe.afterRecovery');
    },
    committed(store, changes) {
      if (open.size > 0) countMeetings(ledger, changes, 'wipe');
      for (const [id, wipe] of open) {
        const volume = store.get('managedVolume', id);
        const answer = volume ? answerTo(store, changes, volume) : 'removed';
        if (volume === undefined || answer !== undefined) {
          ledger.count(`check.wipe.${answer}`);
          open.delete(id);
          continue;
        }
        const bad = savedOf(store, volume).find((content) => wipeOf.get(content) === wipe);
        if (bad === undefined) continue;
        open.delete(id);
        // New files in the same directory cannot be told from ordinary writes.
        if (wipe.kind === 'emptied' && bad.length > 0) ledger.count('check.wipe.refilled');
        else ledger.world.violation(`good copies: ${volume.name} was ${wipe.kind}, and is saved unaccepted`);
      }
    },
  };
}
