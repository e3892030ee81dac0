/**
 * Reads the imports of the project's sources and checks them against the table of rules.ts.
 *
 * It does not parse TypeScript: it blanks comments and then looks for the forms of an import, which is exact for
 * code that the formatter has laid out.
 */
import { readFileSync, globSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { matchesGlob, posix } from 'node:path';
import {
  type ImportRule,
  importRules,
  managerGroups,
  packageAdapters,
  pureBuiltins,
  topFolders,
} from './rules.ts';

/** The project's root directory, without a trailing slash. */
export const projectRoot = fileURLToPath(new URL('../..', import.meta.url)).replace(/\/$/, '');

/** One import of a file. `names` is null for a namespace, default, dynamic or side-effect import. */
export interface Import {
  readonly specifier: string;
  readonly names: readonly string[] | null;
  readonly typesOnly: boolean;
}

/** A source file: its path relative to the project's root, and its text. */
export interface SourceFile {
  readonly path: string;
  readonly text: string;
}

/** Every file of the project that matches `globs`, in order of path. */
export function readSources(...globs: readonly string[]): SourceFile[] {
  return globSync(globs, { cwd: projectRoot, exclude: ['node_modules/**', '.git/**'] })
    .toSorted()
    .map((path) => ({ path, text: readFileSync(`${projectRoot}/${path}`, 'utf8') }));
}

const TOKENS = /\/\*[\s\S]*?\*\/|\/\/[^\n]*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`/g;

function withoutComments(text: string): string {
  return text.replaceAll(TOKENS, (token) => (token.startsWith('/*') || token.startsWith('//') ? ' ' : token));
}

const STATIC =
  /^[ \t]*(?:import|export)\s+(type\s+)?(?:([\w$]+|\*(?:\s+as\s+[\w$]+)?|\{[^}]*\}|[\w$]+\s*,\s*\{[^}]*\})\s*from\s*)?'([^']+)'/gm;
const DYNAMIC = /\bimport\(\s*'([^']+)'/g;

function namesOf(clause: string | undefined): { names: string[] | null; typesOnly: boolean } {
  if (clause === undefined || !clause.startsWith('{')) return { names: null, typesOnly: false };
  const items = clause
    .slice(1, -1)
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
  return {
    names: items.map((item) => item.replace(/^type\s+/, '').split(/\s+as\s+/)[0] as string),
    typesOnly: items.length > 0 && items.every((item) => item.startsWith('type ')),
  };
}

/** The imports and re-exports of a source text, static and dynamic. */
export function importsOf(text: string): Import[] {
  const code = withoutComments(text);
  const found: Import[] = [];
  for (const match of code.matchAll(STATIC)) {
    const [, type, clause, specifier] = match;
    const { names, typesOnly } = namesOf(clause);
    found.push({ specifier: specifier as string, names, typesOnly: type !== undefined || typesOnly });
  }
  for (const match of code.matchAll(DYNAMIC)) {
    found.push({ specifier: match[1] as string, names: null, typesOnly: false });
  }
  return found;
}

function matchesAny(path: string, globs: readonly string[]): boolean {
  return globs.some((glob) => matchesGlob(path, glob));
}

/** The rule that applies to a file, by its path relative to src. */
export function ruleFor(path: string): ImportRule | undefined {
  return importRules.findLast((rule) => matchesAny(path, rule.files));
}

function packageName(specifier: string): string {
  const parts = specifier.split('/');
  return specifier.startsWith('@') ? parts.slice(0, 2).join('/') : (parts[0] as string);
}

function builtinViolation(rule: ImportRule, imported: Import): string | null {
  if (!rule.pure || imported.typesOnly) return null;
  const allowed = pureBuiltins[imported.specifier];
  if (allowed === undefined) return `a pure file may not use ${imported.specifier}`;
  if (allowed === null) return null;
  const refused =
    imported.names === null ? ['all of it'] : imported.names.filter((name) => !allowed.includes(name));
  return refused.length === 0
    ? null
    : `a pure file may not use ${refused.join(', ')} of ${imported.specifier}`;
}

function packageViolation(path: string, imported: Import): string | null {
  const name = packageName(imported.specifier);
  const adapters = packageAdapters[name];
  if (adapters === undefined)
    return `${name} is not in packageAdapters: list the files that may import it in tools/imports/rules.ts`;
  return matchesAny(path, adapters) ? null : `only ${adapters.join(', ')} may import ${name}`;
}

/** A file's place in the order of src/manager, in which the wiring at its root is last; null for other files. */
function managerRank(path: string): number | null {
  const [top, group = ''] = path.split('/');
  if (top !== 'manager') return null;
  return managerGroups.includes(group) ? managerGroups.indexOf(group) : managerGroups.length;
}

function fileViolation(path: string, rule: ImportRule, imported: Import): string | null {
  const target = posix.normalize(`src/${posix.dirname(path)}/${imported.specifier}`);
  if (!target.startsWith('src/')) return `src may not import ${target}`;
  const inside = target.slice('src/'.length);
  const [from, to] = [managerRank(path), managerRank(inside)];
  if (from !== null && to !== null && to > from)
    return `it may not import upward: ${target} is above manager/${managerGroups[from]}`;
  const own = `${posix.dirname(path)}/`;
  const isOwn = inside.startsWith(own);
  const ownerRule = ruleFor(inside);
  const inPart =
    (ownerRule === rule || (ownerRule?.pure === true && !rule.pure)) &&
    rule.files.some((glob) => matchesGlob(path, glob) && matchesGlob(inside, glob));
  const allowed = isOwn || inPart || matchesAny(inside, rule.mayImport);
  const asTypes = imported.typesOnly && matchesAny(inside, rule.mayImportTypes ?? []);
  if (!allowed && !asTypes) return `it may not import ${target}`;
  const [lower = -1, upper = -1] = [path, inside].map((one) => topFolders.indexOf(one.split('/')[0] ?? ''));
  if (lower >= 0 && upper > lower) return `it may not import upward: ${target} is above ${topFolders[lower]}`;
  if (rule.pure && !imported.typesOnly && !ownerRule?.pure && !inside.startsWith('base/')) {
    return `it is pure and ${target} is not`;
  }
  return null;
}

/** The imports of a file of src that violate the rules, one message each. */
export function importViolations(file: SourceFile): string[] {
  const path = file.path.replace(/^src\//, '');
  const rule = ruleFor(path);
  if (rule === undefined) return [`${file.path}: no rule in tools/imports/rules.ts covers this file`];
  return importsOf(file.text).flatMap((imported) => {
    const { specifier } = imported;
    const violation = specifier.startsWith('.')
      ? fileViolation(path, rule, imported)
      : specifier.startsWith('node:')
        ? builtinViolation(rule, imported)
        : packageViolation(path, imported);
    return violation === null ? [] : [`${file.path}: ${violation}`];
  });
}

/** The import cycles among `files`, each as its paths in order. Type-only and dynamic imports count. */
export function importCycles(files: readonly SourceFile[]): string[][] {
  const targets = new Map(
    files.map(({ path, text }) => [
      path,
      importsOf(text).map(({ specifier }) => posix.join(posix.dirname(path), specifier)),
    ]),
  );
  const cycles: string[][] = [];
  const finished = new Set<string>();
  const search = (path: string, stack: readonly string[]): void => {
    if (stack.includes(path)) cycles.push(stack.slice(stack.indexOf(path)));
    else if (!finished.has(path)) {
      for (const target of targets.get(path) ?? []) search(target, [...stack, path]);
      finished.add(path);
    }
  };
  for (const path of targets.keys()) search(path, []);
  return cycles;
}
