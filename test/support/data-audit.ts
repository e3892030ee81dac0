/**
 * Checks that a test run executed every test of `../shared/data`.
 *
 * shared-data.ts catches data that is missing. This catches tests that never ran: a file that no suite or path filter
 * selected, a name filter, a skipped test, a file that registered no test.
 */
import { join } from 'node:path';
import { importsOf, projectRoot, readSources } from '../../tools/imports/check.ts';

/** Whether the tests of the shared data must run. */
export function isDataRequired(): boolean {
  return process.env['SWARMD_TEST_REQUIRE_DATA'] === '1';
}

/** The result of a test or a group of tests, as the test runner reports it. */
export interface TestResult {
  readonly name: string;
  readonly file?: string;
  readonly skip?: string | boolean;
  readonly todo?: string | boolean;
  readonly details: { readonly type?: string };
}

/** `npm run test:slow -- corpus`, which no suite runs, and which fails by itself without its data. */
const CORPUS_SCRIPT = 'test/corpus/run.ts';

/** The files that read shared data. They are found by import, so that a misnamed test file is still found. */
function dataTestFiles(): string[] {
  return readSources('test/**/*.ts')
    .filter(({ text }) => importsOf(text).some(({ specifier }) => specifier.endsWith('/shared-data.ts')))
    .map(({ path }) => path)
    .filter((path) => path !== CORPUS_SCRIPT);
}

function problemsOf(path: string, results: readonly TestResult[]): string[] {
  const file = join(projectRoot, path);
  // The runner reports a file without tests as one passed test, named after the file.
  const own = results.filter((result) => result.file === file && !result.name.endsWith(path));
  const skipped = own.filter(({ skip, todo }) => skip !== undefined || todo !== undefined);
  if (skipped.length > 0) return skipped.map(({ name }) => `${path}: "${name}" was skipped`);
  return own.some(({ details }) => details.type !== 'suite') ? [] : [`${path}: none of its tests ran`];
}

/** Describes each test of the shared data that did not run, one line each. `otherPart` has the files that the other part of a full run executes. */
export function unexecutedDataTests(
  results: readonly TestResult[],
  namePattern: string | undefined,
  otherPart: readonly string[],
): string[] {
  // The runner does not report tests that a name filter excludes.
  const isFiltered =
    namePattern !== undefined ||
    /--test-(name-pattern|skip-pattern|only)/.test(process.env['NODE_OPTIONS'] ?? '');
  return [
    ...(isFiltered ? ['a filter on test names may exclude any of them'] : []),
    ...dataTestFiles()
      .filter((path) => !otherPart.includes(path))
      .flatMap((path) => problemsOf(path, results)),
  ];
}
