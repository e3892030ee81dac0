/**
 * `node code-cache.ts DIRECTORY CHUNK...`: writes V8's code cache of each chunk `NAME.js` in DIRECTORY to
 * `NAME.js.cache`. That of a CHUNK holds all its functions; any other, only its top level.
 *
 * A program of its own, because a cache fits only the Node, architecture and V8 flags that made it.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';

const [directory = '', ...compiledAhead] = process.argv.slice(2);
for (const chunk of readdirSync(directory)) {
  if (compiledAhead.includes(chunk)) setFlagsFromString('--no-lazy');
  const script = new Script(readFileSync(join(directory, chunk), 'utf8'));
  setFlagsFromString('--lazy');
  writeFileSync(join(directory, `${chunk}.cache`), script.createCachedData());
}
