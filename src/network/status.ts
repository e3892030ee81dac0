/** Which errors of a node's networks are worth a warning. */
import type { NetworkStatus } from './driver.ts';

/** A removal is tried again only at the next periodic check, so its error outlasts the last container. */
const REMOVAL_GRACE_MS = 30_000;

export class NetworkWarnings {
  /** Since when each removed network has been without a task of this node. */
  #freeSinceMs: ReadonlyMap<string, number> = new Map();

  /** @param held the networks of the node's own tasks, which free a removed one when they have stopped. */
  update(all: readonly NetworkStatus[], held: readonly string[], nowMs: number): string[] {
    const sinceMs = (id: string): number => this.#freeSinceMs.get(id) ?? nowMs;
    const free = all.filter(({ networkId, state }) => state === 'leaving' && !held.includes(networkId));
    this.#freeSinceMs = new Map(free.map(({ networkId }) => [networkId, sinceMs(networkId)]));
    return all
      .filter(({ networkId, state }) => state !== 'leaving' || nowMs - sinceMs(networkId) >= REMOVAL_GRACE_MS)
      .map(({ error }) => error);
  }
}
