/**
 * Compares the executable, the checkout and Docker's Swarm mode: `init` to a ready node, an idle manager's memory, and
 * the time of `service ls`. Nomad's idle memory is shown too, if it is in PATH or micromamba can fetch it.
 *
 * `npm run bench -- executable [--runs 3] [--idle-seconds 30] [--commands 40]`. Builds the executable first.
 * Needs root and a container engine, and runs on a private host. Cleans up after itself.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { execChecked } from '../test/e2e/lib/processes.ts';
import { projectRoot } from '../tools/imports/check.ts';
import { buildExecutable, canRunEngine, type EngineBed, enginePid, openEngineBed } from './lib/bed.ts';
import { EMPTY_NODE, initReady, measureStart, type Start, timeCommands } from './lib/footprint.ts';
import { msText, print, printHeading, printTable, spreadOf, spreadText } from './lib/results.ts';
import { initSwarm, leaveSwarm } from './lib/swarm-mode.ts';
import { findNomad, measureIsolated } from './nomad/isolated.ts';
import type { Figure } from './nomad/side.ts';

interface Options {
  readonly runs: number;
  readonly idleMs: number;
  readonly commands: number;
}

/** Command lines by name. */
type Programs = ReadonlyMap<string, readonly string[]>;

/** Nomad as one server and node without tasks; no row if it cannot be had. */
async function nomadRows(runs: number, idleMs: number): Promise<string[][]> {
  const version = findNomad();
  if (version === null) return [];
  const samples: (readonly Figure[])[] = [];
  const { signal } = new AbortController();
  for (let run = 0; run < runs; run++)
    samples.push(await measureIsolated({ system: 'nomad', tasks: 0, parallelism: 1, idleMs }, signal));
  const mebibytes = (row: number): string =>
    spreadText(spreadOf(samples.map((figures) => figures[row]?.value ?? Number.NaN)), 'MiB');
  return [[version, '', mebibytes(0), mebibytes(1)]];
}

async function measureStarts(bed: EngineBed, forms: Programs, { runs, idleMs }: Options): Promise<void> {
  const starts = new Map<string, Start[]>();
  const add = (name: string, start: Start): unknown => starts.set(name, [...(starts.get(name) ?? []), start]);
  for (let run = 0; run < runs; run++) {
    for (const [name, command] of forms) {
      const daemon = bed.daemon(`${name}-${run}`);
      daemon.command = command;
      add(
        name,
        await measureStart(
          () => initReady(bed, daemon),
          () => daemon.pid,
          idleMs,
        ),
      );
      await daemon.run('leave', '--force');
    }
    add(
      'dockerd, running already',
      await measureStart(
        () => initSwarm(bed.engine),
        () => enginePid(bed.engine, 'dockerd'),
        idleMs,
      ),
    );
    await leaveSwarm(bed.engine);
  }
  const rows = [...starts].map(([name, samples]) => {
    const spread = (key: keyof Start) => spreadOf(samples.map((sample) => sample[key]));
    const mebibytes = (key: keyof Start): string => spreadText(spread(key), 'MiB', 2 ** 20);
    return [name, msText(spread('readyMs')), mebibytes('rss'), mebibytes('anonymous')];
  });
  rows.push(...(await nomadRows(runs, idleMs)));
  printTable([['', 'init to ready', `resident after ${idleMs / 1_000} s`, 'of it not files'], ...rows]);
}

async function measureCommands(bed: EngineBed, forms: Programs, count: number): Promise<void> {
  const daemon = bed.daemon('commands');
  await initReady(bed, daemon);
  await initSwarm(bed.engine);
  const commands = new Map<string, readonly string[]>();
  for (const [name, command] of forms)
    commands.set(`service ls, ${name}`, [...command, '-H', `unix://${daemon.socketPath}`, 'service', 'ls']);
  const docker = (await execChecked(['docker', '--version'])).split(',')[0] ?? '';
  commands.set(`service ls, ${docker}`, ['docker', '-H', `unix://${bed.engine.socketPath}`, 'service', 'ls']);
  commands.set('node -e 0', EMPTY_NODE);
  const times = await timeCommands(commands, count);
  printTable([['command', 'time'], ...[...times].map(([name, spread]) => [name, msText(spread)])]);
}

async function main(options: Options): Promise<void> {
  printHeading('executable: medians (least..most)');
  if (!canRunEngine('nothing is measured')) return;
  const bed = await openEngineBed();
  try {
    const binary = await buildExecutable(bed.place.directory);
    print(
      `size: ${(statSync(binary).size / 2 ** 20).toFixed(1)} MiB, of which Node is ${(statSync(process.execPath).size / 2 ** 20).toFixed(1)}`,
    );
    const forms: Programs = new Map([
      ['executable', [binary]],
      ['checkout', [process.execPath, '--', join(projectRoot, 'bin/swarmd.cjs')]],
    ]);
    await measureStarts(bed, forms, options);
    print();
    await measureCommands(bed, forms, options.commands);
    print();
  } finally {
    bed.close();
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    'idle-seconds': { type: 'string', default: '30' },
    commands: { type: 'string', default: '40' },
  },
});
await main({
  runs: Number(values.runs),
  idleMs: Number(values['idle-seconds']) * 1_000,
  commands: Number(values.commands),
});
