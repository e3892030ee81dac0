/**
 * Runs the tests: `node test/run.ts [SUITE...] [PATH-PART...] [--name PATTERN]`, all suites without a suite.
 *
 * Test files that need what this machine lacks are left out with a notice that says what to install; with
 * SWARMD_TEST_REQUIRE=all such a lack is a failure, and with SWARMD_TEST_REQUIRE_DATA=1 so is a test of the shared data
 * that did not run. All suites end in one summary.
 *
 * End-to-end tests and files with `@needs binary` run the executable, which is built once. Integration tests run it too when
 * the same run builds it, because it starts faster; otherwise they run the checkout.
 * SWARMD_TEST_BINARY names an executable for all of them instead.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Transform } from 'node:stream';
import { run } from 'node:test';
import { spec as SpecReporter } from 'node:test/reporters';
import { parseArgs } from 'node:util';
import { isDataRequired, type TestResult, unexecutedDataTests } from './support/data-audit.ts';
import { projectRoot } from '../tools/imports/check.ts';
import { missingFor, type Need, needsOf, thisMachine } from './support/needs.ts';

interface Suite {
  readonly name: string;
  /** Test files that run at a time. */
  readonly concurrency: number;
  /** A file that looks at what tests leave on the machine, and so runs by itself. */
  readonly alone?: string;
  /** What every file of the suite needs. */
  readonly needs?: readonly Need[];
  /** Its daemons are the executable whenever the run has one. */
  readonly prefersBinary?: true;
  /** The longest a test file may take. */
  readonly fileTimeoutMs: number;
}

const suites: readonly Suite[] = [
  { name: 'unit', concurrency: Math.min(2, availableParallelism()), fileTimeoutMs: 120_000 },
  { name: 'raft', concurrency: Math.min(2, availableParallelism()), fileTimeoutMs: 120_000 },
  { name: 'sim', concurrency: Math.min(2, availableParallelism()), fileTimeoutMs: 120_000 },
  { name: 'compliance', concurrency: Math.min(2, availableParallelism()), fileTimeoutMs: 180_000 },
  { name: 'integration', concurrency: 2, prefersBinary: true, fileTimeoutMs: 300_000 },
  {
    name: 'e2e',
    concurrency: 2,
    needs: ['binary'],
    alone: 'test/e2e/test-bed.test.ts',
    fileTimeoutMs: 600_000,
  },
];

interface TestEvent {
  readonly type: string;
  readonly data: unknown;
}

const TOTAL = /^(tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) ([\d.]+)$/;

/** The runner's summary counts, summed over suites. */
class Totals {
  readonly #sums = new Map<string, number>();

  /** Whether `event` is a summary count; if so, it is added. */
  take(event: TestEvent): boolean {
    if (event.type !== 'test:diagnostic') return false;
    const { message, nesting } = event.data as { message: string; nesting: number };
    const match = nesting === 0 ? TOTAL.exec(message) : null;
    if (match === null) return false;
    const name = match[1] as string;
    this.#sums.set(name, (this.#sums.get(name) ?? 0) + Number(match[2]));
    return true;
  }

  get(name: string): number {
    return this.#sums.get(name) ?? 0;
  }

  /** The totals, as the events that the runner itself would end with. */
  events(): TestEvent[] {
    return [...this.#sums].map(([name, sum]) => ({
      type: 'test:diagnostic',
      data: { nesting: 0, message: `${name} ${Math.round(sum)}`, level: 'info' },
    }));
  }
}

interface TestFile {
  readonly path: string;
  readonly needs: readonly Need[];
}

/** The files of a suite that the filters name. */
function filesOf(suite: Suite, filters: readonly string[]): TestFile[] {
  return globSync(`test/${suite.name}/**/*.test.ts`, { cwd: projectRoot })
    .toSorted()
    .filter((path) => filters.length === 0 || filters.some((part) => path.includes(part)))
    .map((path) => ({
      path,
      needs: [...needsOf(path, readFileSync(join(projectRoot, path), 'utf8')), ...(suite.needs ?? [])],
    }));
}

const missingByNeed = new Map<Need, readonly string[]>();

/** What this machine lacks for a file, as lines of a notice. Each need is checked once. */
function missingLines({ needs }: TestFile): string {
  const missing = needs.flatMap((need) =>
    missingByNeed.getOrInsertComputed(need, () => missingFor(need, thisMachine)),
  );
  return [...new Set(missing)].map((line) => `  - ${line}\n`).join('');
}

