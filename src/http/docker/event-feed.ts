/**
 * Broadcasts cluster events to subscribers and keeps the most recent ones. Each event is serialized once and delivered
 * synchronously, so no subscriber waits for another.
 */
import type { ClusterEvent } from '../../model/api.ts';

/** How many past events are kept for `since`; the same as in Docker. */
export const EVENTS_KEPT = 256;

/** An event with its serialization, one line of JSON. */
export interface SerializedEvent {
  readonly event: ClusterEvent;
  /** Not a buffer: a small one would keep a slab of 64 KiB alive. */
  readonly line: string;
}

type Listener = (events: readonly SerializedEvent[]) => void;

export class EventFeed {
  readonly #kept: SerializedEvent[] = [];
  readonly #listeners = new Set<Listener>();

  /** The newest events, oldest first. */
  get kept(): readonly SerializedEvent[] {
    return this.#kept;
  }

  publish(events: readonly ClusterEvent[]): void {
    if (events.length === 0) return;
    const serialized = events.map((event) => ({ event, line: lineOf(event) }));
    this.#kept.push(...serialized);
    this.#kept.splice(0, Math.max(0, this.#kept.length - EVENTS_KEPT));
    for (const listener of [...this.#listeners]) listener(serialized);
  }

  /** Subscribes `listener` to future events. Returns a function that unsubscribes it. */
  follow(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

function lineOf({ kind, action, id, name, attributes, atMs }: ClusterEvent): string {
  const message = {
    Type: kind,
    Action: action,
    Actor: { ID: id, Attributes: { name, ...attributes } },
    scope: 'swarm',
    time: Math.floor(atMs / 1000),
    timeNano: atMs * 1e6,
  };
  return `${JSON.stringify(message)}\n`;
}
