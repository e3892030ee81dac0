/**
 * The running program in its three forms: a checkout, the npm package and the single executable.
 *
 * Everything that depends on the form is here: where the program's own files are, how it starts itself again and how
 * it starts a thread. Other code uses neither `import.meta.url` nor `process.execPath` for these.
 */
import { globSync, readFileSync, statSync } from 'node:fs';
import { extname, join } from 'node:path';
import { getAsset, getAssetKeys, isSea } from 'node:sea';
import { fileURLToPath } from 'node:url';
import type { Worker, WorkerOptions } from 'node:worker_threads';

/** Absolute path of the single executable; null in a checkout and in the npm package. */
export const executable: string | null = isSea() ? process.execPath : null;

/**
 * Reads a text file that ships with the program. `path` is relative to the project's root and must be covered by
 * `tools/dist/program-files.ts`. Throws ENOENT for any other.
 */
export function readProgramFile(path: string): string {
  return readProgramBytes(path).toString();
}

/** Like {@link readProgramFile}, for a file that is not text. */
export function readProgramBytes(path: string): Buffer {
  if (executable === null) return readFileSync(new URL(`../../${path}`, import.meta.url));
  if (getAssetKeys().includes(path)) return Buffer.from(getAsset(path));
  throw Object.assign(new Error(`swarmd contains no file ${path}`), { code: 'ENOENT' });
}

/** The command line that runs a script of the checkout; null in the executable and the npm package. */
export function checkoutCommand(path: string): readonly [string, ...string[]] | null {
  if (executable !== null || extname(import.meta.url) !== '.ts') return null;
  return [process.execPath, fileURLToPath(new URL(`../../${path}`, import.meta.url))];
}

/** Semantic version of this program, such as 0.2.0. */
export const version: string = (JSON.parse(readProgramFile('package.json')) as { version: string }).version;

/** The command line that starts this program again; the caller appends the arguments. */
export function selfCommand(): readonly [string, ...string[]] {
  return executable === null
    ? [process.execPath, ...process.execArgv, process.argv[1] as string]
    : [executable];
}

/** The first argument with which the program runs as the data-plane process. The entry points repeat it. */
export const DATA_PLANE_ARGUMENT = 'data-plane';

/**
 * A string that changes when the code that {@link selfCommand} starts is replaced, even by a build of the same version.
 */
export function installedBuild(): string {
  const root = executable ?? fileURLToPath(new URL('..', import.meta.url));
  const files =
    executable === null ? globSync('**/*.{js,ts}', { cwd: root }).map((path) => join(root, path)) : [];
  const changedMs = [process.execPath, ...files].map(
    (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0,
  );
  return `${version} ${root} ${changedMs.reduce((sum, ms) => sum + Math.floor(ms), 0)}`;
}

/** Modules that run as threads, relative to `src/` and without extension. Each is an entry point of the bundle. */
export const threadModules = [
  'raft/thread/worker',
  'manager/controllers/follow/loader/load-thread',
  'data-plane/routers/thread',
  'ingress/routing/bcrypt-thread',
  'system/remount-thread',
  'worker/volumes/trees/thread',
] as const;

/** Starts a thread that runs one of {@link threadModules}. */
export function startThread(module: (typeof threadModules)[number], options: WorkerOptions): Worker {
  // Loaded here because short commands start no thread.
  const threads = process.getBuiltinModule('node:worker_threads');
  if (executable !== null)
    return new threads.Worker(getAsset('loader.js', 'utf8'), { ...options, eval: true, argv: [module] });
  return new threads.Worker(new URL(`../${module}${extname(import.meta.url)}`, import.meta.url), options);
}
