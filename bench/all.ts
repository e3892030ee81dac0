/**
 * Runs every benchmark in sequence, each in its own process: `node bench/all.ts [NAME...]`.
 *
 * Their headers list their requirements; one that cannot run reports that and is skipped. Exits with 1 if any failed.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

const benchmarks: readonly string[] = [
  'executable',
  'startup',
  'memory',
  'worker',
  'replicas',
  'changes',
  'control-loop',
  'scheduler',
  'metrics',
  'pipeline',
  'requests',
  'access/denials',
  'stacks/run',
  'stacks/formats',
  'compose',
  'large-overlay',
  'endpoints/run',
  'endpoints/node',
  'offers',
  'scale/run',
  'first-answer',
  'history/run',
  'dashboard/run',
  'dashboard/samples',
  'dashboard/log-search',
  'idle',
  'ingress',
  'http/run',
  'network',
  'dns',
  'data-plane',
  'api',
  'kubernetes/run',
  'logs',
  'images',
  'raft/run',
  'nomad/run',
];

const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => !benchmarks.includes(name));
if (unknown.length > 0) {
  process.stderr.write(`no benchmark ${unknown.join(', ')}; there are: ${benchmarks.join(', ')}\n`);
  process.exitCode = 1;
} else {
  for (const name of wanted.length > 0 ? wanted : benchmarks) {
    const file = join(import.meta.dirname, `${name}.ts`);
    const { status } = spawnSync(process.execPath, [file], { stdio: 'inherit' });
    if (status !== 0) process.exitCode = 1;
  }
}
