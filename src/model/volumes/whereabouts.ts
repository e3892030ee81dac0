/** Where the data of a project's written path is, if a person has moved, replaced or deleted it (ADR 170). */

import { fallbackAdvice } from '../placement/local-volumes.ts';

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
 * @param flags what the commands need to find the node.
 * @param restore the command that restores a backup; null if there is none.
 */
export function lossAdvice(
  { name, loss }: LostData,
  flags = '',
  restore: string | null = `swarmd volume restore ${name}${flags}`,
): string {
  return [
    ...(loss === 'unmounted'
      ? ['to keep all the data, mount that disk']
      : ['to keep all the data, put it back', restore && fallbackAdvice('backup', restore)]),
    `to use what is there now and lose the earlier data, run "swarmd volume abandon ${name}${flags}"`,
  ]
    .filter(Boolean)
    .join('; ');
}
