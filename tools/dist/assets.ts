/** Names of the executable's assets, shared by the build and by the code that reads them at run time. */

/** The chunk that runs the command line. */
export const MAIN_CHUNK = 'main.js';

/** The chunk that runs the data-plane process. */
export const DATA_PLANE_CHUNK = 'data-plane-process.js';

/** All chunks, one after the other. Node copies its table of assets at each lookup, so that table must be short. */
export const CHUNKS_ASSET = 'chunks';

/** A {@link ChunkIndex} as JSON. */
export const CHUNK_INDEX_ASSET = 'chunks.json';

/**
 * Where each chunk lies in {@link CHUNKS_ASSET}: its source, wrapped as a function of `exports`, `require` and `module`,
 * and then V8's compiled form of it, which may be empty.
 */
export type ChunkIndex = Readonly<Record<string, readonly [start: number, cacheStart: number, end: number]>>;

/** A native addon, by the name of its package. */
export const addonAsset = (name: string): string => `addon/${name}`;
