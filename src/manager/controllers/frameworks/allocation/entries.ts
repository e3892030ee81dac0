/** What the allocator records about nodes, frameworks and offers. */
import { type Amount, minus, NOTHING, plus } from './amounts.ts';
import type { Member, Refusal } from './fairness.ts';

const OFFER_MIN_NANO_CPUS = 10_000_000;
const OFFER_MIN_MEMORY_BYTES = 32 * 2 ** 20;

export interface Offer {
  readonly id: string;
  readonly frameworkId: string;
  readonly role: string;
  readonly nodeId: string;
  readonly resources: Amount;
  readonly expiresAt: number;
}

export interface NodeEntry {
  readonly id: string;
  total: Amount;
  free: Amount;
  /** The sum of its offers and launches. */
  promised: Amount;
  readonly offers: Set<Outstanding>;
  readonly refusals: Map<Account, Refusal[]>;
}

export interface Account extends Member {
  used: Amount;
  readonly refusedNodes: Set<NodeEntry>;
}

export interface FrameworkEntry {
  roles: readonly string[];
  connected: boolean;
  suppressed: boolean;
  paused: boolean;
  /** Its last pause; 0 once it has answered an offer. */
  pauseMs: number;
  readonly accounts: Map<string, Account>;
  readonly offers: Map<string, Outstanding>;
}

export interface Promised {
  readonly node: NodeEntry;
  readonly account: Account;
}

export interface Outstanding extends Promised {
  readonly offer: Offer;
  readonly framework: FrameworkEntry;
}

export function worthOffering({ nanoCpus, memoryBytes, generic }: Amount): boolean {
  return (
    nanoCpus >= OFFER_MIN_NANO_CPUS ||
    memoryBytes >= OFFER_MIN_MEMORY_BYTES ||
    Object.keys(generic).length > 0
  );
}

export function sumOf(offers: readonly Outstanding[]): Amount {
  return offers.reduce((sum, { offer }) => plus(sum, offer.resources), NOTHING);
}

/** What is free on the node and not being launched, whether it is offered or not. */
export function offerable(node: NodeEntry): Amount {
  return minus(node.free, minus(node.promised, sumOf([...node.offers])));
}
