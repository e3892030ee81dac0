/** The import table holds in src, and each of its rules fires on a source that breaks it. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import {
  importCycles,
  importViolations,
  importsOf,
  projectRoot,
  readSources,
  ruleFor,
} from '../../../tools/imports/check.ts';
import { topFolders } from '../../../tools/imports/rules.ts';

function judge(path: string, text: string): string[] {
  return importViolations({ path, text });
}

test('every import of src keeps the table', () => {
  const sources = readSources('src/**/*.{ts,tsx}');
  assert.ok(sources.length > 0);
  assert.deepEqual(sources.flatMap(importViolations), []);
});

test('every folder of src but compat has a place in their order', () => {
  assert.deepEqual(readdirSync(join(projectRoot, 'src')).toSorted(), [...topFolders, 'compat'].toSorted());
});

test('no files of src import each other in a cycle, not even for types', () => {
  assert.deepEqual(importCycles(readSources('src/**/*.{ts,tsx}')), []);
  const sample = [
    { path: 'src/a.ts', text: "import { b } from './sub/b.ts';" },
    { path: 'src/sub/b.ts', text: "import type { A } from '../a.ts';" },
  ];
  assert.deepEqual(importCycles(sample), [['src/a.ts', 'src/sub/b.ts']]);
});

test('the shim in bin imports nothing but the data plane and the command line', () => {
  const imported = readSources('bin/*.ts').flatMap((file) => importsOf(file.text));
  assert.deepEqual(
    imported.map((one) => one.specifier),
    ['../src/data-plane/main.ts', '../src/cli/main.ts'],
  );
});

test('imports are found in every form, and not in comments', () => {
  const text = [
    "import { a, type B } from './one.ts';",
    'import {\n  c as d,\n} from "./ignored-quotes.ts";',
    "import type { E } from './two.ts';",
    "export { f } from './three.ts';",
    "import * as all from 'four';",
    "import './five.ts';",
    "// import { no } from './six.ts';",
    "/* import './seven.ts'; */",
    "const lazy = await import('./eight.ts');",
    "import {\n  g,\n  type H,\n} from './nine.ts';",
    "import only, { i } from './ten.ts';",
    "export * from './eleven.ts';",
    "import { type J } from './twelve.ts';",
  ].join('\n');
  const found = importsOf(text);
  assert.deepEqual(
    found.map((one) => one.specifier).toSorted(),
    [
      './one.ts',
      './two.ts',
      './three.ts',
      'four',
      './five.ts',
      './eight.ts',
      './nine.ts',
      './ten.ts',
      './eleven.ts',
      './twelve.ts',
    ].toSorted(),
  );
  assert.deepEqual(found[0], { specifier: './one.ts', names: ['a', 'B'], typesOnly: false });
  assert.deepEqual(
    found.filter((one) => one.typesOnly).map((one) => one.specifier),
    ['./two.ts', './twelve.ts'],
  );
});

