/** The type checker covers the source alone; the linter, with its type-aware rules, covers everything. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { projectRoot, readSources } from '../../../tools/imports/check.ts';

const SOURCE = ['bin', 'src', 'tools'];
const EVERYTHING = [...SOURCE, 'test', 'bench', 'examples'];
const tool = (name: string): string => join(projectRoot, 'node_modules/.bin', name);

function typeCheckedFiles(project: string): string[] {
  const args = ['--listFilesOnly', '--project', project];
  return execFileSync(tool('tsc'), args, { cwd: projectRoot, encoding: 'utf8' })
    .split('\n')
    .filter((path) => path !== '' && !path.includes('/node_modules/'))
    .map((path) => relative(projectRoot, path));
}

test('the type checker reads every source file, and no test, benchmark or example', () => {
  const checked = ['.', 'src/dashboard/browser'].flatMap(typeCheckedFiles);
  assert.deepEqual(
    [...new Set(checked.filter((path) => /\.tsx?$/.test(path)))].toSorted(),
    readSources(`{${SOURCE.join(',')}}/**/*.{ts,tsx}`).map(({ path }) => path),
  );
});

test('the linter reads every TypeScript file', () => {
  const linted = execFileSync(tool('oxlint'), ['--debug=files'], { cwd: projectRoot, encoding: 'utf8' });
  const paths = new Set(linted.split('\n'));
  const omitted = readSources(`{${EVERYTHING.join(',')}}/**/*.{ts,tsx}`).filter(
    ({ path }) => !paths.has(path),
  );
  assert.deepEqual(
    omitted.map(({ path }) => path),
    [],
  );
});

/** The linter finds the first fault only with Node's types, and the second only with noUncheckedIndexedAccess. */
const FAULTY = `import { rm } from 'node:fs/promises';
rm('file');
export function first(list: readonly 'a'[]): void { switch (list[0]) { case 'a': break; } }
`;

test('type-aware rules fire in every directory, with the compiler options of the project', (t) => {
  const copy = mkdtempSync(join(tmpdir(), 'swarmd-lint-'));
  t.after(() => rmSync(copy, { recursive: true }));
  const configs = ['.oxlintrc.json', '.gitignore', 'package.json', 'tsconfig.json', '*/tsconfig.json'];
  for (const path of globSync(configs, { cwd: projectRoot }))
    cpSync(join(projectRoot, path), join(copy, path));
  symlinkSync(join(projectRoot, 'node_modules'), join(copy, 'node_modules'));
  for (const directory of EVERYTHING) {
    mkdirSync(join(copy, directory, 'lib'), { recursive: true });
    writeFileSync(join(copy, directory, 'lib/faulty.ts'), FAULTY);
  }
  const { stdout, stderr } = spawnSync(tool('oxlint'), ['--type-aware', '--format=unix'], {
    cwd: copy,
    encoding: 'utf8',
  });
  for (const directory of EVERYTHING) {
    for (const rule of ['no-floating-promises', 'switch-exhaustiveness-check']) {
      assert.match(stdout + stderr, new RegExp(`^${directory}/lib/faulty\\.ts:.*\\(${rule}\\)`, 'm'));
    }
  }
});
