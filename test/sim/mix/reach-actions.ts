/** A second Kubernetes stack that comes and goes, and the grants between the two. */
import { ReachIndex } from '../../../src/manager/state/reach-index.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { KubernetesDocument } from '../../../src/model/kubernetes/document.ts';
import { object } from '../../support/fixtures/kubernetes.ts';
import type { Call } from './kubernetes-actions.ts';
import type { Ledger } from './ledger.ts';

const OTHER = 'other';

export async function changeReach(ledger: Ledger, call: Call, own: string): Promise<void> {
  const { dice } = ledger.world;
  const stack = dice.oneOf(own, OTHER);
  if (ledger.store?.get('kubernetesObject', `${OTHER}/${OTHER}/Service/db`) === undefined) {
    const document = object('Service', 'db', { spec: { type: 'ExternalName', externalName: 'db.example' } });
    const name = { kind: 'Service', namespace: OTHER, name: 'db' };
    await call('kubernetes.write', {
      ...name,
      verb: 'create',
      document: document as KubernetesDocument,
      dryRun: false,
    });
  } else if (dice.chance(200)) await call('service.remove', { ref: `${OTHER}_db-svc` });
  else if (ledger.store.get('grant', stack) === undefined)
    await call('grant.add', { stack, allows: ['reach=*'] });
  else await call('grant.remove', { stack, allows: [] });
  ledger.count('action.reach');
}

/** The node of each running pod is on the networks that are linked to the pod's. */
export function unrouted(store: Store): string[] {
  const index = new ReachIndex(store);
  return store.all('node').flatMap((node) => {
    const own = [...store.tasksOfNode(node.id)]
      .filter(({ status, desiredState }) => status.state === 'running' && desiredState === 'running')
      .flatMap(({ networks }) => networks.map(({ networkId }) => networkId));
    return index
      .linkedTo(node, own)
      .filter((id) => !node.attachments.some(({ networkId }) => networkId === id))
      .map((id) => `reach: node ${node.id} is not on network ${id}`);
  });
}
