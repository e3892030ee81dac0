/**
 * swarmd beside Nomad on one node: process tasks are started and then replaced by a rolling update.
 *
 * `npm run bench -- nomad [--runs 3] [--tasks 100] [--parallelism 10] [--idle-seconds 15]
 * [--only swarmd|nomad]`. Needs root, and `nomad` in PATH or micromamba to fetch it. Each run of each system
 * has network, mount and PID namespaces of its own, with loopback only, so it reaches nothing else and leaves
 * no process behind. Asserts nothing.
 */
import { parseArgs } from 'node:util';
import { print, printHeading, printTable, ratioText, spreadOf, spreadText } from '../lib/results.ts';
import { findNomad, measureIsolated } from './isolated.ts';
import type { Figure, Settings } from './side.ts';

const { values: flags } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    tasks: { type: 'string', default: '100' },
    parallelism: { type: 'string', default: '10' },
    'idle-seconds': { type: 'string', default: '15' },
    only: { type: 'string', default: '' },
  },
});

async function main(signal: AbortSignal): Promise<void> {
  printHeading(`${flags.tasks} process tasks on one node, updated ${flags.parallelism} at a time`);
  if (process.getuid?.() !== 0) return print('NEEDS root, for namespaces and for Nomad.');
  const systems: Settings['system'][] = flags.only === 'nomad' ? [] : ['swarmd'];
  if (flags.only !== 'swarmd') {
    const version = findNomad();
    print(version ?? 'NEEDS nomad or micromamba, and no cgroups of another Nomad: no comparison.');
    if (version !== null) systems.push('nomad');
  }
  const sizes = {
    tasks: Number(flags.tasks),
    parallelism: Number(flags.parallelism),
    idleMs: Number(flags['idle-seconds']) * 1000,
  };
  const runs = systems.map((): (readonly Figure[])[] => []);
  for (let run = 0; run < Number(flags.runs); run++)
    for (const [index, system] of systems.entries())
      runs[index]?.push(await measureIsolated({ system, ...sizes }, signal));
  const rows = (runs[0]?.[0] ?? []).map(({ name, unit }, row) => {
    const spreads = runs.map((own) => spreadOf(own.map((figures) => figures[row]?.value ?? Number.NaN)));
    const [ours, theirs] = spreads;
    return [
      name,
      ...spreads.map((one) => spreadText(one, unit)),
      ours && theirs ? ratioText(ours, theirs) : '',
    ];
  });
  printTable([['', ...systems, systems.length > 1 ? 'ratio' : ''], ...rows]);
}

const abort = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => abort.abort());
await main(abort.signal);
