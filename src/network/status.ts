/** Which errors of a node's networks are worth a warning. */
import type { NetworkStatus } from './driver.ts';

/** @param held the networks of the node's own tasks, which free a removed one when they have stopped. */
export function networkErrors(all: readonly NetworkStatus[], held: readonly string[]): string[] {
  return all
    .filter(({ networkId, state }) => state !== 'leaving' || !held.includes(networkId))
    .map(({ error }) => error);
}
