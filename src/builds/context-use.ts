/**
 * Finds out which files of its context a build reads, and which base images it has fetched.
 * Invariant: in doubt a file counts as read, because a missed file would leave an outdated image deployed.
 */
import { resolve } from 'node:path/posix';
import { CLUSTER_IMAGE_PREFIX } from '../model/images/reference.ts';
import { instructionsOf } from './base-images.ts';

/** Every path starts with this. */
export const WHOLE_CONTEXT = [''];

const DOCKERS_FRONTEND = /^(?:docker\.io\/)?docker\/dockerfile(?:[:@]|$)/;
const LINE_LENGTH_MAX = 4_096;

/**
 * How the paths that are read start, each with a slash at its end: `app/` for `COPY app`, `package` for `COPY package*`.
 * Null if files and images do not settle the result, or if the syntax is unknown.
 */
export function readPrefixes(dockerfile: string, args: Readonly<Record<string, string>>): string[] | null {
  const frontend = args['BUILDKIT_SYNTAX'] ?? /^\W*syntax\W*[=:]\s*(\S+)/im.exec(dockerfile)?.[1];
  if (frontend !== undefined && !DOCKERS_FRONTEND.test(frontend)) return null;
  if (/^\W*escape\s*=/im.test(dockerfile)) return null;
  const prefixes: string[] = [];
  for (const line of instructionsOf(dockerfile)) {
    const [first = '', ...words] = line.map(({ start, end }) => dockerfile.slice(start, end));
    const instruction = first.toUpperCase();
    const flagCount = words.findIndex((word) => !word.startsWith('--'));
    const [flags, operands] = [words.slice(0, flagCount), words.slice(flagCount)];
    const has = (pattern: RegExp): boolean => flags.some((flag) => pattern.test(flag));
    if (!/^(?:[A-Z]*$|#)/.test(instruction)) return null;
    // `baseImages` does not know these forms of a variable.
    if (['ARG', 'FROM'].includes(instruction) && words.some((word) => /\$\{\w+[#%/]/.test(word))) return null;
    if (instruction === 'RUN' && has(/^--mount(?!.*[=,]type=(?:cache|secret|ssh|tmpfs)\b)/))
      prefixes.push('');
    if (!['COPY', 'ADD'].includes(instruction) || has(/^--from=\w/)) continue;
    const sources = operands.slice(0, -1);
    // The builder asks each time what a URL serves.
    if (instruction === 'ADD' && !has(/^--checksum=/) && sources.some((one) => /[:$]/.test(one))) return null;
    prefixes.push(...(operands.some((word) => /["'\\]/.test(word)) ? WHOLE_CONTEXT : sources.map(prefixOf)));
  }
  return prefixes;
}

function prefixOf(source: string): string {
  if (source.includes('$')) return '';
  return `${resolve('/', source).slice(1)}/`.replace(/^\/$|[*?[].*/, '');
}

/** What only the builder knows, because the base images may be in no engine. */
export class BuilderReport {
  /** Of the base images that BuildKit has resolved. */
  readonly digests = new Set<string>();
  /** A base image has `ONBUILD` steps, which may read anything. */
  hasTriggers = false;
  #rest = '';

  write(output: string): void {
    const lines = (this.#rest + output).split('\n');
    this.#rest = (lines.pop() ?? '').slice(0, LINE_LENGTH_MAX);
    for (const line of lines) {
      const [, name, digest] = /^#\d+ (?:\[.*?\] )?FROM (\S+)@(sha256:[0-9a-f]{64})/.exec(line) ?? [];
      if (digest !== undefined && !name?.startsWith(CLUSTER_IMAGE_PREFIX)) this.digests.add(digest);
      // An older BuildKit does not mark these steps, but counts them beyond the total: `[2/1] COPY . .`.
      const [, step = 0, total = 0] = /^#\d+ \[[^\]]*?(\d+)\/(\d+)\]/.exec(line) ?? [];
      if (/ONBUILD|build trigger/.test(line) || Number(step) > Number(total)) this.hasTriggers = true;
    }
  }
}