/** The files that can run here, and notices about the others. */
function runnable(
  suite: Suite,
  files: readonly TestFile[],
): { readonly files: TestFile[]; readonly notices: string[] } {
  const byMissing = Map.groupBy(files, missingLines);
  const notices = [...byMissing]
    .filter(([missing]) => missing !== '')
    .map(
      ([missing, group]) =>
        `NOTICE: suite ${suite.name}: ${group.length} test file(s) cannot run on this machine. They need\n` +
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

/** Splits files into batches that run one after another: by the form of swarmd they test, and the one that runs alone. */
function batchesOf(suite: Suite, files: readonly TestFile[]): TestFile[][] {
  const batchOf = (file: TestFile): string => {
    if (file.path === suite.alone) return 'alone';
    return runsBinary(file) ? 'binary' : 'checkout';
  };
  return [...Map.groupBy(files, batchOf).values()];
}

/** The reporter keeps reasons for its summary, which a run that is cut off never reaches. */
function reasonOf({ data }: TestEvent): TestEvent {
  const { nesting, details } = data as { nesting: number; details: { error: Error } };
  return { type: 'test:diagnostic', data: { nesting, message: details.error.message, level: 'error' } };
}

async function runSuite(
  suite: Suite,
  files: readonly TestFile[],
  name: string | undefined,
  output: Transform,
  totals: Totals,
): Promise<TestResult[]> {
  const results: TestResult[] = [];
  const needsBinary = files.some(runsBinary) || (suite.prefersBinary === true && binaryPath !== undefined);
  const events = run({
    env: { ...process.env, ...(needsBinary ? { SWARMD_TEST_BINARY: binary() } : {}) },
    files: files.map(({ path }) => `${projectRoot}/${path}`),
    cwd: projectRoot,
    concurrency: suite.concurrency,
    timeout: suite.fileTimeoutMs,
    ...(name === undefined ? {} : { testNamePatterns: [name] }),
  });
  for await (const event of events as AsyncIterable<TestEvent>) {
    if (event.type !== 'test:summary' && !totals.take(event)) output.write(event);
    if (event.type === 'test:fail') output.write(reasonOf(event));
    if (event.type === 'test:pass' || event.type === 'test:fail') results.push(event.data as TestResult);
  }
  return results;
}

async function main(argv: readonly string[]): Promise<number> {
  // Each test file is a process that reads much of the project: compiled code is kept between them.
  process.env['NODE_COMPILE_CACHE'] ??= join(tmpdir(), `swarmd-tests-${process.getuid?.() ?? 0}`);
  const { positionals, values } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    options: { name: { type: 'string' } },
  });
  const names = suites.map((suite) => suite.name);
  const chosen = positionals.filter((word) => names.includes(word));
  const filters = positionals.filter((word) => !names.includes(word));
  const selected = suites.filter((one) => chosen.length === 0 || chosen.includes(one.name));
  const unmatched = filters.filter((part) => selected.every((suite) => filesOf(suite, [part]).length === 0));
  if (unmatched.length > 0) {
    process.stderr.write(`no test file matches ${unmatched.join(', ')}; suites: ${names.join(', ')}\n`);
    return 1;
  }
  const totals = new Totals();
  const output = new SpecReporter();
  output.pipe(process.stdout);
  const results: TestResult[] = [];
  const plan = selected.map((suite) => ({ suite, ...runnable(suite, filesOf(suite, filters)) }));
  const notices = plan.flatMap((part) => part.notices);
  if (plan.some(({ files }) => files.some(runsBinary))) binary();
  for (const { suite, files: all } of plan) {
    for (const files of batchesOf(suite, all))
      results.push(...(await runSuite(suite, files, values.name, output, totals)));
  }
  for (const event of totals.events()) output.write(event);
  await new Promise<void>((resolve) => output.on('end', resolve).end());
  for (const notice of notices) process.stdout.write(`\n${notice}\n`);
  if (notices.length > 0 && process.env['SWARMD_TEST_REQUIRE'] === 'all') {
    process.stderr.write(
      'SWARMD_TEST_REQUIRE=all: test files could not run; the notices above say what they need\n',
    );
    return 1;
  }
  const unexecuted = isDataRequired() ? unexecutedDataTests(results, values.name) : [];
  if (unexecuted.length > 0) {
    process.stderr.write(
      `SWARMD_TEST_REQUIRE_DATA=1: tests of the shared data did not run:\n  ${unexecuted.join('\n  ')}\n`,
    );
    return 1;
  }
  return totals.get('fail') + totals.get('cancelled') === 0 ? 0 : 1;
}

process.exitCode = await main(process.argv.slice(2));
