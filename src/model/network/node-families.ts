/** The address families of nodes. An overlay network joins only nodes whose data path addresses are of one family (ADR 103). */
import { isLoopback, parseIpAddress } from './ip-address.ts';

/** Null for a host name, and for a loopback address, which leads to no other machine. */
export function familyOf(address: string): 4 | 6 | null {
  return isLoopback(address) ? null : (parseIpAddress(address)?.version ?? null);
}
