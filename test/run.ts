/**
 * Runs the tests: `node test/run.ts [SUITE...] [PATH-PART...] [--name PATTERN] [--all | --rest] [--except SUITE] [--shard I/N]`.
 * Without arguments it runs the quick set (runner/files.ts); `--rest` runs all the others, and `--all` both.
 * `--shard` runs the I-th of N parts of the selection. The longest files start first (runner/times.ts).
 *
 * Test files that need what this machine lacks are left out with a notice that says what to install; with
 * SWARMD_TEST_REQUIRE=all such a lack is a failure, and with SWARMD_TEST_REQUIRE_DATA=1 so is a test of the shared data
 * that did not run. All suites end in one summary.
 *
 * End-to-end tests and files with `@needs binary` run the executable, which is built once. Integration tests run it too when
 * the same run builds it, as a run without a selection does, because it starts faster; otherwise they run the checkout.
 * SWARMD_TEST_BINARY names an executable for all of them instead.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from 'node:test';
import { parseArgs } from 'node:util';
import { projectRoot } from '../tools/imports/check.ts';
import { ALONE, filesOf, type Group, groupsOf, isQuick, suites, type TestFile } from './runner/files.ts';
import { hasLowPriority, runPool } from './runner/pool.ts';
import { Report, type TestEvent } from './runner/report.ts';
import { recordedTimes, shardsOf } from './runner/times.ts';
import { isDataRequired, unexecutedDataTests } from './support/data-audit.ts';
import { isEverythingRequired, missingFor, type Need, thisMachine } from './support/needs.ts';

const missingByNeed = new Map<Need, readonly string[]>();

/** What this machine lacks for a file, as lines of a notice. Each need is checked once. */
function missingLines({ needs }: TestFile): string {
  const missing = needs.flatMap((need) =>
    missingByNeed.getOrInsertComputed(need, () => missingFor(need, thisMachine)),
  );
  return [...new Set(missing)].map((line) => `  - ${line}\n`).join('');
}

/** The files that can run here, and notices about the others. */
function runnable(files: readonly TestFile[]): { readonly files: TestFile[]; readonly notices: string[] } {
  const byMissing = Map.groupBy(files, missingLines);
  const notices = [...byMissing]
    .filter(([missing]) => missing !== '')
    .map(
      ([missing, group]) =>
        `NOTICE: ${group.length} test file(s) cannot run on this machine. They need\n` +
        missing +
        group.map(({ path }) => `    left out: ${path}`).join('\n'),
    );
  return { files: byMissing.get('') ?? [], notices };
}

let binaryPath = process.env['SWARMD_TEST_BINARY'] || undefined;

/** The executable under test. The first call builds it in a directory that is removed at exit. */
function binary(): string {
  if (binaryPath !== undefined) return binaryPath;
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-test-binary-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  // Some tests run it as another user.
  chmodSync(directory, 0o755);
  const args = ['tools/dist/main.ts', '--arch', process.arch, '--only', 'binary', '--out', directory];
  const { status } = spawnSync(process.execPath, args, { cwd: projectRoot, stdio: 'inherit' });
  if (status !== 0) throw new Error(`cannot build the executable: node ${args.join(' ')} failed`);
  binaryPath = join(directory, `swarmd-linux-${process.arch}`);
  return binaryPath;
}

function runsBinary({ needs }: TestFile): boolean {
  return needs.includes('binary');
}

function runGroup(group: Group, name: string | undefined): AsyncIterable<TestEvent> {
  const [file] = group;
  const paths = group.map(({ path }) => join(projectRoot, path));
  const needsBinary = runsBinary(file) || (file.suite.prefersBinary === true && binaryPath !== undefined);
  return run({
    env: { ...process.env, SWARMD_TEST_BINARY: needsBinary ? binary() : '' },
    ...(group.length === 1
      ? { files: paths }
      : { files: [join(projectRoot, 'test/runner/group.ts')], argv: paths }),
    cwd: projectRoot,
    // Loading the project fills a small young generation many times over.
    execArgv: ['--min-semi-space-size=32', `--import=${import.meta.resolve('./runner/resolve.ts')}`],
    // Under `nice`, a test may get almost no processor time for minutes.
    timeout: file.suite.timeoutMs * (hasLowPriority ? 10 : 1),
    ...(name === undefined ? {} : { testNamePatterns: [name] }),
  });
}

