/** Chooses the chunks whose functions are all compiled at build time (ADR 28). */
import { join } from 'node:path';
import type { OutputChunk } from 'rolldown';
import { MAIN_CHUNK } from './assets.ts';
import { root } from './project.ts';

/** `up` runs much code once, while somebody waits. */
const UP = ['cli/commands/project/up', 'stacks/compose/load-stack'];
/** A daemon would keep the unused functions in memory. */
const DAEMON = ['daemon/daemon', 'manager/manager'];

export function compiledAhead(chunks: readonly OutputChunk[]): Set<string> {
  return loadedWith(chunks, UP).difference(loadedWith(chunks, DAEMON)).add(MAIN_CHUNK);
}

/** The names of the chunks that hold these modules of `src/`, and of all that they import at once. */
function loadedWith(chunks: readonly OutputChunk[], modules: readonly string[]): Set<string> {
  const found = new Set<OutputChunk>();
  for (const name of modules) {
    const holder = chunks.find(({ moduleIds }) => moduleIds.includes(join(root, `src/${name}.ts`)));
    if (holder === undefined) throw new Error(`no chunk holds src/${name}.ts`);
    found.add(holder);
  }
  for (const { imports } of found)
    for (const chunk of chunks) if (imports.includes(chunk.fileName)) found.add(chunk);
  return new Set(found.values().map(({ fileName }) => fileName));
}
