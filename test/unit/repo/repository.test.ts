/** Rules of the repository that no compiler or linter holds. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { errorCodes } from '../../../src/base/errors.ts';
import { projectRoot, readSources, type SourceFile } from '../../../tools/imports/check.ts';
import {
  completeLockfile,
  type Lockfile,
  missingOptionalPackages,
} from '../../../tools/npm/complete-lockfile.ts';

const text = readSources(
  '{bin,src,test,bench,tools,examples,docs}/**/*.{ts,js,json,yml,md}',
  '*.{md,json}',
  '.ci/*',
);

/** `path:line: text` of each line of `files` that `pattern` finds. */
function find(files: readonly SourceFile[], pattern: RegExp): string[] {
  return files.flatMap((file) =>
    file.text
      .split('\n')
      .map((line, index) => ({ line, number: index + 1 }))
      .filter(({ line }) => pattern.test(line))
      .map(({ line, number }) => `${file.path}:${number}: ${line.trim()}`),
  );
}

/** The codes of the rows of the table in docs/reference/errors.md, in order. */
function documentedCodes(page: string): string[] {
  return [...page.matchAll(/^\| `([A-Z_]+)` \|(?:[^|]+\|){3}$/gm)].map((match) => match[1] as string);
}

test('docs/reference/errors.md has one full row for each error code, and no other', () => {
  const [page] = readSources('docs/reference/errors.md');
  assert.deepEqual(documentedCodes(page?.text ?? '').toSorted(), Object.keys(errorCodes).toSorted());
});

test('docs/reference/errors.md gives each code the meaning the source gives it', () => {
  const [page] = readSources('docs/reference/errors.md');
  for (const [code, meaning] of Object.entries(errorCodes)) {
    assert.ok(
      page?.text.includes(`| \`${code}\` | ${meaning} |`),
      `docs/reference/errors.md: meaning of ${code}`,
    );
  }
});

test('a row that lacks a column does not count as documentation', () => {
  assert.deepEqual(documentedCodes('| `NOT_FOUND` | It is not there. |'), []);
  assert.deepEqual(documentedCodes('| `NOT_FOUND` | It is not there. | Look again. | 1 |'), ['NOT_FOUND']);
});

// The patterns are put together here so that this file does not contain what it looks for.
const skipMark = new RegExp(
  `\\b(it|test|describe|suite)\\.(${'skip'}|${'todo'}|${'only'})\\b|(?<![\\w-])(${'skip'}|${'todo'}|${'only'}): *true`,
);
const unfinishedMark = new RegExp(
  `\\b(${['TO' + 'DO', 'FIX' + 'ME', 'XX' + 'X', 'HA' + 'CK'].join('|')})\\b`,
);

test('each folder of test/unit/manager/ has its counterpart in src/manager/', () => {
  const folders = new Set(readSources('test/unit/manager/**/*.ts').map((file) => dirname(file.path)));
  assert.ok(folders.size > 1);
  assert.deepEqual(
    [...folders].filter((folder) => !existsSync(join(projectRoot, folder.replace('test/unit/', 'src/')))),
    [],
  );
});

test('every test file is in a suite that test/run.ts runs', () => {
  const suite = /^test\/(unit|raft|sim|compliance|integration|e2e)\//;
  const strays = readSources('{bin,src,test,bench,examples}/**/*.test.ts').filter(
    (file) => !suite.test(file.path),
  );
  assert.deepEqual(
    strays.map((file) => file.path),
    [],
  );
});

test('no test is skipped, left for later or run alone', () => {
  assert.deepEqual(find(readSources('test/**/*.ts'), skipMark), []);
});

test('no source carries an unfinished mark', () => {
  assert.deepEqual(find(text, unfinishedMark), []);
});