async function main(argv: readonly string[]): Promise<number> {
  // Each process of the tests reads much of the project: compiled code is kept between them.
  process.env['NODE_COMPILE_CACHE'] ??= join(tmpdir(), `swarmd-tests-${process.getuid?.() ?? 0}`);
  const { positionals, values } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    options: {
      name: { type: 'string' },
      all: { type: 'boolean' },
      rest: { type: 'boolean' },
      except: { type: 'string' },
      shard: { type: 'string', default: '1/1' },
    },
  });
  const names = suites.map((suite) => suite.name);
  if (values.except !== undefined && !names.includes(values.except)) {
    process.stderr.write(`invalid suite "${values.except}"; must be one of ${names.join(', ')}\n`);
    return 1;
  }
  const chosen = positionals.filter((word) => names.includes(word));
  const filters = positionals.filter((word) => !names.includes(word));
  const selected = suites
    .filter(({ name }) => name !== values.except && (chosen.length === 0 || chosen.includes(name)))
    .flatMap(filesOf);
  const unmatched = filters.filter((part) => !selected.some(({ path }) => path.includes(part)));
  if (unmatched.length > 0) {
    process.stderr.write(`no test file matches ${unmatched.join(', ')}; suites: ${names.join(', ')}\n`);
    return 1;
  }
  const isQuickRun = positionals.length === 0 && Object.keys(values).every((name) => name === 'shard');
  const matching = selected.filter(
    ({ path }) => filters.length === 0 || filters.some((part) => path.includes(part)),
  );
  const wanted = matching.filter((file) => (isQuick(file) ? values.rest !== true : !isQuickRun));
  const [, index = 0, count = 0] = /^(\d+)\/(\d{1,3})$/.exec(values.shard)?.map(Number) ?? [];
  if (index < 1 || index > count) {
    process.stderr.write(`invalid shard "${values.shard}"; must be I/N with I from 1 to N, such as 2/4\n`);
    return 1;
  }
  // Node's filter on names would skip each file of a shared process before it has loaded.
  const all = values.name === undefined ? groupsOf(wanted) : wanted.map((file): Group => [file]);
  const shard = shardsOf(all, count, recordedTimes)[index - 1] ?? [];
  const own = shard.flat();
  const otherPart = matching.filter((file) => !own.includes(file)).map(({ path }) => path);
  const report = new Report();
  const { files, notices } = runnable(own);
  const isWorthBuilding =
    positionals.length === 0 && files.some(({ suite }) => suite.prefersBinary) && thisMachine.isGlibcLinux();
  if (isWorthBuilding || files.some(runsBinary)) binary();
  // A file with needs shares no process.
  const groups = shard.filter(([first]) => files.includes(first));
  for (const batch of [
    groups.filter(([{ path }]) => path === ALONE),
    groups.filter(([{ path }]) => path !== ALONE),
  ])
    await runPool(
      batch.map((group) => () => report.add(group, runGroup(group, values.name), batch.length === 1)),
    );
  await report.end();
  for (const notice of [...report.skipNotices(), ...notices]) process.stdout.write(`\n${notice}\n`);
  if (notices.length > 0 && isEverythingRequired()) {
    process.stderr.write(
      'SWARMD_TEST_REQUIRE=all: test files could not run; the notices above say what they need\n',
    );
    return 1;
  }
  const unexecuted = isDataRequired() ? unexecutedDataTests(report.results, values.name, otherPart) : [];
  if (unexecuted.length > 0) {
    process.stderr.write(
      `SWARMD_TEST_REQUIRE_DATA=1: tests of the shared data did not run:\n  ${unexecuted.join('\n  ')}\n`,
    );
    return 1;
  }
  return report.hasFailures ? 1 : 0;
}

process.exitCode = await main(process.argv.slice(2));
