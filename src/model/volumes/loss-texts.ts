/** What messages say of a bound directory that is lost. */
import { fallbackAdvice } from '../placement/local-volumes.ts';
import type { LostData } from './whereabouts.ts';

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
 * @param restore the command that restores a backup, if the caller knows it; null if there is no backup.
 */
export function lossAdvice({ name, loss }: LostData, flags = '', restore?: string | null): string {
  const useBackup = fallbackAdvice('backup', restore ?? `swarmd volume restore ${name}${flags}`);
  return [
    ...(loss === 'unmounted'
      ? ['to keep all the data, mount that disk']
      : ['to keep all the data, put it back', restore === null ? '' : useBackup]),
    `to use what is there now and lose the earlier data, run "swarmd volume abandon ${name}${flags}"`,
  ]
    .filter(Boolean)
    .join('; ');
}
