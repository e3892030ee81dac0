/** One-offs: jobs that run a single command for a client that is attached to it (ADR 99). */
import type { Labels } from '../meta.ts';
import { STACK_LABEL } from '../objects.ts';

/** On a one-off: the name of the service that it is a copy of. Workers also mark its main container. */
export const ONE_OFF_LABEL = 'swarmd.one-off';

/** On a one-off of `run -d --rm`: nobody reads its outcome, so the leader removes it when its command ends. */
export const AUTO_REMOVE_LABEL = 'swarmd.auto-remove';

/** How long a container waits for its client, and how long the client then has to read its outcome. */
export const ONE_OFF_CLIENT_WAIT_MS = 30_000;

/** How long a one-off may wait for its dependencies and for a node. */
export const ONE_OFF_START_WAIT_MS = 10 * 60_000;

export function isOneOff({ labels }: { readonly labels: Labels }): boolean {
  return Object.hasOwn(labels, ONE_OFF_LABEL);
}

/** The service of its own stack that a one-off is a copy of. */
export function originOf({ labels }: { readonly labels: Labels }): string | undefined {
  const origin = labels[ONE_OFF_LABEL];
  return origin?.startsWith(`${labels[STACK_LABEL] ?? ''}_`) === true ? origin : undefined;
}
