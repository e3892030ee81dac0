/** A followed project deploys each attempt at most once, never a broken or overtaken commit, and ends at the last push. */
import type { Store } from '../../../../src/manager/state/store.ts';
import { isOpen } from '../../../../src/model/follow/attempt.ts';
import { hasEnded } from '../../../../src/model/volumes/objects.ts';
import { isUnpullable } from '../../world/runtime.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import type { Repository } from '../repository.ts';
import { STACK } from '../service-settings.ts';

export function commits(ledger: Ledger, repository: Repository): PromiseCheck {
  const violation = (text: string): void => ledger.world.violation(`commits: ${text}`);
  const ageOf = (id: string): number => repository.commits.findIndex(({ commit }) => commit.id === id);
  return {
    committed(store, changes) {
      const source = store.get('source', STACK);
      if (source === undefined && store.count('attempt') > 0) violation('a record outlasts its source');
      if (source?.spec.project === undefined) return;
      const attempts = changes.filter((one) => one.table === 'attempt');
      for (const { id, before, after } of attempts) {
        if (before === null || after === null) continue;
        if (isOpen(before) && !isOpen(after))
          ledger.count(`action.commit.${after.lastReason ?? after.state}`);
        if (isOpen(before) && after.problem?.message.includes('cannot get the image') === true) {
          ledger.count('check.commit.unpulled');
          if (after.revision !== undefined) violation(`attempt ${id} is deployed although a pull has failed`);
        }
        if (before.revision !== undefined && after.revision !== before.revision)
          violation(`attempt ${id} is deployed again`);
        if (before.problem?.reason === 'BuildFailed' && isOpen(after))
          violation(`attempt ${id} builds a broken commit again`);
        const acceptsAny = source.spec.allowForcePush === true || source.spec.tag !== '';
        if (acceptsAny && isOpen(before) && after.problem?.reason === 'HistoryRewritten')
          violation(`attempt ${id} refuses a forced push, although its source accepts any history`);
        if (before.revision !== undefined || after.revision === undefined) continue;
        if (!isOpen(before) || repository.commits[ageOf(after.commit.id)]?.build?.isBroken)
          violation(`attempt ${id} is deployed although it has ended, or cannot be built`);
        if (after.undone !== undefined && after.undone !== source.applied.id)
          violation(`attempt ${id} gives values to an old commit, although a later push was deployed`);
        ledger.count('check.commit');
        if (after.log.restarts > after.failures + 1) ledger.count('check.commit.resumed');
        if (after.undo !== undefined) ledger.count('check.commit.backedUp');
      }
      for (const { table, before, after } of changes) {
        if (table === 'source' && before?.applied.id && ageOf(source.applied.id) > ageOf(before.applied.id))
          violation('an older commit replaces a newer one');
        // A plain stack's first commit is deployed just before its source replaces the project's.
        const isBuilt =
          table === 'revision' &&
          before === null &&
          after?.backup === undefined &&
          after?.note.endsWith(': Build');
        if (
          isBuilt &&
          after?.cause === 'deploy' &&
          !attempts.some((one) => one.after?.revision === after.number || one.after?.state === 'unchanged')
        )
          violation(
            `revision ${after.number} is deployed without its record, so a new leader would repeat it`,
          );
      }
    },
  };
}

export function unfinishedCommits(ledger: Ledger, store: Store, { commits: [head] }: Repository): string[] {
  if (store.get('source', STACK)?.spec.project === undefined) return [];
  const attempts = store.all('attempt').toSorted((a, b) => b.number - a.number);
  // The backup is judged with the other operations.
  const isBackingUp = store
    .all('volumeOperation')
    .some((one) => one.kind === 'backup' && one.whole !== undefined && !hasEnded(one));
  if (ledger.exempt({ commitAwaitsBackup: isBackingUp && attempts.some(isOpen) })) return [];
  const reason = attempts[0]?.problem?.reason;
  const hasBuilder = store
    .all('node')
    .some(({ spec, status }) => status.state === 'ready' && spec.availability !== 'drain');
  const mayWait = head?.definition.services.some(({ task }) => isUnpullable(task)) === true;
  if (
    (attempts[0]?.undone ?? attempts[0]?.commit.id) !== head?.commit.id ||
    (reason === 'BuildInterrupted' && hasBuilder) ||
    (reason === 'ImageUnavailable' && !mayWait)
  )
    return ['commits: the last push is not deployed'];
  return attempts.filter(isOpen).map(({ id, state }) => `commits: attempt ${id} is still ${state}`);
}
