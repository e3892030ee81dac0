/** Other versions of swarmd for compatibility tests: the releases from the git history, and edited copies of a tree. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { transformSync } from 'rolldown/utils';
import { projectRoot } from '../../tools/imports/check.ts';
import { RELEASE_COMMITS } from './needs.ts';

export type Release = keyof typeof RELEASE_COMMITS;
export const releases = Object.keys(RELEASE_COMMITS) as readonly Release[];

export function isAtLeast(release: Release, first: Release): boolean {
  return releases.indexOf(release) >= releases.indexOf(first);
}

interface Lockfile {
  readonly packages: Readonly<Record<string, { version?: string; dev?: boolean; optional?: boolean }>>;
}

/** The release's source tree with its dependencies, unpacked once and shared by all test files. `withTools` adds those that build it. */
export function releaseTree(release: Release, { withTools = false } = {}): string {
  const commit = RELEASE_COMMITS[release];
  const key = hash(
    'sha256',
    `${projectRoot} ${withTools} ${readFileSync(join(projectRoot, 'package-lock.json'), 'utf8')}`,
  );
  const tree = join(tmpdir(), `swarmd-release-${process.getuid?.()}-${commit}-${key.slice(0, 12)}`);
  if (existsSync(tree)) return tree;
  const partial = mkdtempSync(`${tree}.`);
  try {
    const input = execFileSync('git', ['archive', commit], {
      cwd: projectRoot,
      maxBuffer: 2 ** 28,
    });
    execFileSync('tar', ['-x'], { cwd: partial, input });
    if (withTools) execFileSync('npm', ['ci'], { cwd: partial });
    else if (hasSameDependencies(partial))
      symlinkSync(join(projectRoot, 'node_modules'), join(partial, 'node_modules'));
    else execFileSync('npm', ['ci', '--omit=dev'], { cwd: partial });
    if (!withTools) stripTypes(partial);
    renameSync(partial, tree);
  } catch (error) {
    rmSync(partial, { recursive: true, force: true });
    // Another test file may have unpacked it first.
    if (!existsSync(tree)) throw error;
  }
  return tree;
}

/**
 * Writes the missing files for load-stripped.ts. Node takes many seconds to strip a tree, and its cache serves
 * neither a copy of the tree nor a process with other flags.
 */
function stripTypes(tree: string): void {
  for (const path of globSync('src/**/*.ts', { cwd: tree }).map((name) => join(tree, name))) {
    if (existsSync(`${path}.js`)) continue;
    const options = { tsconfig: false, typescript: { onlyRemoveTypeImports: true } };
    const { code, errors } = transformSync(path, readFileSync(path, 'utf8'), options);
    assert.deepEqual(errors, [], path);
    writeFileSync(`${path}.js`, code);
  }
}

/** Whether this checkout locks every library that the tree needs at run time, in the same version. Node is the tests' own. */
function hasSameDependencies(tree: string): boolean {
  const [theirs, ours] = [tree, projectRoot].map(
    (root) => (JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as Lockfile).packages,
  );
  return Object.entries(theirs ?? {})
    .filter(
      ([path, { dev, optional }]) => !dev && !optional && !/^(node_modules\/node(-bin-setup)?)?$/.test(path),
    )
    .every(([path, { version }]) => ours?.[path]?.version === version);
}

/** The command line that starts the swarmd of a source tree. */
export function commandOf(tree: string): readonly string[] {
  return [
    process.execPath,
    `--import=${import.meta.resolve('./load-stripped.ts')}`,
    join(tree, 'bin/swarmd.ts'),
  ];
}

/** Imports a module of a source tree; `T` is what the caller expects of it. */
export async function importFrom<T>(tree: string, path: string): Promise<T> {
  await import('./load-stripped.ts');
  return (await import(pathToFileURL(join(tree, path)).href)) as T;
}

/** Copies a source tree to `target` and makes each replacement in the one file that has its text. */
export function editedCopy(
  tree: string,
  target: string,
  edits: readonly (readonly [before: string, after: string])[],
): string {
  for (const name of ['bin', 'src', 'test/support', 'package.json'])
    cpSync(join(tree, name), join(target, name), { recursive: true });
  symlinkSync(join(tree, 'node_modules'), join(target, 'node_modules'));
  const paths = globSync(['src/**/*.ts', 'package.json'], { cwd: target }).map((path) => join(target, path));
  const texts = new Map(paths.map((path) => [path, readFileSync(path, 'utf8')]));
  for (const [before, after] of edits) {
    const [path, ...others] = paths.filter((one) => texts.get(one)?.includes(before));
    assert.ok(path !== undefined && others.length === 0, `exactly one source file must contain: ${before}`);
    writeFileSync(path, readFileSync(path, 'utf8').replace(before, after));
    rmSync(`${path}.js`, { force: true });
  }
  stripTypes(target);
  return target;
}
