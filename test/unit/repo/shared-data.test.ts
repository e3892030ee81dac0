/** A run that requires the shared data fails when a test of it did not run. The real runner runs a small project. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { projectRoot, readSources } from '../../../tools/imports/check.ts';

const RUNNER_FILES = [
  'package.json',
  'test/run.ts',
  'test/runner',
  ...['shared-data', 'data-audit', 'needs'].map((name) => `test/support/${name}.ts`),
  'tools/imports/check.ts',
  'tools/imports/rules.ts',
];
const SAMPLE = 'project/test/unit/sample.test.ts';
const VECTORS = 'shared/data/vectors/sums.json';
const SCRIPT = 'shared/data/scripts/one.txt';

function dataTest(body: string): string {
  return [
    "import { describe, test } from 'node:test';",
    "import * as data from '../support/shared-data.ts';",
    body,
  ].join('\n');
}

const complete: Readonly<Record<string, string | null>> = {
  [VECTORS]: '{"cases": [1]}',
  [SCRIPT]: 'text',
  [SAMPLE]: dataTest(`
    test('sums', { skip: data.readVectors('sums') === null }, () => {});
    for (const [name] of data.readDataFiles('scripts', '.txt')) test(name, () => {});`),
  'project/test/raft/other.test.ts': '',
};

interface Scenario {
  /** Changes to the complete project; null removes a file. */
  readonly files?: Readonly<Record<string, string | null>>;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

function runProject({ files, args = ['unit'], env }: Scenario): { status: number | null; output: string } {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'swarmd-shared-data-')));
  try {
    for (const path of RUNNER_FILES)
      cpSync(join(projectRoot, path), join(root, 'project', path), { recursive: true });
    for (const [path, text] of Object.entries({ ...complete, ...files })) {
      if (text === null) continue;
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      [join(root, 'project/test/run.ts'), ...args],
      {
        env: { SWARMD_TEST_REQUIRE_DATA: '1', NODE_COMPILE_CACHE: join(root, 'cache'), ...env },
        encoding: 'utf8',
      },
    );
    return { status, output: stdout + stderr };
  } finally {
    rmSync(root, { recursive: true });
  }
}

test('a failure counts in any file of a shared process, also while the file loads', () => {
  for (const body of [
    "test('x', () => { throw new Error('broken'); });",
    "throw new Error('broken');",
    "test('x', () => {}); test.after(() => { throw new Error('broken'); });",
  ]) {
    const { status, output } = runProject({
      files: { 'project/test/unit/second.test.ts': dataTest(body) },
      env: { SWARMD_TEST_REQUIRE_DATA: '' },
    });
    assert.equal(status, 1);
    assert.match(output, /second\.test\.ts/);
  }
});

test('the hooks of a file in a shared process apply only to its own tests, also after a top-level await', () => {
  const files = {
    'project/test/unit/late.ts': 'await new Promise(setImmediate);',
    'project/test/unit/first.test.ts': dataTest(
      "import './late.ts'; test.beforeEach(() => { throw new Error('broken'); }); test('x', () => {});",
    ),
  };
  assert.match(runProject({ files }).output, /and 1 more.*pass 2\b.*fail 1\b/s);
});

test('a filter on names finds a test in a file that could share a process', () => {
  const files = { 'project/test/unit/second.test.ts': dataTest("test('wanted', () => {});") };
  assert.match(runProject({ files, args: ['unit', '--name', 'wanted'] }).output, /✔ wanted/);
});

test('the shards are everything, and each is audited for its own files', () => {
  const files = { 'project/test/raft/other.test.ts': dataTest("test('a', () => {});") };
  for (const [shard, expected, summary] of [
    ['1/2', 0, /tests 1\b/],
    ['2/2', 0, /tests 2\b/],
    ['3/2', 1, /invalid shard "3\/2"/],
  ] as const) {
    const { status, output } = runProject({ files, args: ['--all', '--shard', shard] });
    assert.equal(status, expected, output);
    assert.match(output, summary);
  }
});

test('passes when every test of the data ran', () => {
  const { status, output } = runProject({});
  assert.equal(status, 0, output);
  assert.match(output, /pass 2\b/);
});

test('the quick set and the rest are everything, and each is audited for its own files', () => {
  const files = { 'project/test/raft/other.test.ts': dataTest("test('a', (t) => t.skip('no luck'));") };
  for (const [args, expected, summary] of [
    [[], 0, /tests 2\b/],
    [['--rest'], 1, /tests 1\b.*NOTICE.*other.test.ts: no luck/s],
    [['--all'], 1, /tests 3\b/],
  ] as const) {
    const { status, output } = runProject({ files, args });
    assert.equal(status, expected, output);
    assert.match(output, summary);
    assert.doesNotMatch(output, /none of its tests ran/);
  }
});

test('passes with a notice when the data is absent and not required', () => {
  const files = { [VECTORS]: null, [SCRIPT]: null };
  const { status, output } = runProject({ files, env: { SWARMD_TEST_REQUIRE_DATA: '' } });
  assert.equal(status, 0, output);
  assert.match(output, /notice: .*sums\.json is missing/);
});

const failures: readonly (readonly [title: string, scenario: Scenario, message: RegExp])[] = [
  ['a missing file', { files: { [VECTORS]: null } }, /sums\.json is missing/],
  ['an empty file', { files: { [SCRIPT]: '\n' } }, /one\.txt is empty/],
  ['vectors without cases', { files: { [VECTORS]: '{"cases": []}' } }, /sums\.json has no cases/],
  [
    'a renamed directory',
    { files: { [SCRIPT]: null, 'shared/data/new/one.txt': 'text' } },
    /scripts is missing/,
  ],
  [
    'a glob that matches nothing',
    { files: { [SCRIPT]: null, [`${SCRIPT}.gz`]: 'text' } },
    /has no \*\.txt files/,
  ],
  ['a filter on paths', { args: ['other'] }, /sample\.test\.ts: none of its tests ran/],
  ['a filter on names', { args: ['unit', '--name', 'sums'] }, /a filter on test names/],
  [
    'a skipped test',
    { files: { [SAMPLE]: dataTest("test('a', () => {}); test('b', (t) => t.skip());") } },
    /sample\.test\.ts: "b" was skipped/,
  ],
  ['a file without tests', { files: { [SAMPLE]: dataTest('') } }, /none of its tests ran/],
  ['an empty group', { files: { [SAMPLE]: dataTest("describe('a', () => {});") } }, /none of its tests ran/],
  [
    'a test file that no suite finds',
    { files: { 'project/test/unit/lost.spec.ts': dataTest("test('a', () => {});") } },
    /lost\.spec\.ts: none of its tests ran/,
  ],
];

for (const [title, scenario, message] of failures) {
  test(`fails on ${title}`, () => {
    const { status, output } = runProject(scenario);
    assert.equal(status, 1, output);
    assert.match(output, message);
  });
}

test('no test reads the data without the helper', () => {
  const readers = readSources('test/**/*.ts').filter(({ text }) =>
    /(\.\.\/){2,}shared\b|['"]\.\.\/shared\/data/.test(text),
  );
  assert.deepEqual(
    readers.map(({ path }) => path),
    ['test/support/shared-data.ts'],
  );
});
