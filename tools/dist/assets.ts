/** Names of the executable's assets, shared by the build and by the code that reads them at run time. */

/** The chunk that runs the command line. */
export const MAIN_CHUNK = 'main.js';

/** The chunk that runs the data-plane process. */
export const DATA_PLANE_CHUNK = 'data-plane-process.js';

/** Source of a chunk, wrapped as a function of `exports`, `require` and `module`. */
export const codeAsset = (chunk: string): string => `code/${chunk}`;

/** V8's compiled form of a chunk. */
export const codeCacheAsset = (chunk: string): string => `cache/${chunk}`;

/** A native addon, by the name of its package. */
export const addonAsset = (name: string): string => `addon/${name}`;
