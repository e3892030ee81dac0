/**
 * Compares `swarmd compose` with `docker-compose`, as root:
 * `npm run test:slow -- projects [--from 1] [--seeds 10] [--settle SECONDS] [--facts] [DIRECTORY...]`.
 * With directories, it runs copies of those projects instead of generated ones.
 */
import { cpSync, realpathSync } from 'node:fs';
import { basename } from 'node:path';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../e2e/lib/hosts.ts';
import { missingFor, thisMachine } from '../support/needs.ts';
import { compareProject, NotComparable, type Project } from './compare.ts';
import { generateProject } from './generate.ts';
import { startSides } from './sides.ts';
import { DOWN, QUERIES, UP } from './steps.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '10' },
    settle: { type: 'string', default: '15' },
    facts: { type: 'boolean', default: false },
  },
});

function projectAt(path: string): Project {
  const source = realpathSync(path);
  return {
    name: basename(source),
    steps: [UP, ...QUERIES, UP, DOWN],
    write: (directory) => cpSync(source, directory, { recursive: true, verbatimSymlinks: true }),
  };
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

const missing = [...missingFor('hosts', thisMachine), ...missingFor('compose', thisMachine)];
if (missing.length > 0) throw new Error(`this machine lacks ${missing.join('; ')}`);
const projects =
  positionals.length > 0
    ? positionals.map(projectAt)
    : Array.from({ length: Number(values.seeds) }, (_, index) =>
        generateProject(Number(values.from) + index),
      );
// The exit handlers remove the bed.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const bed = await makeTestBed({ hosts: 3 });
const counts = { passed: 0, failed: 0, skipped: 0 };
try {
  const sides = await startSides(bed);
  for (const project of projects) {
    const startMs = performance.now();
    try {
      const { failures, announced, facts, nodes } = await compareProject(
        sides,
        project,
        Number(values.settle) * 1_000,
      );
      const verdict = failures.length === 0 ? 'passed' : 'failed';
      counts[verdict]++;
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      print(`${verdict} ${project.name}: ${facts[0]?.size ?? 0} facts, ${nodes} of 2 nodes, ${seconds} s`);
      for (const line of [...failures, ...announced]) print(`  ${line}`);
      if (values.facts) for (const [fact, value] of facts[0] ?? []) print(`    ${fact} = ${value}`);
    } catch (error) {
      const verdict = error instanceof NotComparable && positionals.length > 0 ? 'skipped' : 'failed';
      counts[verdict]++;
      print(`${verdict} ${project.name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
} finally {
  bed.remove();
}
print(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
process.exitCode = counts.failed === 0 && counts.passed > 0 ? 0 : 1;
