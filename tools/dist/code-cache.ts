/**
 * `node code-cache.ts DIRECTORY CHUNK...`: writes V8's code cache for the chunks among the assets in DIRECTORY.
 *
 * A program of its own, because a cache fits only the Node, architecture and V8 flags that made it.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { codeAsset, codeCacheAsset, MAIN_CHUNK } from './assets.ts';

const [directory = '', ...chunks] = process.argv.slice(2);
for (const chunk of chunks) {
  // Commands run most of their code once, so all of it is compiled ahead; the daemon's mostly stays unused.
  if (chunk === MAIN_CHUNK) setFlagsFromString('--no-lazy');
  const script = new Script(readFileSync(join(directory, codeAsset(chunk)), 'utf8'));
  setFlagsFromString('--lazy');
  const path = join(directory, codeCacheAsset(chunk));
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, script.createCachedData());
}