const projectTest = /\b(isOfProject|PROJECT_LABEL)\b|['"`]swarmd\.project['"`]/;

test("the cluster's code asks for a trait, and never tests the label of a project", () => {
  const mayTest = [
    // These read files and run commands. They set the label, and work on a project as a whole.
    'src/cli/',
    'src/projects/',
    'src/stacks/',
    'src/compat/stacks/ignored-keys.ts',
    // This only hides the label in a diff.
    'src/presentation/diff-entries.ts',
    // These ask whether a stack is a project, to deploy it as `up` would.
    'src/dashboard/browser/pages/deploy/editor/draft.ts',
    'src/manager/controllers/follow/project.ts',
    'src/model/stack/project.ts',
    'src/model/workload/traits.ts',
  ];
  const files = readSources('src/**/*.{ts,tsx}').filter(
    ({ path }) => !mayTest.some((start) => path.startsWith(start)),
  );
  assert.deepEqual(find(files, projectTest), [], 'use or add a trait in src/model/workload/traits.ts');
});

/** A line of code that reads one of these members of a spec, directly or by destructuring. */
function readsSetting(names: string): RegExp {
  const member = `([sS]pec|before|after)\\)?\\??(\\.|\\[')(${names})\\b`;
  const pattern = `\\{[^{}]*\\b(${names})\\b[^{}]*\\}(: ServiceSpec| = [\\w.?]*[sS]pec\\b)`;
  return new RegExp(`^(?!\\s*(/?\\*|//)).*(${member}|${pattern})`);
}

test('planners learn how an update goes from its policy, not from the settings', () => {
  const deciders = readSources('src/manager/{planning,controllers/stacks,admission}/**/*.ts');
  assert.deepEqual(find(deciders, readsSetting('update|rollback|rollout')), []);
  assert.deepEqual(find(readSources('src/manager/planning/update/*.ts'), readsSetting('identity')), []);
});

test('the search for settings finds each way to read one, and nothing else', () => {
  const reads = (line: string): boolean => readsSetting('update|rollout').test(line);
  assert.ok(reads('if (service.spec.rollout?.paused) return;'));
  assert.ok(reads('const { mode, update } = service.spec;'));
  assert.ok(reads('function pace({ rollout }: ServiceSpec): number {'));
  assert.ok(!reads('const mark = task.update;'));
  assert.ok(!reads(' * Under `spec.rollout` nothing pauses.'));
});

/** A line of code that compares a task's observed or desired state, or ranks it. Nodes have states of their own. */
const comparesTaskState = new RegExp(
  String.raw`^(?!\s*(/?\*|//)).*(${[
    String.raw`(?<!\bnode\b[^ ]*(?: [\w.]+\)\?\.)?)\b(status\.state|desiredState) [!=]==`,
    String.raw`(includes|has)\([\w.?]*(status\.state|desiredState)\)`,
    // A state that was taken out of its status first.
    String.raw`(?<!\.)\bstate [!=]== '(new|pending|assigned|preparing|starting|running|complete|shutdown|rejected|remove|orphaned)'`,
    String.raw`\b(taskStateRank|compareTaskStates|isTerminalState)\b`,
  ].join('|')})`,
);

test("planners ask the model about a task's state, and do not compare it", () => {
  assert.deepEqual(
    find(readSources('src/{manager,compat}/planning/**/*.ts'), comparesTaskState),
    [],
    'use or add a question in src/model/task-state.ts or src/model/slots/',
  );
});

test('the search for comparisons of states finds each way to write one, and nothing else', () => {
  for (const line of [
    "if (task.status.state === 'ready') return;",
    "return view.get('task', id)?.desiredState !== 'ready';",
    "if (state === 'new') return;",
    "['failed', 'complete'].includes(last.status.state)",
    'taskStateRank[state] < taskStateRank.assigned',
  ])
    assert.match(line, comparesTaskState);
  for (const line of [
    "node.status.state === 'down'",
    "view.get('node', task.nodeId)?.status.state !== 'down'",
    'switch (task.desiredState) {',
    "patch: { desiredState: 'shutdown' }",
    " * Unlike `status.state === 'running'`.",
  ])
    assert.doesNotMatch(line, comparesTaskState);
});

test('the searches find what they look for', () => {
  const sample = (line: string): SourceFile[] => [{ path: 'sample.ts', text: line }];
  assert.equal(find(sample(`test.${'skip'}('x', () => {});`), skipMark).length, 1);
  assert.equal(find(sample(`test('x', { ${'todo'}: true }, () => {});`), skipMark).length, 1);
  assert.equal(find(sample(`// ${'TO' + 'DO'}: later`), unfinishedMark).length, 1);
  for (const line of ['isOfProject(spec)', 'labels[PROJECT_LABEL]', "labels['swarmd.project']"])
    assert.equal(find(sample(line), projectTest).length, 1);
});

test('package-lock.json has an entry for every optional package, so that npm ci accepts it', () => {
  const [file] = readSources('package-lock.json');
  const lock = JSON.parse(file?.text ?? '') as Lockfile;
  assert.deepEqual(missingOptionalPackages(lock), [], 'run: node tools/npm/complete-lockfile.ts');
});

