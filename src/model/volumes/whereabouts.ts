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

/** @param path follows "the directory". */
export function lossText(data: LostData, path: string = data.path): string {
  switch (data.loss) {
    case 'deleted':
      return `the directory ${path} was deleted`;
    case 'emptied':
      return `the database in the directory ${path} was deleted`;
    case 'replaced':
      return `the directory ${path} was replaced by one without its data`;
    default:
      return `the disk with the directory ${path} is not mounted`;
  }
}

/**
 * The remedies. Giving the data up comes last.
 * @param restore how to use a backup; '' if there is none.
 * @param flags what `volume abandon` needs to find the node.
 */
export function lossAdvice({ name, loss }: LostData, restore: string, flags = ''): string {
  return [
    ...(loss === 'unmounted'
      ? ['to keep all the data, mount that disk']
      : ['to keep all the data, put it back', restore]),
    `to use what is there now and lose the earlier data, run "swarmd volume abandon ${name}${flags}"`,
  ]
    .filter(Boolean)
    .join('; ');
}
