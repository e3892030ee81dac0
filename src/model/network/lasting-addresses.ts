/** The addresses that a service with one container retains from task to task (ADR 141). */
import type { NetworkAttachment } from '../objects.ts';
import type { ServiceSpec } from '../spec.ts';
import { traitsOf } from '../workload/traits.ts';

/** With `true`, the service's names lead to its virtual IP. `up` sets it for `endpoint_mode: vip`. */
export const VIRTUAL_IP_LABEL = 'swarmd.virtual-ip';

/** Whether its names lead to its container. Canaries and probes need a virtual IP to hold back traffic. */
export function hasOneAddress(spec: ServiceSpec): boolean {
  const { mode, endpoint, task, labels, canary, autoscale, selector } = spec;
  if (!traitsOf(spec).keepsAddress || labels[VIRTUAL_IP_LABEL] === 'true') return false;
  const isSingle = mode.kind === 'replicated' && mode.replicas <= 1 && task.runtime === 'docker';
  return (
    isSingle &&
    endpoint.mode === 'vip' &&
    (canary ?? autoscale ?? selector ?? task.container.probes) === undefined
  );
}

export function includesAddress(
  list: readonly NetworkAttachment[],
  { networkId, address }: NetworkAttachment,
): boolean {
  return address !== '' && list.some((one) => one.networkId === networkId && one.address === address);
}

export function attachmentOf({ networkId, address, address6 }: NetworkAttachment): NetworkAttachment {
  return { networkId, address, ...(address6 !== undefined && { address6 }) };
}
