/**
 * The first code of the executable, and of each of its threads: a CommonJS loader for the chunks of the bundle.
 *
 * Chunks are compiled only when required, so a short command never reads the daemon's code.
 */
import { getAsset, getRawAsset } from 'node:sea';
import { Script } from 'node:vm';
import { CHUNK_INDEX_ASSET, type ChunkIndex, CHUNKS_ASSET, DATA_PLANE_CHUNK, MAIN_CHUNK } from '../assets.ts';

interface Module {
  exports: unknown;
}
type Chunk = (exports: unknown, require: (id: string) => unknown, module: Module) => void;

const modules = new Map<string, Module>();
const index = JSON.parse(getAsset(CHUNK_INDEX_ASSET, 'utf8')) as ChunkIndex;
const chunks = Buffer.from(getRawAsset(CHUNKS_ASSET));

function load(id: string): unknown {
  if (!id.startsWith('./')) return builtin(id);
  const name = id.slice('./'.length);
  let module = modules.get(name);
  if (module === undefined) {
    module = { exports: {} };
    modules.set(name, module);
    compile(name)(module.exports, load, module);
  }
  return module.exports;
}

/** Libraries probe for optional packages. None is ever looked up on disk, where others could have put one. */
function builtin(id: string): unknown {
  const module = process.getBuiltinModule(id);
  if (module !== undefined) return module;
  throw Object.assign(new Error(`Cannot find module '${id}'`), { code: 'MODULE_NOT_FOUND' });
}

function compile(name: string): Chunk {
  const place = index[name];
  if (place === undefined) throw new Error(`swarmd contains no chunk ${name}`);
  const [start, cacheStart, end] = place;
  // V8 checks a code cache and compiles from source if it does not fit.
  const options = cacheStart < end ? { cachedData: chunks.subarray(cacheStart, end) } : {};
  const script = new Script(chunks.toString('utf8', start, cacheStart), {
    filename: `swarmd:${name}`,
    ...options,
  });
  return script.runInThisContext() as Chunk;
}

// A thread is started with its module as the only argument; see `startThread`.
const isThread = process.argv[1] === '[worker eval]';
const processChunk = process.argv[2] === 'data-plane' ? DATA_PLANE_CHUNK : MAIN_CHUNK;
load(`./${isThread ? `${process.argv[2]?.replaceAll('/', '-')}.js` : processChunk}`);
