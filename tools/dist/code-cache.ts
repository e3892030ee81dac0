/**
 * `node code-cache.ts DIRECTORY`: writes V8's code cache of each chunk `NAME.js` in DIRECTORY to `NAME.js.cache`.
 *
 * A program of its own, because a cache fits only the Node, architecture and V8 flags that made it.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';
import { MAIN_CHUNK } from './assets.ts';

const [directory = ''] = process.argv.slice(2);
for (const chunk of readdirSync(directory)) {
  // Commands run most of their code once, so all of it is compiled ahead; the daemon's mostly stays unused.
  if (chunk === MAIN_CHUNK) setFlagsFromString('--no-lazy');
  const script = new Script(readFileSync(join(directory, chunk), 'utf8'));
  setFlagsFromString('--lazy');
  writeFileSync(join(directory, `${chunk}.cache`), script.createCachedData());
}
