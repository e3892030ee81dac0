/** The test files: their suites, which of them `npm test` runs, and which share a process. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { projectRoot } from '../../tools/imports/check.ts';
import { type Need, needsOf } from '../support/needs.ts';

export interface Suite {
  readonly name: string;
  /** What every file of the suite needs. */
  readonly needs?: readonly Need[];
  /** Its daemons are the executable whenever the run has one. */
  readonly prefersBinary?: true;
  /** The longest a test may take. */
  readonly timeoutMs: number;
  /** The time of a file that has no recorded one. */
  readonly assumedSeconds: number;
}

export const suites: readonly Suite[] = [
  { name: 'sim', timeoutMs: 300_000, assumedSeconds: 60 },
  { name: 'e2e', needs: ['binary'], timeoutMs: 600_000, assumedSeconds: 120 },
  { name: 'integration', prefersBinary: true, timeoutMs: 300_000, assumedSeconds: 30 },
  { name: 'compliance', timeoutMs: 300_000, assumedSeconds: 20 },
  { name: 'raft', timeoutMs: 180_000, assumedSeconds: 5 },
  { name: 'unit', timeoutMs: 180_000, assumedSeconds: 2 },
];

/** The beginnings of the paths that run without arguments. The integration test among them needs no root and no engine. */
export const QUICK: readonly string[] = [
  'test/unit/',
  'test/raft/paper/',
  'test/integration/managers.test.ts',
  'test/e2e/distribution/executable.test.ts',
  'test/e2e/stacks/container-settings.test.ts',
];

/** The exceptions: unit tests that start daemons or commands, or take many seconds otherwise. */
export const SLOW: readonly string[] = [
  'test/unit/access/commands.test.ts',
  'test/unit/access/visibility.test.ts',
  'test/unit/cli/commands/',
  'test/unit/cli/config-file.test.ts',
  'test/unit/compatibility/flags.test.ts',
  'test/unit/compose/export.test.ts',
  'test/unit/compose/project-networks.test.ts',
  'test/unit/raft/consensus-thread.test.ts',
  'test/unit/dashboard/server.test.ts',
  'test/unit/data-plane/supervisor.test.ts',
  'test/unit/formats/bad-input.test.ts',
  'test/unit/formats/public-',
  'test/unit/ingress/proxy.test.ts',
  'test/unit/ingress/tcp-sockets.test.ts',
  'test/unit/kubernetes/one-truth.test.ts',
  'test/unit/kubernetes/responses.test.ts',
  'test/unit/manager/admission/neighbour-names.test.ts',
  'test/unit/manager/admission/route-claims.test.ts',
  'test/unit/manager/admission/ways-out.test.ts',
  'test/unit/manager/api/bad-input.test.ts',
  'test/unit/manager/cluster/dispatcher/resume.test.ts',
  'test/unit/manager/controllers/backup-targets/',
  'test/unit/manager/controllers/follow/attempts.test.ts',
  'test/unit/manager/controllers/kubernetes/',
  'test/unit/manager/controllers/stacks/',
  'test/unit/manager/controllers/volumes/',
  'test/unit/manager/planning/dependencies/properties.test.ts',
  'test/unit/manager/planning/orchestrator/autoscale.test.ts',
  'test/unit/manager/planning/update/canaries.test.ts',
  'test/unit/manager/planning/update/limits.test.ts',
  'test/unit/manager/planning/update/placement.test.ts',
  'test/unit/manager/planning/update/rollouts.test.ts',
  'test/unit/manager/records/history/properties.test.ts',
  'test/unit/manager/state/task-rows.test.ts',
  'test/unit/projects/',
  'test/unit/repo/check-coverage.test.ts',
  'test/unit/repo/shared-data.test.ts',
];

/** It looks at what tests leave on the machine, and so runs by itself. */
export const ALONE = 'test/e2e/leftovers.test.ts';

export interface TestFile {
  readonly path: string;
  readonly suite: Suite;
  readonly needs: readonly Need[];
  readonly sharesProcess: boolean;
}

/** Files that run in one process. */
export type Group = readonly [TestFile, ...TestFile[]];

export function isQuick({ path }: TestFile): boolean {
  const matches = (start: string): boolean => path.startsWith(start);
  return QUICK.some(matches) && !SLOW.some(matches);
}

export function filesOf(suite: Suite): TestFile[] {
  return globSync(`test/${suite.name}/**/*.test.ts`, { cwd: projectRoot })
    .toSorted()
    .map((path) => {
      const text = readFileSync(join(projectRoot, path), 'utf8');
      const needs = [...needsOf(path, text), ...(suite.needs ?? [])];
      return { path, suite, needs, sharesProcess: suite.name === 'unit' && canShareProcess(text) };
    });
}

/** Whether a file with this text leaves the other files in its process unaffected. */
export function canShareProcess(text: string): boolean {
  return ![
    /\b(process\.(?!arch|execPath|getuid|pid|platform)\w|mock\.|globalThis|prototype)|node:v8|@needs/,
    // These depend on what is loaded when.
    /\bimport\(|^(\w.* )?await /m,
    // It takes another path after its first calls.
    /naturalCompare/,
  ].some((pattern) => pattern.test(text));
}

const GROUP_FILES_MAX = 40;

/**
 * Most unit test files take longer to load the project than to run their tests. The files below a folder
 * of the suite load much the same modules, so they share a process.
 */
export function groupsOf(files: readonly TestFile[]): Group[] {
  const groups: Group[] = [];
  const byFolder = Map.groupBy(files, (file) =>
    file.sharesProcess ? `${dirname(file.path).split('/', 3).join('/')} ${isQuick(file)}` : file.path,
  );
  for (const rest of byFolder.values())
    for (let first = rest.shift(); first !== undefined; first = rest.shift())
      groups.push([first, ...rest.splice(0, GROUP_FILES_MAX - 1)]);
  return groups;
}
