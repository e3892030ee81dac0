/** A cluster has at most one ingress network, and is without one only while nothing needs it. */
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { Network, Service, Task } from '../../model/objects.ts';
import { hasEnded } from '../../model/task-state.ts';
import type { Action } from '../state/actions.ts';
import { needsPeers } from '../state/overlay-index.ts';
import type { StateView } from '../state/view.ts';
import type { Proposal } from './proposal.ts';
import { needsIngressNetwork, usesIngressNetwork } from '../../model/network/ingress-use.ts';

function ingressOf(view: StateView): Network | undefined {
  return [...view.all('network')].find(({ spec }) => spec.ingress);
}

export function checkIngress({ view, changes }: Proposal): SwarmdError | null {
  const [cluster] = view.all('cluster');
  const isMissing = cluster?.mayLackIngress === true && ingressOf(view) === undefined;
  for (const { table, before, after } of changes) {
    if (table === 'service' && isMissing && after?.pendingDelete === false && needsIngressNetwork(after.spec))
      return failedPrecondition(
        'service needs ingress network, but no ingress network is present; create it with "swarmd network create --ingress ingress"',
      );
    if (table !== 'network' || before !== null || after?.spec.ingress !== true) continue;
    const present = ingressOf(view);
    if (present !== undefined && !changes.some((one) => one.id === present.id && one.after === null))
      return new SwarmdError('ALREADY_EXISTS', `ingress network (${present.id}) is already present`);
  }
  return null;
}

/** The actions that go with the removal of the ingress network. Throws if something depends on the network. */
export function ingressRemoval(view: StateView, { id }: Network): Action[] {
  const isOn = (task: Task): boolean => !hasEnded(task) && task.networks.some((one) => one.networkId === id);
  const uses = (one: Service): boolean =>
    needsIngressNetwork(one.spec) || usesIngressNetwork(one) || [...view.tasksOfService(one.id)].some(isOn);
  const service = [...view.all('service')].find((one) => !one.pendingDelete && uses(one));
  if (service !== undefined) {
    const advice = needsIngressNetwork(service.spec)
      ? ''
      : `; wait until the old tasks of ${service.spec.name} have stopped`;
    throw failedPrecondition(
      `ingress network cannot be removed because service ${service.id} depends on it${advice}`,
    );
  }
  const node = [...view.all('node')].find(needsPeers);
  if (node !== undefined)
    throw failedPrecondition(
      `ingress network cannot be removed because node ${node.description.hostname} finds its peers through it; stop that node first`,
    );
  return [...view.all('cluster')].map((cluster) => ({
    kind: 'update',
    table: 'cluster',
    object: { ...cluster, mayLackIngress: true },
    expect: cluster.meta.version,
  }));
}
