import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { benchmarks, callsOf } from '../../../bench/all.ts';
import { projectRoot, readSources } from '../../../tools/imports/check.ts';
import { pathOf, runProgram } from '../../runner/programs.ts';
import { slowSuites } from '../../slow.ts';

const tables = [benchmarks, slowSuites];
const listed = tables.flatMap((table) => Object.values(table.programs).map((one) => pathOf(table, one)));
const sources = readSources('bench/*.ts', 'bench/*/*.ts', 'test/*/run.ts', 'test/programs/{,*/}*.ts');

test('every benchmark and slow suite is listed, and exists', () => {
  const isHelper = (path: string): boolean =>
    path.startsWith('bench/lib/') ||
    sources.some(
      (other) => path.startsWith(dirname(other.path)) && other.text.includes(`${basename(path)}'`),
    );
  // A file without exports is a program of its own, or a helper that another file starts.
  const unlisted = sources
    .filter(({ path, text }) => basename(path) === 'run.ts' || !(/^export /m.test(text) || isHelper(path)))
    .map(({ path }) => path)
    .filter((path) => !listed.includes(path));
  assert.deepEqual(unlisted, [], 'add it to bench/all.ts or test/slow.ts');
  assert.deepEqual(
    listed.filter((path) => !existsSync(join(projectRoot, path))),
    [],
  );
});

test('the docs and the headers name only listed programs', () => {
  for (const { path, text } of [...readSources('*.md', 'docs/**/*.md'), ...sources])
    for (const { script, programs } of tables)
      for (const [, name = ''] of text.matchAll(new RegExp(`npm run ${script} -- ([a-z][\\w/-]*)`, 'g')))
        assert.ok(Object.hasOwn(programs, name), `${path}: npm run ${script} -- ${name}`);
});

test('the words after the name of a benchmark are its arguments', () => {
  for (const argv of [
    ['http', 'memory'],
    ['regress', 'scale'],
    ['api', 'lists'],
    ['dns', '--runs', '1'],
  ])
    assert.deepEqual(callsOf(argv), [argv]);
});

test('the released command lines run several benchmarks', () => {
  assert.deepEqual(callsOf(['http/run', 'memory', 'endpoints']), [['http'], ['memory'], ['endpoints']]);
  const standard = callsOf([]).flat();
  assert.ok(standard.includes('raft') && !standard.includes('soak'));
});

test('a program gets its arguments, and decides the exit code', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-programs-'));
  writeFileSync(join(directory.path, 'exit.ts'), 'process.exitCode = Number(process.argv[3]);');
  const programs = { exit: ['exit', '', ''] } as const;
  const table = { script: 'x', directory: relative(projectRoot, directory.path), programs };
  assert.equal(runProgram(table, ['exit', '--code', '7']), 7);
});

test('no name prints the list, and an unknown name fails', () => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, ['test/slow.ts', ...args], { cwd: projectRoot, encoding: 'utf8' });
  assert.match(run().stdout, /^vm +the \.deb .+ root, /m);
  const { status, stderr } = run('constructor');
  assert.equal(status, 1);
  assert.match(stderr, /^unknown name "constructor"/);
});
