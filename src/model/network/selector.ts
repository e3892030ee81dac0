/** Selector services: names, virtual IPs, published ports and routes for the tasks of other services. */
import type { Labels } from '../meta.ts';

type Protocol = 'tcp' | 'udp' | 'sctp';

/** A port of a selector service. */
export interface SelectorPort {
  /** Names the port in SRV records and discovery variables. */
  readonly name?: string;
  readonly protocol: Protocol;
  readonly port: number;
  /** The task's port, or the name of one of its service's exposed ports. A task without that name gets no traffic here. */
  readonly target: number | string;
}

/**
 * Makes a service run no task, and stand for the tasks of its stack that share a network with it and have these
 * container labels. Its published ports and routes name a `port` of `ports` as their target.
 */
export interface Selector {
  /** All must match. Empty only with `externalName` or `addresses`. */
  readonly labels: Labels;
  /** Selects only the task with this ordinal. */
  readonly ordinal?: number;
  /** Empty: every port reaches the same port of a task. */
  readonly ports: readonly SelectorPort[];
  /** Tasks are included from the time they have an address on a node, whether or not they are ready. */
  readonly includeUnready?: boolean;
  /** Instead of tasks: the names are aliases (CNAME) of this name. */
  readonly externalName?: string;
  /** Instead of tasks: the names resolve to these addresses. */
  readonly addresses?: readonly string[];
}

/** A port at which a service's tasks listen, declared for selector services. */
export interface ExposedPort {
  readonly name?: string;
  readonly protocol: Protocol;
  readonly port: number;
  /** The tasks join the ingress network, so that a selector service can publish the port or route to it. */
  readonly ingress?: boolean;
}

/** Whether the selector stands for a name or addresses outside the cluster. Such a service exists only in DNS. */
export function isExternal({ externalName, addresses }: Selector): boolean {
  return externalName !== undefined || addresses !== undefined;
}

/** What a selector service selects now. */
export interface SelectionStatus {
  /** The names of the selected services. */
  readonly services: readonly string[];
  /** Their selected tasks that are meant to run, and those of them that are ready. */
  readonly selected: number;
  readonly ready: number;
}