/** By a part of the message that gives the reason. */
const refused: Readonly<Record<string, readonly (readonly [path: string, source: string])[]>> = {
  'it may not import src/': [
    ['src/base/errors.ts', "import type { Task } from '../model/objects.ts';"],
    ['src/model/spec.ts', "import { x } from '../manager/state/store.ts';"],
    ['src/raft/core/step.ts', "import { x } from '../driver.ts';"],
    ['src/raft/core/step.ts', "import { x } from '../../model/ids.ts';"],
    ['src/raft/driver.ts', "import { x } from '../manager/manager.ts';"],
    ['src/manager/planning/orchestrator/global.ts', "import { x } from '../scheduler/filters.ts';"],
    ['src/manager/planning/orchestrator/global.ts', "import { x } from '../../../rpc/types.ts';"],
    ['src/manager/cluster/dispatcher/core/sessions.ts', "import { x } from '../server.ts';"],
    ['src/manager/api/services.ts', "import type { X } from '../../raft/driver.ts';"],
    ['src/worker/agent.ts', "import { x } from '../manager/state/store.ts';"],
    ['src/worker/agent.ts', "import type { x } from '../raft/types.ts';"],
    ['src/worker/agent.ts', "import { x } from '../network/driver.ts';"],
    ['src/worker/core/step.ts', "import { x } from '../agent.ts';"],
    ['src/network/plan/networks.ts', "import { x } from '../driver.ts';"],
    ['src/stacks/compose/parse.ts', "import { x } from '../../rpc/types.ts';"],
    ['src/http/server.ts', "import { x } from '../manager/api/services.ts';"],
    ['src/daemon/node.ts', "import { x } from '../cli/main.ts';"],
    ['src/compat/dashboard/pages.ts', "import type { Row } from '../../cli/output/format.ts';"],
    ['src/dashboard/browser/main.tsx', "import type { Row } from '../../cli/output/format.ts';"],
    ['src/presentation/format.ts', "import type { CliEnv } from '../cli/context.ts';"],
    ['src/cli/main.ts', "import { x } from '../manager/manager.ts';"],
    ['src/pki/authority.ts', "import { x } from '../model/ids.ts';"],
    ['src/manager/state/state-machine.ts', "import { x } from '../../rpc/types.ts';"],
  ],
  'it may not import upward': [
    ['src/worker/agent.ts', "import type { X } from '../network/driver.ts';"],
    ['src/manager/state/store.ts', "import { x } from '../api/services.ts';"],
    ['src/manager/planning/control-loop.ts', "import { x } from '../manager.ts';"],
    ['src/manager/calls/context.ts', "import type { X } from '../records/history/history.ts';"],
    ['src/manager/controllers/stacks/methods.ts', "import { x } from '../../api/services.ts';"],
    ['src/manager/api/services.ts', "import type { X } from '../leadership.ts';"],
  ],
  'it is pure and': [
    ['src/dns/resolve.ts', "import { x } from './server.ts';"],
    ['src/ingress/balancer.ts', "import { x } from './proxy.ts';"],
    ['src/manager/state/store.ts', "import { x } from './proposer.ts';"],
  ],
  'src may not import test/': [['src/cli/main.ts', "import { x } from '../../test/support/wait.ts';"]],
  'no rule': [
    ['src/newcomer/file.ts', ''],
    ['src/manager/newcomer/file.ts', ''],
  ],
  only: [
    ['src/raft/driver.ts', "import { Level } from 'level';"],
    ['src/worker/agent.ts', "import Docker from 'dockerode';"],
    ['src/dns/zone.ts', "import dns from 'dns2';"],
    ['src/http/server.ts', "import { WebSocket } from 'ws';"],
    ['src/rpc/tls.ts', "import acme from 'acme-client';"],
    ['src/rpc/tls.ts', "import fastify from 'fastify';"],
    ['src/stacks/compose/parse.ts', "import { Command } from 'commander';"],
    ['src/cli/main.ts', "import * as yaml from 'js-yaml';"],
    ['src/worker/agent.ts', "const { pack } = await import('msgpackr/pack');"],
  ],
  'is not in packageAdapters': [['src/cli/main.ts', "import chalk from 'chalk';"]],
  'a pure file may not use': [
    ['src/manager/state/store.ts', "import { readFileSync } from 'node:fs';"],
    ['src/manager/state/store.ts', "import { randomBytes } from 'node:crypto';"],
    ['src/network/plan/networks.ts', "import * as net from 'node:net';"],
  ],
};

for (const [reason, examples] of Object.entries(refused)) {
  for (const [path, source] of examples) {
    test(`refused: ${path}: ${source}`, () => {
      const [message = '', ...others] = judge(path, source);
      assert.ok(message.includes(reason), message);
      assert.deepEqual(others, []);
      // After a move, an example could be refused only because its import leads nowhere.
      for (const { specifier } of importsOf(source).filter((one) => one.specifier.startsWith('.')))
        assert.ok(existsSync(join(projectRoot, dirname(path), specifier)), `${specifier} does not exist`);
    });
  }
}

