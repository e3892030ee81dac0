/** What a protected volume has after it was emptied or created again becomes no copy or backup until a person accepts it. */
import type { Change } from '../../../../src/manager/state/actions.ts';
import { backupsOf, managedVolume } from '../../../../src/manager/state/managed-volumes.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ManagedVolume } from '../../../../src/model/volumes/objects.ts';
import type { Wipe } from '../../world/runtime.ts';
import { type VolumeSteps, wipeOf } from '../../world/volume-steps.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { backupContent, countMeetings, endedOperations } from './data.ts';
import { policyOf } from '../../../../src/manager/state/volume-policy.ts';

interface Loss {
  readonly wipe: Wipe;
  readonly hadBackup: boolean;
  readonly hadLastingFiles: boolean;
  /** It was captured while no policy protected it. */
  wasUnprotected?: boolean;
  /** A person has removed the nodes of its last copies, or their policy. Or a recovered state knows none. */
  hasNothingLeft?: boolean;
}

function formerState(changes: readonly Change[], volume: ManagedVolume): ManagedVolume {
  const [before = volume] = changes.flatMap(
    (one) => (one.table === 'managedVolume' && one.id === volume.id && one.before) || [],
  );
  return before;
}

export function goodCopies(ledger: Ledger, steps: VolumeSteps): PromiseCheck {
  /** The losses that nobody has answered, by the ids of their volumes. */
  const open = new Map<string, Loss>();

  const backupsIn = (store: Store, { id }: ManagedVolume): (readonly string[])[] =>
    backupsOf(store, id)
      .map((backup) => backupContent(steps, backup))
      .filter((one) => one !== undefined);
  const copiesIn = ({ id, copies }: ManagedVolume): (readonly string[])[] =>
    copies
      .map(({ nodeId, snapshot }) => steps.disk(nodeId).repositories.get(id)?.get(snapshot))
      .filter((one) => one !== undefined);
  const savedOf = (store: Store, volume: ManagedVolume): (readonly string[])[] => [
    ...backupsIn(store, volume),
    ...copiesIn(volume),
  ];

  /** It covers all volumes that are used together. */
  const isAcceptance = ({ table, before, after }: Change, id: string): boolean =>
    table === 'volumeOperation' &&
    before === null &&
    after?.cause === 'user' &&
    after.volumes.some((one) => one.id === id) &&
    after.volumes.some(({ name }) => ledger.accepted.has(name));

  function answerTo(changes: readonly Change[], volume: ManagedVolume): string | undefined {
    const { id, content } = volume;
    const before = formerState(changes, volume);
    if (before.content?.loss && !content?.loss && changes.some((one) => isAcceptance(one, id)))
      return 'accept';
    // After a forced new cluster, `volume accept` confirms what the owner has, in an operation that ends at once.
    if (
      changes.some(
        (one) => one.table === 'volumeOperation' && one.after?.phase === 'done' && isAcceptance(one, id),
      )
    )
      return 'confirm';
    return endedOperations(changes).find(
      ({ kind, phase, volumes }) =>
        phase === 'done' &&
        (kind === 'restore' || kind === 'failover') &&
        volumes.some((one) => one.id === id),
    )?.kind;
  }

  function noteLapses(store: Store, loss: Loss, before: ManagedVolume, volume: ManagedVolume): void {
    const { content } = volume;
    const { backup, copies } = policyOf(store, volume) ?? {};
    const isCaptured = content?.hasLaterBackups || JSON.stringify(before.content) !== JSON.stringify(content);
    // The default policy also takes caches, and so suspends nothing.
    loss.wasUnprotected ||= (!backup || backup.isDefault === true) && !copies && isCaptured;
    const areGivenUp =
      before.copies.length > 0 &&
      (!copies || before.copies.every(({ nodeId }) => !store.get('node', nodeId)));
    loss.hasNothingLeft ||= areGivenUp && savedOf(store, volume).length === 0;
  }

  return {
    wiped({ nodeId, engine }, name) {
      const { store } = ledger;
      const [volume, wipe] = [store && managedVolume(store, name, nodeId), engine.volumes.get(name)?.wipe];
      if (!store || !volume || !wipe || !savedOf(store, volume).some(({ length }) => length > 0)) return;
      open.set(volume.id, {
        wipe,
        hadBackup: backupsIn(store, volume).length > 0,
        hadLastingFiles: volume.content?.files?.haveLasted === true && !volume.isRewritten,
      });
      ledger.count(`check.wipe.${wipe.kind}`);
      if (ledger.hasLostEntries) ledger.count('check.wipe.afterRecovery');
    },
    rewound(store) {
      for (const [id, loss] of open) {
        const volume = store.get('managedVolume', id);
        loss.hasNothingLeft ||= volume !== undefined && savedOf(store, volume).length === 0;
      }
    },
    committed(store, changes) {
      if (open.size > 0) countMeetings(ledger, changes, 'wipe');
      for (const [id, loss] of open) {
        const { wipe, hadBackup, hadLastingFiles } = loss;
        const volume = store.get('managedVolume', id);
        const answer = volume ? answerTo(changes, volume) : 'removed';
        if (volume === undefined || answer !== undefined) {
          ledger.count(`check.wipe.${answer}`);
          open.delete(id);
          continue;
        }
        noteLapses(store, loss, formerState(changes, volume), volume);
        const isBad = (content: readonly string[]): boolean => wipeOf.get(content) === wipe;
        const bad = savedOf(store, volume).filter(isBad);
        if (bad.length === 0) continue;
        const exemptions = {
          wipedWithoutPolicy: loss.wasUnprotected === true,
          noGoodCopyLeft: loss.hasNothingLeft === true,
        };
        const breach = (what: string, more = {}): void =>
          ledger.breach(`good copies: ${volume.name} was ${what}`, { ...exemptions, ...more });
        // New files in the same directory may be a program's ordinary work, so backups go on.
        const volumeRefilled = wipe.kind === 'emptied' && bad.every(({ length }) => length > 0);
        breach(`${wipe.kind}, and is saved unaccepted`, { volumeRefilled });
        if (hadBackup && backupsIn(store, volume).every(isBad))
          breach('refilled, and has no earlier backup left');
        if (hadLastingFiles && copiesIn(volume).some(isBad)) breach('refilled, and is copied unaccepted');
      }
    },
  };
}
