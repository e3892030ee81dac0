/**
 * A volume's last backup goes only with its target, or by `volume rm --leftovers backups` after its removal.
 * Leftovers are never a live volume's.
 */
import { backupsOf } from '../../../../src/manager/state/managed-volumes.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';

export function leftovers(ledger: Ledger): PromiseCheck {
  const { violation } = ledger.world;
  return {
    committed(store, changes) {
      for (const { table, before, after } of changes) {
        if (table === 'volumeBackup' && before && !after && backupsOf(store, before.volumeId).length === 0) {
          if (!store.get('backupTarget', before.target) && ledger.removals.has(`target ${before.target}`))
            continue;
          const { name, nodeId, removed } = store.get('managedVolume', before.volumeId) ?? {};
          if (removed && ledger.removals.has(`backups ${name} ${nodeId}`))
            ledger.count('check.leftovers.backups');
          else violation(`leftovers: the last backup of ${name} is forgotten unasked`);
        } else if (table === 'managedVolume' && before && after?.removed && after.copies.length === 0) {
          if (!before.copies.some(({ nodeId }) => store.get('node', nodeId))) continue;
          const isAsked = (what: string): boolean =>
            ledger.removals.has(`${what} ${before.name} ${before.nodeId}`);
          if (before.removed && isAsked('copies')) ledger.count('check.leftovers.copies');
          else if (!isAsked('data')) violation(`leftovers: the copies of ${before.name} are deleted unasked`);
        }
      }
    },
  };
}
