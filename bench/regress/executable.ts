/** The executable's size, start and idle memory, and the time of `service ls`. The node has no container engine. */
import { statSync } from 'node:fs';
import { openPlainBed } from '../lib/bed.ts';
import { EMPTY_NODE, initReady, measureStart, timeCommands } from '../lib/footprint.ts';
import { storeIdleServices } from '../lib/services.ts';
import type { Figure, Subject, Suite } from './suite.ts';

/** The daemon collects the garbage of its start after 10 s. */
const IDLE_MS = 15_000;
const COMMANDS = 40;
const SERVICES = 3;

async function measure({ executable }: Subject): Promise<readonly Figure[]> {
  const bed = openPlainBed();
  try {
    const daemon = bed.daemon('manager');
    daemon.command = [executable];
    const { readyMs, anonymous } = await measureStart(
      () => initReady(bed, daemon),
      () => daemon.pid,
      IDLE_MS,
    );
    await storeIdleServices(daemon, SERVICES);
    const commands = new Map([
      ['list', [executable, '-H', `unix://${daemon.socketPath}`, 'service', 'ls']],
      ['node', EMPTY_NODE],
    ]);
    const times = await timeCommands(commands, COMMANDS);
    const medianMs = (name: string): number => times.get(name)?.median ?? Number.NaN;
    return [
      { name: 'the executable', unit: 'MiB', value: statSync(executable).size / 2 ** 20 },
      { name: 'from `init` until the node is ready', unit: 'ms', value: readyMs },
      { name: 'service ls', unit: 'times an empty Node', value: medianMs('list') / medianMs('node') },
      { name: "an idle manager's own memory", unit: 'MiB', value: anonymous / 2 ** 20 },
    ];
  } finally {
    bed.close();
  }
}

export const suite: Suite = { since: '0.2.0', missing: () => [], measure };