const accepted: readonly (readonly [path: string, source: string])[] = [
  ['src/model/spec.ts', "import { ok } from '../base/result.ts';"],
  ['src/raft/driver.ts', "import { step } from './core/step.ts';"],
  ['src/raft/core/step.ts', "import { quorum } from './quorum.ts';"],
  ['src/raft/storage/level-database.ts', "import { Level } from 'level';"],
  ['src/manager/planning/scheduler/schedule.ts', "import { tasks } from '../../state/store.ts';"],
  ['src/manager/cluster/dispatcher/core/sessions.ts', "import { changes } from '../../../state/feed.ts';"],
  ['src/manager/cluster/dispatcher/server.ts', "import { step } from './core/sessions.ts';"],
  ['src/manager/manager.ts', "import { RaftDriver } from '../raft/driver.ts';"],
  ['src/manager/manager.ts', "import { plan } from './planning/orchestrator/global.ts';"],
  ['src/worker/core/step.ts', "import type { Task } from '../../model/objects.ts';"],
  ['src/network/driver.ts', "import type { X } from '../worker/types.ts';"],
  ['src/worker/runtime/docker/runtime.ts', "import Docker from 'dockerode';"],
  ['src/network/plan/networks.ts', "import { isIPv4 } from 'node:net';"],
  ['src/daemon/node.ts', "import { Manager } from '../manager/manager.ts';"],
  ['src/cli/main.ts', "import { Client } from '../http/client.ts';"],
  ['src/worker/agent.ts', "import { readFile } from 'node:fs/promises';"],
];

for (const [path, source] of accepted) {
  test(`accepted: ${path}: ${source}`, () => {
    assert.deepEqual(judge(path, source), []);
  });
}

function lint(cwd: string, args: readonly string[]): { status: number | null; output: string } {
  const run = spawnSync(join(projectRoot, 'node_modules/.bin/oxlint'), ['--format=unix', ...args], {
    cwd,
    encoding: 'utf8',
  });
  return { status: run.status, output: run.stdout + run.stderr };
}

/** The linter's arguments that apply the purity rules to the pure files among `paths`. */
function purityArguments(paths: readonly string[]): string[] {
  const pure = paths.filter((path) => ruleFor(path.slice('src/'.length))?.pure);
  return ['--config', join(projectRoot, 'tools/imports/purity.jsonc'), ...pure];
}

test('no pure file uses time, I/O, randomness or asynchrony', () => {
  const paths = readSources('src/**/*.{ts,tsx}').map((file) => file.path);
  const { status, output } = lint(projectRoot, purityArguments(paths));
  assert.equal(status, 0, output);
});

const lintSamples: readonly (readonly [path: string, source: string, rule: string])[] = [
  ['src/manager/state/b.ts', 'export const now = Date.now();', 'no-restricted-globals'],
  ['src/manager/planning/update/c.ts', 'setTimeout(() => {}, 1);', 'no-restricted-globals'],
  ['src/worker/core/d.ts', 'export const pid = process.pid;', 'no-restricted-globals'],
  ['src/stacks/compose/e.ts', 'console.log(1);', 'no-restricted-globals'],
  ['src/model/f.ts', 'export const die = Math.random();', 'no-restricted-properties'],
  ['src/dns/table.ts', 'export async function wait(): Promise<void> {}', 'no-async-await'],
  ['src/daemon/g.ts', 'async function go(): Promise<void> {}\ngo();', 'no-floating-promises'],
  [
    'src/daemon/h.ts',
    "export function f(x: 'a' | 'b'): void { switch (x) { case 'a': break; } }",
    'switch-exhaustiveness-check',
  ],
  ['src/daemon/i.ts', 'export const loose: any = 1;', 'no-explicit-any'],
  ['src/http/j.ts', "import { k } from './k.ts';\nexport const j: number = k;", 'no-cycle'],
  ['src/http/k.ts', "import { j } from './j.ts';\nexport const k: number = j;", 'no-cycle'],
  ['src/base/clock.ts', 'export const now = Date.now();', ''],
];

test('the linter finds each kind of violation', () => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-lint-'));
  try {
    for (const name of ['.oxlintrc.json', 'tsconfig.json', 'package.json']) {
      cpSync(join(projectRoot, name), join(directory, name));
    }
    symlinkSync(join(projectRoot, 'node_modules'), join(directory, 'node_modules'));
    for (const [path, source] of lintSamples) {
      mkdirSync(join(directory, dirname(path)), { recursive: true });
      writeFileSync(join(directory, path), `${source}\n`);
    }
    const output =
      lint(directory, ['--type-aware', 'src']).output +
      lint(directory, purityArguments(lintSamples.map(([path]) => path))).output;
    for (const [path, source, rule] of lintSamples) {
      const lines = output.split('\n').filter((line) => line.startsWith(`${path}:`));
      if (rule === '') assert.deepEqual(lines, [], source);
      else
        assert.ok(
          lines.some((line) => line.includes(`(${rule})`)),
          `${rule} on ${path}:\n${output}`,
        );
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});
