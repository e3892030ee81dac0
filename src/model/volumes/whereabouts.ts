/** Where the data of a project's written path is, if a person has moved, replaced or deleted it (ADR 170). */

export const LOSSES = ['deleted', 'emptied', 'replaced', 'unmounted'] as const;
export type Loss = (typeof LOSSES)[number];

/** `up` creates a directory with this mode. The sticky bit asks the node to give it to the first user that needs it. */
export const UNOWNED_MODE = 0o1755;

/** A path that a spec binds, and its name as a volume. */
export interface BoundData {
  readonly name: string;
  readonly path: string;
}

export interface LostData extends BoundData {
  readonly loss: Loss;
}

/** The data is at `found`, which differs from `path` after a move. */
export interface FoundData extends BoundData {
  readonly found: string;
}

export type Whereabouts = LostData | FoundData;
