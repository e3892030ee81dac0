/**
 * Keeps `ledger.knownVolumes`. After a loss of entries, the promises on data hold for each volume that the recovered state
 * manages, until a person gives its newest data up or the node with that data is no member.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import { parseAnonymous } from '../../../../src/model/stack/project.ts';
import type { ManagedVolume } from '../../../../src/model/volumes/objects.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';

/** The default policy promises nothing about where other data is. */
function isRequired(store: Store, { name, nodeId }: ManagedVolume): boolean {
  const service = store.get('service', parseAnonymous(name)?.serviceId ?? '');
  if (service) return service.spec.task.placement.volumeAffinity !== 'preferred';
  return store.all('volume').some((one) => one.name === name && one.nodeId === nodeId && one.required);
}

export function knownVolumes(ledger: Ledger): PromiseCheck {
  const known = ledger.knownVolumes;
  const isCurrentOn = (nodeId: string, name: string): boolean => {
    const data = ledger.machineOf(nodeId)?.engine.volumes.get(name);
    return data !== undefined && data.isOutdated !== true;
  };
  const isOutside = (store: Store, name: string): boolean =>
    ledger.machines.some(
      ({ nodeId }) => isCurrentOn(nodeId, name) && !store.get('node', ledger.machineOf(nodeId)?.nodeId ?? ''),
    );
  let isFirst = true;
  return {
    rewound(store) {
      const live = store.all('managedVolume').filter(({ removed }) => !removed);
      const names = new Set(
        live.filter((one) => !one.isIncidental || isRequired(store, one)).map(({ name }) => name),
      );
      for (const name of known.difference(names)) known.delete(name);
      if (isFirst) for (const name of names) known.add(name);
      isFirst = false;
    },
    committed(store, changes) {
      for (const name of known) if (isOutside(store, name)) known.delete(name);
      for (const { table, before, after } of changes) {
        if (table !== 'volumeOperation' || after === null) continue;
        const { isInPlace, volumes, fromNode, toNode, phase, error } = after;
        const isCancelled = ledger.hasCancelled && error === 'it was cancelled' && before?.error === '';
        if (!isInPlace && !isCancelled) continue;
        if (isInPlace && !volumes.some(({ name }) => ledger.accepted.has(name)))
          ledger.world.violation(`data: the owner of ${volumes[0]?.name} is chosen without a person`);
        if (isInPlace && phase === 'done')
          ledger.count(`check.accept.${toNode === fromNode ? 'owner' : 'rival'}`);
        for (const { name } of volumes)
          if (!isCurrentOn(isInPlace ? toNode : fromNode, name)) known.delete(name);
      }
    },
  };
}
