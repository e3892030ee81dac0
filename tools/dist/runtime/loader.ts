/**
 * The first code of the executable, and of each of its threads: a CommonJS loader for the chunks of the bundle.
 *
 * Chunks are assets and are compiled only when required, so a short command never reads the daemon's code.
 */
import { getAsset, getAssetKeys, getRawAsset } from 'node:sea';
import { Script } from 'node:vm';
import { codeAsset, codeCacheAsset, DATA_PLANE_CHUNK, MAIN_CHUNK } from '../assets.ts';

interface Module {
  exports: unknown;
}
type Chunk = (exports: unknown, require: (id: string) => unknown, module: Module) => void;

const modules = new Map<string, Module>();
const assets = new Set(getAssetKeys());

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
  const cache = codeCacheAsset(name);
  // V8 checks a code cache and compiles from source if it does not fit.
  const options = assets.has(cache) ? { cachedData: new Uint8Array(getRawAsset(cache)) } : {};
  const script = new Script(getAsset(codeAsset(name), 'utf8'), { filename: `swarmd:${name}`, ...options });
  return script.runInThisContext() as Chunk;
}

// A thread is started with its module as the only argument; see `startThread`.
const isThread = process.argv[1] === '[worker eval]';
const processChunk = process.argv[2] === 'data-plane' ? DATA_PLANE_CHUNK : MAIN_CHUNK;
load(`./${isThread ? `${process.argv[2]?.replaceAll('/', '-')}.js` : processChunk}`);
