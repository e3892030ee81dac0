/**
 * File descriptors that a process passes to its successor, by name.
 *
 * An inherited listening socket is the same socket with the same queue, so the successor takes over without losing a
 * datagram or a connection, and the port is never free in between.
 * Invariants: an inherited descriptor is returned at most once; an offer is withdrawn before its descriptor is closed.
 */
import { closeSync } from 'node:fs';

/** A descriptor that a successor would inherit. */
export interface Offer {
  readonly name: string;
  readonly fd: number;
  /** Leaves new datagrams and connections to the successor. */
  readonly stopReceiving: (() => void) | undefined;
}

const inherited = new Map<string, number>();
const offers = new Set<Offer>();

/** Records the descriptors that this process was started with: `names` in order, beginning at `firstFd`. */
export function setInherited(names: readonly string[], firstFd: number): void {
  for (const [index, name] of names.entries()) inherited.set(name, firstFd + index);
}

/** The predecessor's descriptor of that name, which the caller then owns; null if there is none. */
export function inherit(name: string | undefined): number | null {
  const fd = name === undefined ? undefined : inherited.get(name);
  if (name === undefined || fd === undefined) return null;
  inherited.delete(name);
  return fd;
}

/** Closes the inherited descriptors that nobody has claimed. */
export function closeUnclaimed(): void {
  for (const fd of inherited.values()) closeSync(fd);
  inherited.clear();
}

/** Offers a descriptor to a successor, until the returned function is called. Without a name it does nothing. */
export function offer(name: string | undefined, fd: number, stopReceiving?: () => void): () => void {
  if (name === undefined || fd < 0) return () => {};
  const entry: Offer = { name, fd, stopReceiving };
  offers.add(entry);
  return () => void offers.delete(entry);
}

/** The descriptors that are currently offered. */
export function currentOffers(): Offer[] {
  return [...offers];
}
