/** Remembers which image a stack last ran for each tag. The engine does not: a pull by digest sets no tag (ADR 97). */
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { repositoryOf, withoutDigest } from '../../../model/image-reference.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { InventoryQuery, UsedImage } from '../../../model/stack/project.ts';

/** The newest records, which stay even if their images are gone. Such a record only adds a name to a warning. */
export const USED_IMAGES_MIN = 200;
export const USED_IMAGES_MAX = 5_000;

const directoryOf = (dataDir: string): string => join(dataDir, 'tags');
const pathOf = (dataDir: string, stack: string, tag: string): string =>
  join(directoryOf(dataDir), hash('sha256', `${stack} ${tag}`));

export async function recordUsedImage(
  dataDir: string,
  { id, serviceAnnotations, spec }: Task,
): Promise<void> {
  const stack = serviceAnnotations.labels[STACK_LABEL];
  const { image } = spec.container;
  if (stack === undefined || (isOneOff(serviceAnnotations) && !image.includes('@'))) return;
  const path = pathOf(dataDir, stack, withoutDigest(image));
  try {
    // Without a digest, there is only an earlier record to withdraw.
    if (!image.includes('@')) return await rm(path, { force: true });
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    // Tasks are created concurrently, so each has its own temporary file.
    await writeFile(`${path}.${id}`, image);
    await rename(`${path}.${id}`, path);
  } catch {
    // A full disk must not keep the task from starting.
  }
}

/** For the tags of the query that last ran with a digest. For any other tag, the stack's latest image of that repository. */
export async function usedImages(
  dataDir: string,
  { stack, images }: InventoryQuery,
): Promise<Omit<UsedImage, 'isHeld'>[]> {
  const used = [];
  const repositories = new Set<string>();
  for (const tag of new Set(images.map(withoutDigest))) {
    const path = pathOf(dataDir, stack, tag);
    const image = await readFile(path, 'utf8').catch(() => '');
    if (image.startsWith(`${tag}@`)) used.push({ image, usedAt: (await stat(path)).mtimeMs });
    else repositories.add(repositoryOf(tag));
  }
  for (const { image } of used) repositories.delete(repositoryOf(image));
  if (repositories.size === 0) return used;
  for (const { path, usedAt } of (await newestFirst(dataDir)).slice(0, USED_IMAGES_MIN)) {
    const image = await readFile(path, 'utf8').catch(() => '');
    if (path === pathOf(dataDir, stack, withoutDigest(image)) && repositories.delete(repositoryOf(image)))
      used.push({ image, usedAt });
  }
  return used;
}

async function newestFirst(dataDir: string): Promise<{ readonly path: string; readonly usedAt: number }[]> {
  const records = [];
  for (const name of await readdir(directoryOf(dataDir)).catch(() => [])) {
    const path = join(directoryOf(dataDir), name);
    const stats = await stat(path).catch(() => null);
    if (stats !== null) records.push({ path, usedAt: stats.mtimeMs });
  }
  return records.sort((a, b) => b.usedAt - a.usedAt);
}

/**
 * Deletes old records, since every new stack and every new tag adds one. A record whose image the engine has keeps its
 * project from an upgrade, so it goes only beyond {@link USED_IMAGES_MAX}.
 */
export async function forgetUsedImages(
  dataDir: string,
  isHeld: (image: string) => Promise<boolean>,
  { min, max } = { min: USED_IMAGES_MIN, max: USED_IMAGES_MAX },
): Promise<void> {
  const held = new Map<string, boolean>();
  let kept = min;
  for (const { path, usedAt } of (await newestFirst(dataDir)).slice(min)) {
    const image = await readFile(path, 'utf8').catch(() => '');
    if (!held.has(image)) held.set(image, image.includes('@') && (await isHeld(image)));
    if (held.get(image) === true && kept++ < max) continue;
    // A task may have renewed it meanwhile.
    if ((await stat(path).catch(() => null))?.mtimeMs === usedAt) await rm(path, { force: true });
  }
}
