/** Writes `x-network-policy`. */
import {
  ANY_SERVICE,
  type NetworkPolicy,
  type PolicyPeer,
  type PolicyRule,
} from '../../../model/network/network-policy.ts';
import { isRange, policyPortText } from '../../../model/network/policy-syntax.ts';
import { type Keys, section } from './values.ts';

/** `keyOf` returns a service's key in the file; undefined for one that the file lacks. */
export function policyKeys(
  { ingress, egress, optional }: NetworkPolicy,
  keyOf: (service: string) => string | undefined,
): Keys | undefined {
  const peerEntry = ({ service, cidr, except }: PolicyPeer): unknown => {
    if (service === undefined) return except === undefined ? cidr : { cidr, except };
    const key = service === ANY_SERVICE ? service : keyOf(service);
    return key === undefined || isRange(key) ? { service } : key;
  };
  const entries = (rules: readonly PolicyRule[] | undefined, key: string): Keys[] | undefined =>
    rules?.map(
      ({ peers, ports }) =>
        section({ [key]: peers?.map(peerEntry), ports: ports?.map(policyPortText) }) ?? {},
    );
  return section({ ingress: entries(ingress, 'from'), egress: entries(egress, 'to'), optional });
}
