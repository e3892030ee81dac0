/**
 * Static assets: the page, its style, its scripts with types stripped, and Preact.
 * They contain no cluster data, so they are served without a token.
 */
import { stripTypeScriptTypes } from 'node:module';
import { readBrowserModule, readProgramFile } from '../../system/program.ts';

export interface Asset {
  readonly type: string;
  readonly body: string;
}

const LIBRARY = '/preact.mjs';
const SCRIPT = 'text/javascript; charset=utf-8';

/** Files in `browser/`, by URL path. */
const files: Readonly<Record<string, readonly [file: string, type: string]>> = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/style.css': ['style.css', 'text/css; charset=utf-8'],
  '/icon.svg': ['icon.svg', 'image/svg+xml'],
};

/** The file at `path`, or null. */
export function readAsset(path: string): Asset | null {
  if (path === LIBRARY) return { type: SCRIPT, body: readBrowserModule('preact') };
  const known = Object.hasOwn(files, path) ? files[path] : undefined;
  if (known !== undefined) return { type: known[1], body: readFile(known[0]) };
  const [, module] = /^\/([a-z-]+\.ts)$/.exec(path) ?? [];
  if (module === undefined) return null;
  try {
    // Browsers do not resolve package names, so rewrite the one such import to a URL.
    const code = withoutTypes(readFile(module)).replaceAll(/\bfrom 'preact'/g, `from '${LIBRARY}'`);
    return { type: SCRIPT, body: code };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

function readFile(name: string): string {
  return readProgramFile(`src/dashboard/browser/${name}`);
}

/** Strips types, suppressing Node's warning that this API is experimental. */
function withoutTypes(source: string): string {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return stripTypeScriptTypes(source);
  } finally {
    process.emitWarning = emitWarning;
  }
}
