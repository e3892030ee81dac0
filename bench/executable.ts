/**
 * Compares the executable, the checkout and Docker's Swarm mode: `init` to a ready node, an idle manager's memory, and
 * the time of `service ls`.
 *
 * `node bench/executable.ts [--runs 3] [--idle-seconds 30] [--commands 40]`. Builds the executable first. Needs root
 * and a container engine, and runs on a private host. Cleans up after itself.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { execChecked } from '../test/e2e/lib/processes.ts';
import { projectRoot } from '../tools/imports/check.ts';
import { waitFor } from '../test/support/wait.ts';
import { buildExecutable, canRunEngine, type EngineBed, enginePid, openEngineBed } from './lib/bed.ts';
import { memoryOf, msText, print, printHeading, printTable, spreadOf, spreadText } from './lib/results.ts';
import { initSwarm, leaveSwarm } from './lib/swarm-mode.ts';

interface Options {
  readonly runs: number;
  readonly idleMs: number;
  readonly commands: number;
}

/** Command lines by name. */
type Programs = ReadonlyMap<string, readonly string[]>;

interface Start {
  readonly readyMs: number;
  readonly rss: number;
  readonly anonymous: number;
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

async function initReady(bed: EngineBed, daemon: Daemon): Promise<void> {
  await daemon.start('init', ...bed.initFlags);
  const isReady = async (): Promise<boolean> =>
    (await daemon.call('node.list', {}))[0]?.status.state === 'ready';
  await waitFor('the node to be ready', isReady, { everyMs: 10, timeoutMs: 30_000 });
}

async function measureStarts(bed: EngineBed, forms: Programs, { runs, idleMs }: Options): Promise<void> {
  const starts = new Map<string, Start[]>();
  const measure = async (name: string, init: () => Promise<unknown>, pid: () => number): Promise<void> => {
    const readyMs = await timed(init);
    await delay(idleMs);
    starts.set(name, [...(starts.get(name) ?? []), { readyMs, ...memoryOf(pid()) }]);
  };
  for (let run = 0; run < runs; run++) {
    for (const [name, command] of forms) {
      const daemon = bed.daemon(`${name}-${run}`);
      daemon.command = command;
      await measure(
        name,
        () => initReady(bed, daemon),
        () => daemon.pid,
      );
      await daemon.run('leave', '--force');
    }
    await measure(
      'dockerd, running already',
      () => initSwarm(bed.engine),
      () => enginePid(bed.engine, 'dockerd'),
    );
    await leaveSwarm(bed.engine);
  }
  const rows = [...starts].map(([name, samples]) => {
    const spread = (key: keyof Start) => spreadOf(samples.map((sample) => sample[key]));
    const mebibytes = (key: keyof Start): string => spreadText(spread(key), 'MiB', 2 ** 20);
    return [name, msText(spread('readyMs')), mebibytes('rss'), mebibytes('anonymous')];
  });
  printTable([['', 'init to ready', `resident after ${idleMs / 1_000} s`, 'of it not files'], ...rows]);
}

/** The commands alternate, so that a change in the machine's load affects all equally. */
async function measureCommands(bed: EngineBed, forms: Programs, count: number): Promise<void> {
  const daemon = bed.daemon('commands');
  await initReady(bed, daemon);
  await initSwarm(bed.engine);
  const commands = new Map<string, readonly string[]>();
  for (const [name, command] of forms)
    commands.set(`service ls, ${name}`, [...command, '-H', `unix://${daemon.socketPath}`, 'service', 'ls']);
  const docker = (await execChecked(['docker', '--version'])).split(',')[0] ?? '';
  commands.set(`service ls, ${docker}`, ['docker', '-H', `unix://${bed.engine.socketPath}`, 'service', 'ls']);
  commands.set('node -e 0', [process.execPath, '-e', '0']);
  const samples = new Map([...commands.keys()].map((name) => [name, [] as number[]]));
  for (let round = 0; round <= count; round++) {
    for (const [name, argv] of commands) {
      const ms = await timed(() => execChecked(argv));
      // The first round fills the caches.
      if (round > 0) samples.get(name)?.push(ms);
    }
  }
  printTable([['command', 'time'], ...[...samples].map(([name, times]) => [name, msText(spreadOf(times))])]);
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
