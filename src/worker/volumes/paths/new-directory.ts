/**
 * Creates the source of a project's new bind.
 * Invariant: no empty directory takes the place of data that the node has seen, unless its stack was removed since.
 */
import { dirname } from 'node:path';
import { hostVolume } from '../../../model/placement/host-paths.ts';
import type { NewDirectory } from '../../../model/stack/project.ts';
import { isOfSystem } from '../../../model/volumes/directories.ts';
import { UNOWNED_MODE } from '../../../model/volumes/whereabouts.ts';
import { everWrittenPaths } from '../../runtime/docker/bound-paths.ts';
import { realPathOf, resolveLinks } from './links.ts';
import { pin } from './pin.ts';
import type { Sightings } from './sightings.ts';

const PARENT_MODE = 0o755;

/** Resolves to false, and changes nothing, if the path exists or its data may only be out of reach. */
export async function createNewDirectory(
  dataDir: string,
  sightings: Sightings,
  { stack, stackCreatedAt, path }: NewDirectory,
): Promise<boolean> {
  if ((await realPathOf(path)) !== null) return false;
  const written = await everWrittenPaths(dataDir);
  const name = hostVolume(stack, path);
  if (sightings.has(name)) {
    if (!sightings.isAfterRemoval(name, stackCreatedAt)) return false;
    if ('loss' in (await sightings.forStart({ name, path }, stackCreatedAt))) return false;
  } else if (written.includes(path)) return false;
  const { real, links } = await resolveLinks(path, () => Promise.resolve(written));
  // A link that leads nowhere usually points to a disk that is not mounted.
  for (const link of links) if ((await realPathOf(link)) === null) return false;
  if (isOfSystem(real)) return false;
  await using _parent = await pin(dirname(real), PARENT_MODE);
  await using _created = await pin(real, UNOWNED_MODE);
  return true;
}
