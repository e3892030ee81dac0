/** In the healed cluster, a project's service that was pinned to a machine has followed it to its new node. */
import { holderOf } from '../../../../src/manager/state/volume-locations.ts';
import { volumeName } from '../../../../src/model/placement/local-volumes.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import { isOfProject, isPinnedTo } from '../../../../src/model/stack/project.ts';
import type { Machine } from '../../world/manager-host.ts';
import type { Ledger } from '../ledger.ts';

export function stalePins(ledger: Ledger, store: Store, present: readonly Machine[]): string[] {
  return [...store.all('service')].flatMap(({ id, spec, pendingDelete }) => {
    const pinned = ledger.machines.find(({ nodeId }) => isPinnedTo(spec.task, nodeId));
    const now = present.find(({ engineId }) => engineId === pinned?.engineId);
    if (!pinned || !now || !store.get('node', now.nodeId) || pendingDelete || !isOfProject(spec)) return [];
    if (now.engineId !== now.nodeId) ledger.count('check.rejoinedPin');
    if (now === pinned) return [];
    // These follow only with `up`: what would run again, and a node whose engine nothing records.
    const wouldRunAgain =
      spec.mode.kind === 'global-job' ||
      (spec.mode.kind === 'global' && [...store.tasksOfService(id)].some(({ finished }) => finished));
    const isKnown =
      store.get('node', pinned.nodeId)?.description.volumes !== undefined ||
      [...store.all('volume')].some(({ nodeId, machine }) => nodeId === pinned.nodeId && machine?.engineId);
    return ledger.exempt({ pinWouldRunAgain: wouldRunAgain, pinnedEngineUnknown: !isKnown })
      ? []
      : `rejoined: ${spec.name} still waits for the former node of ${now.name}`;
  });
}

/** The records of volumes have followed too, whatever the leader's clock showed at the join. */
export function staleRecords(ledger: Ledger, store: Store, present: readonly Machine[]): string[] {
  return store.all('volume').flatMap((record) => {
    const [name, now] = [volumeName(record), ledger.machineOf(record.nodeId)];
    if (!now || now.nodeId === record.nodeId || !present.includes(now) || !store.get('node', now.nodeId))
      return [];
    if (record.unused || record.abandoned || now.engine.volumes.get(name)?.isLocal !== true) return [];
    ledger.count('check.rejoinedRecord');
    return holderOf(store, record)?.id === now.nodeId ? [] : `rejoined: ${name} is not found on ${now.name}`;
  });
}
