/**
 * What a command says about a host name that the engine may answer with an address on the ingress network. A container
 * is protected from that only for the names that its networks had when it was created (`hiddenNames`).
 */
import { canonicalName } from '../../../model/network/name-claims.ts';
import { isKubernetesPod } from '../../../model/network/reach.ts';
import { isLinkable } from '../../../model/network/pod-link.ts';
import type { Service } from '../../../model/objects.ts';
import { isTemplate } from '../../../model/task-template.ts';
import { taskSpecOf } from '../../../model/workload/identity.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import type { StateView } from '../../state/view.ts';
import { publishesIngress, usesIngressNetwork } from '../../../model/network/ingress-use.ts';

function isOnIngress(service: Service): boolean {
  const { task, endpoint } = service.spec;
  // New ports are not allocated yet.
  return (
    task.runtime === 'docker' &&
    !isLinkable(task) &&
    (publishesIngress(endpoint.ports) || usesIngressNetwork(service))
  );
}

/** '' for none. */
function ingressHostname(service: Service | undefined): string {
  return service !== undefined && isOnIngress(service)
    ? (taskSpecOf(service.spec).container.hostname ?? '')
    : '';
}

function networksOf(service: Service | undefined): Set<string> {
  return new Set(service?.spec.task.networks.map(({ target }) => target));
}

/** On a project's networks the address on the ingress network works, unless it is that of a service with the same host name. */
function isReachedOnIngress(view: StateView, service: Service): boolean {
  const { id, spec } = service;
  const name = canonicalName(ingressHostname(service));
  return (
    // A network that is not stored yet comes with the service.
    spec.task.networks.every(
      ({ target }) => traitsOf(view.get('network', target)?.spec ?? spec).actsAsBridge,
    ) &&
    ![...view.all('service')].some(
      (other) => other.id !== id && canonicalName(ingressHostname(other)) === name,
    )
  );
}

/** For services that are about to be stored. */
export function hostnameWarnings(view: StateView, services: readonly Service[]): string[] {
  return services.flatMap((next) => {
    const hostname = ingressHostname(next);
    // Kubernetes does not resolve a pod's bare host name either.
    if (hostname === '' || isKubernetesPod(next.spec.task)) return [];
    const before = view.get('service', next.id);
    const known = hostname === ingressHostname(before) ? networksOf(before) : new Set<string>();
    const networks = networksOf(next).difference(known);
    if (networks.size === 0 || isReachedOnIngress(view, next)) return [];
    const { mode } = next.spec;
    const hasSiblings = isTemplate(hostname) && mode.kind === 'replicated' && mode.replicas > 1;
    const isPeer = (other: Service): boolean =>
      (other.id !== next.id || hasSiblings) &&
      isOnIngress(other) &&
      other.spec.task.networks.some(({ target }) => networks.has(target));
    if (![...view.all('service'), ...(isTemplate(hostname) ? services : [])].some(isPeer)) return [];
    const problem = `tasks with published ports or routes may not reach ${next.spec.name} by its host name on their own node`;
    return isTemplate(hostname)
      ? `${problem}; use its service name`
      : `running ${problem}; replace those that use it: swarmd service update --force SERVICE`;
  });
}
