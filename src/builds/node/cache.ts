/** Keeps what builds leave on an engine from growing: BuildKit's cache, and the classic builder's unnamed images. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buildLimits } from '../../model/images/builds.ts';
import { hexOf } from '../../model/images/reference.ts';
import { requestText } from '../../worker/images/engine.ts';
import { buildPaths, measureDisks } from './disks.ts';

/** The engine removes what was used least. Engines before 28 know only the first parameter. */
export async function trimBuildKit(host: string, directory: string, signal: AbortSignal): Promise<void> {
  const disk = (await measureDisks(await buildPaths(host, directory, signal))).at(-1);
  const bytes = Math.min(buildLimits.cacheBytes, Math.ceil((disk?.sizeBytes ?? Infinity) / 5));
  await requestText(host, 'POST', `/build/prune?all=1&keep-storage=${bytes}&reserved-space=${bytes}`, signal);
}

/** The short ids of the images that the classic builder reports after its steps. */
export function stepImages(output: string): string[] {
  return output.match(/(?<=^ ---> )[0-9a-f]{12}$/gm) ?? [];
}

/** Removes the oldest unnamed images among those that this node's builds have `used`, now or earlier. */
export async function trimStages(
  host: string,
  directory: string,
  used: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const path = join(directory, 'stages');
  const earlier = (await readFile(path, 'utf8').catch(() => '')).split('\n');
  const listed = await requestText(
    host,
    'GET',
    `/images/json?filters=${encodeURIComponent('{"dangling":["true"]}')}`,
    signal,
  );
  // An image without a parent was pulled by its digest.
  const built = (JSON.parse(listed) as { Id: string; ParentId?: string }[]).filter(
    ({ ParentId }) => ParentId,
  );
  const unnamed = new Set(built.map(({ Id }) => hexOf(Id).slice(0, 12)));
  const kept = [...new Set([...used, ...earlier])].filter((id) => unnamed.has(id));
  for (const id of kept.splice(buildLimits.cachedStages))
    await requestText(host, 'DELETE', `/images/${id}`, signal).catch(() => kept.push(id));
  await writeFile(path, kept.join('\n'));
}
