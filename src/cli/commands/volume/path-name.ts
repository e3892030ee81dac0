/** Lets a volume command take a path, such as `./data`, for a volume's name. */
import { realpathSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { pathInside } from '../../../model/volumes/directories.ts';
import {
  directoryVolume,
  volumesAbove,
  bundleVolume,
} from '../../../stacks/plan/project/directory-volumes.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';

/** The names that the path has in the project of the working directory, and those of its parents. */
async function projectNames(
  cli: CliEnv,
  api: ApiConnection,
  path: string,
): Promise<{ own: string[]; parents: string[] }> {
  const { findNearestProject } = await import('../project/find-project.ts');
  const { readStackName } = await import('../../../stacks/compose/load-stack.ts');
  try {
    const { input } = await findNearestProject(cli, api);
    const [stack, key] = [readStackName(input), relative(realpathSync(input.directory), path)];
    return {
      own: [directoryVolume(stack, key), bundleVolume(stack, key)],
      parents: volumesAbove(stack, key).reverse(),
    };
  } catch (error) {
    if (hasCode(error, 'COMPOSE')) return { own: [], parents: [] };
    throw error;
  }
}

/**
 * @param isExact whether a path below a volume's own is refused.
 * @param advice ends that refusal. It gets the volume, and the path inside it if that is known.
 */
export async function volumeNameOf(
  cli: CliEnv,
  api: ApiConnection,
  text: string,
  isExact = false,
  advice: (parent: string, inside: string | null) => string = () => '',
): Promise<string> {
  if (!/^\.|\//.test(text)) return text;
  const path = resolve(cli.cwd, text);
  const [{ volumes }, { own, parents }] = await Promise.all([
    api.call('volume.list', { name: null }),
    projectNames(cli, api, path),
  ]);
  const isListed = (name: string): boolean => volumes.some((one) => one.name === name);
  const same = volumes.flatMap((one) => (one.path === path ? one.name : []));
  const isMounted = (name: string): boolean =>
    volumes.some((one) => one.name === name && one.serviceIds.length > 0);
  const exact = own.find(isMounted) ?? (same.length > 1 ? undefined : (same[0] ?? own.find(isListed)));
  if (exact !== undefined) return exact;
  if (same.length > 1)
    throw new SwarmdError('AMBIGUOUS', `${text} has several names; choose one: ${same.join(', ')}`);
  const parent =
    parents.find(isListed) ??
    volumes.find((one) => !one.isHostPath && one.path && pathInside(one.path, path))?.name;
  if (parent === undefined)
    throw new SwarmdError('NOT_FOUND', `no service writes ${path}; "swarmd volume ls" lists all data`);
  if (isExact) {
    const top = volumes.find(({ name }) => name === parent)?.path;
    const inside = top === undefined ? null : pathInside(top, path);
    throw new SwarmdError('NOT_FOUND', `${text} is only a part of volume ${parent}${advice(parent, inside)}`);
  }
  printError(cli, `note: ${text} is a part of volume ${parent}, so this applies to the whole volume`);
  return parent;
}