test('a completed lock file knows the platform of each package it adds', () => {
  const lock: Lockfile = {
    packages: {
      'node_modules/tool': {
        version: '1.0.0',
        dev: true,
        optionalDependencies: { '@tool/linux-x64-musl': '1.0.0', '@tool/darwin-arm64': '1.0.0' },
      },
    },
  };
  assert.deepEqual(missingOptionalPackages(completeLockfile(lock)), []);
  assert.deepEqual(completeLockfile(lock).packages['node_modules/@tool/linux-x64-musl'], {
    version: '1.0.0',
    dev: true,
    optional: true,
    os: ['linux'],
    cpu: ['x64'],
    libc: ['musl'],
  });
});

test('the manager and the model do not branch on the wording of a message', () => {
  const exceptions = [
    // It decodes the API errors of 0.1.0, which have no details.
    'src/model/unsupported.ts',
    // In OAuth, `error` is a code.
    'src/manager/access/oidc/',
  ];
  const files = text.filter(
    ({ path }) => /^src\/(manager|model)\//.test(path) && !exceptions.some((one) => path.startsWith(one)),
  );
  const status = String.raw`\b(?:message|error|eviction|waitsFor)\b`;
  // An empty text or a space is no wording.
  const wording = String.raw`(?:[A-Z][A-Z_]+\b|['\x60][^'\x60 ]|/)`;
  const branches = [
    String.raw`(?<!typeof )${status} [!=]== ${wording}`,
    String.raw`\b[A-Z][A-Z_]+ [!=]== [\w.?]*${status}`,
    String.raw`${status}\??\.(?:startsWith|endsWith|includes|indexOf|search|match|matchAll)\(${wording}`,
    String.raw`\.(?:test|exec)\([\w.?]*${status}\)`,
    String.raw`switch \([\w.?]*${status}\)`,
  ];
  assert.deepEqual(find(files, new RegExp(branches.join('|'))), []);
});

test('only compat/ matches the sentences of a status', () => {
  const files = readSources('src/**/*.{ts,tsx}').filter(({ path }) => !path.startsWith('src/compat/'));
  const stored = String.raw`(?:(?:[sS]tatus|origin)\??\.(?:message|error)|\.eviction)`;
  const search = String.raw`\.(?:startsWith|endsWith|includes|indexOf|search|match|matchAll|split)\(`;
  const words = [
    'no suitable node|non-zero exit|out of memory|stopped by swarmd|assigned node no longer',
    'unhealthy container|hook failed|early termination|which has volume|waiting for ',
  ].join('|');
  const writers = String.raw`(?:errorText\(|messageText\(|updateText\(|STOP_REASONS|WAIT_TEXTS|filterPhrases|OUT_OF_MEMORY|STOP_HOOK_FAILED|NEW_CONTAINER|ENGINE_LOST|RESTARTING_MESSAGE|RESTORED\b)`;
  const branches = [
    String.raw`${stored}\??${search}(?!' '\))`,
    String.raw`${stored} [!=]== (?:[A-Z][A-Z_]+\b|['\x60][^'\x60])`,
    String.raw`\.(?:test|exec)\([\w.?]*${stored}\)`,
    String.raw`(?:${search}|[!=]== )(?:${writers}|['\x60/]\^?(?:${words}))`,
    String.raw`/[^/ *][^/]*(?:${words})[^/]*/[a-z]*\.(?:test|exec)\(`,
  ];
  assert.deepEqual(find(files, new RegExp(branches.join('|'))), []);
});

test('few files look for the output of a check in a sentence', () => {
  const allowed = [
    // They mask, label or repeat what a check or a hook has printed. No code holds a program's output.
    'src/manager/access/hidden-values.ts',
    'src/cli/wait/failure-output.ts',
    'src/cli/output/advice.ts',
    'src/presentation/hook-failure.ts',
  ];
  const users = readSources('src/**/*.{ts,tsx}').filter(
    ({ path, text }) => !path.startsWith('src/compat/') && text.includes('compat/status/sentences.ts'),
  );
  assert.deepEqual(
    users.map(({ path }) => path).filter((path) => !allowed.includes(path)),
    [],
  );
});

test('code asks for a feature by its name, and compares no level with a constant', () => {
  const comparison =
    /(?<!=)[<>]=? (?!SUPPORTED_|BASE_)(?:LEVEL_\d|[A-Z_]+_LEVEL\b)|Level\([\w.]*\)\)? [<>]=? \d/;
  assert.deepEqual(find(readSources('src/**/*.{ts,tsx}'), comparison), []);
  for (const line of ['level >= LEVEL_0_4', 'level < STACKS_LEVEL', 'clusterLevel(view) > 8'])
    assert.match(line, comparison);
});
