/**
 * A cluster image stays while a service names it, and gets a second copy unless all are lost. Only an admin's build takes
 * a name, and a name means one build in its stack.
 */
import type { Store } from '../../../../src/manager/state/store.ts';
import { builtNames, isDeployersBuild } from '../../../../src/model/images/stack-names.ts';
import type { WorkerHost } from '../../world/worker-host.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { BUILT_IMAGE } from '../repository.ts';
import { STACK } from '../service-settings.ts';

export function sharedImages(ledger: Ledger): PromiseCheck {
  const { violation } = ledger.world;
  return {
    committed(store, changes) {
      for (const { table, id, after } of changes) {
        if (table !== 'image') continue;
        if (after?.names.some((name) => name !== BUILT_IMAGE || isDeployersBuild(after)) === true)
          violation(`image: ${id} is named ${after.names.join()}`);
        if (after?.builtFor !== undefined) {
          ledger.count('check.stackBuild');
          const latest = store.all('image').filter((one) => builtNames(one, STACK).includes(BUILT_IMAGE));
          if (latest.length > 1) violation(`image: the stack has ${latest.length} latest builds of one name`);
        }
        const user = [...store.all('service')].find(({ spec }) => spec.task.container.image.endsWith(id));
        if (user === undefined) continue;
        ledger.count('check.sharedImage');
        if (after === null) violation(`image: ${id} is deleted, but ${user.spec.name} runs it`);
      }
    },
  };
}

export function missingCopies(ledger: Ledger, store: Store, workers: readonly WorkerHost[]): string[] {
  const members = workers.filter(({ nodeId }) => store.get('node', nodeId) !== undefined);
  const undrained = members.filter(({ nodeId }) => store.get('node', nodeId)?.spec.availability !== 'drain');
  return [...store.all('image')].flatMap(({ id, holders }) => {
    ledger.count('check.imageCopies');
    const copies = undrained.filter(({ images }) => images.digests.has(id)).length;
    if (copies >= Math.min(2, undrained.length)) return [];
    const imageLost = !members.some(({ nodeId }) => holders.includes(nodeId));
    return ledger.exempt({ imageLost }) ? [] : `image: ${id} has ${copies} copies`;
  });
}
