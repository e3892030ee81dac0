/** `volume.remove` deletes no volume that a service has mounted, unchanged, since before the request. */
import { namedVolumes } from '../../world/runtime.ts';
import type { Ledger } from '../ledger.ts';

/** The ids and versions of the services whose present spec has run with the volume. */
function usersOf({ records, store }: Ledger, volume: string): Set<string> {
  const users = new Set<string>();
  for (const { task, main } of records.values()) {
    const service = store?.get('service', task.serviceId);
    if (main === undefined || service?.specVersion !== task.specVersion || service.pendingDelete) continue;
    if (namedVolumes(main).some(({ source }) => source === volume))
      users.add(`${service.id} v${service.specVersion}`);
  }
  return users;
}

export async function checkRemoval(
  ledger: Ledger,
  volume: string,
  remove: () => Promise<{ isRemoved: boolean }>,
): Promise<void> {
  const before = usersOf(ledger, volume);
  if (before.size > 0) ledger.count('check.usedVolume');
  if (!(await remove()).isRemoved) return;
  ledger.count('check.volumeRemoved');
  const [user] = before.intersection(usersOf(ledger, volume));
  if (user !== undefined)
    ledger.breach(`removal: ${volume} is deleted, but service ${user} mounts it`, {
      lostEntries: ledger.hasLostEntries,
    });
}
