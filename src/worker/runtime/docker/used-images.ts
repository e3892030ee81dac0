/** Remembers which image a stack last ran for each tag. The engine does not: a pull by digest sets no tag (ADR 97). */
import { hash } from 'node:crypto';
import { mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { withoutDigest } from '../../../model/image-reference.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { InventoryQuery, UsedImage } from '../../../model/stack/project.ts';

const pathOf = (dataDir: string, stack: string, tag: string): string =>
  join(dataDir, 'tags', hash('sha256', `${stack} ${tag}`));

export async function recordUsedImage(
  dataDir: string,
  { id, serviceAnnotations, spec }: Task,
): Promise<void> {
  const stack = serviceAnnotations.labels[STACK_LABEL];
  const { image } = spec.container;
  if (stack === undefined || (isOneOff(serviceAnnotations) && !image.includes('@'))) return;
  const path = pathOf(dataDir, stack, withoutDigest(image));
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    // Tasks are created concurrently, so each has its own temporary file.
    await writeFile(`${path}.${id}`, image);
    await rename(`${path}.${id}`, path);
  } catch {
    // A full disk must not keep the task from starting.
  }
}

/** For the tags of the query that last ran with a digest. */
export async function usedImages(
  dataDir: string,
  { stack, images }: InventoryQuery,
): Promise<Omit<UsedImage, 'isHeld'>[]> {
  const used = [];
  for (const tag of new Set(images.map(withoutDigest))) {
    const path = pathOf(dataDir, stack, tag);
    const image = await readFile(path, 'utf8').catch(() => '');
    if (image.startsWith(`${tag}@`)) used.push({ image, usedAt: (await stat(path)).mtimeMs });
  }
  return used;
}
