/** Branded ID types, and the only place that generates IDs. An ID is 25 characters of 0-9a-z and is never reused. */
import { randomBase36, type Random } from '../base/random.ts';

declare const brand: unique symbol;
type Branded<Name extends string> = string & { readonly [brand]: Name };

export type ClusterId = Branded<'cluster'>;
export type NodeId = Branded<'node'>;
export type ServiceId = Branded<'service'>;
export type TaskId = Branded<'task'>;
export type NetworkId = Branded<'network'>;
export type SecretId = Branded<'secret'>;
export type ConfigId = Branded<'config'>;
/** The key of a volume's location record; for a per-slot volume, its name. */
export type VolumeId = Branded<'volume'>;

/** Length of every id, in characters. */
export const ID_LENGTH = 25;

/** Generates a random ID: `newId<TaskId>(random)`. */
export function newId<Id extends string>(random: Random): Id {
  return randomBase36(random, ID_LENGTH) as Id;
}

/** Whether `text` has the form of an id. */
export function isId(text: string): boolean {
  return /^[0-9a-z]{25}$/.test(text);
}

/** Returns `text` as a branded ID, or null if it is malformed. */
export function parseId<Id extends string>(text: string): Id | null {
  return isId(text) ? (text as Id) : null;
}
