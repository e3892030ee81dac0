/**
 * One run of one system, inside the namespaces that run.ts made. Takes its settings as JSON, and prints its figures as JSON.
 *
 * A task has started when its own command has appended a byte to a file, so neither system's reporting decides that. Every
 * process of the PID namespace, except this one and the tasks, counts as the system's.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { waitFor } from '../../test/support/wait.ts';
import { cpuSeconds } from '../lib/results.ts';
import { startNomad, startSwarmd, type System } from './systems.ts';

export interface Settings {
  readonly system: 'swarmd' | 'nomad';
  readonly directory: string;
  /** With none, only the idle memory is measured. */
  readonly tasks: number;
  readonly parallelism: number;
  /** The pause before memory is read. */
  readonly idleMs: number;
}

export interface Figure {
  readonly name: string;
  readonly unit: string;
  readonly value: number;
}

const TIMEOUT_MS = 600_000;
const TASK_COMMAND = 'sleep\u000086400\0';

/** One file of every process, by its id. */
function readAll(file: string): Map<number, string> {
  const texts = new Map<number, string>();
  for (const name of readdirSync('/proc').filter((one) => /^\d+$/.test(one))) {
    try {
      texts.set(Number(name), readFileSync(`/proc/${name}/${file}`, 'utf8'));
    } catch {
      // It has ended.
    }
  }
  return texts;
}

/** CPU seconds of the namespace without this process. Those that have ended are in their parents' counters. */
function systemCpuSeconds(): number {
  let ticks = 0;
  for (const stat of readAll('stat').values())
    for (const field of stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 15))
      ticks += Number(field);
  return ticks / 100 - cpuSeconds(process.pid);
}

/** The proportional set size counts a page that many helpers share once. */
function memory(when: string): Figure[] {
  const commands = readAll('cmdline');
  const own = [...readAll('smaps_rollup')].filter(
    ([pid]) => pid !== 1 && pid !== process.pid && commands.get(pid) !== TASK_COMMAND,
  );
  const sum = (field: string): number =>
    own.reduce(
      (total, [, text]) => total + Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0),
      0,
    ) / 1024;
  return [
    { name: `${when}: memory (PSS)`, unit: 'MiB', value: sum('Pss') },
    { name: `${when}: of which not file-backed`, unit: 'MiB', value: sum('Pss') - sum('Pss_File') },
    { name: `${when}: daemon and helpers`, unit: 'processes', value: own.length },
  ];
}

async function deploy(system: System, { directory, tasks }: Settings, step: string): Promise<Figure[]> {
  const file = join(directory, `${step}.started`);
  writeFileSync(file, '');
  const cpuBefore = systemCpuSeconds();
  const begin = performance.now();
  const seconds = (): number => (performance.now() - begin) / 1000;
  await system.deploy(['/bin/sh', '-c', `echo >> '${file}'; exec sleep 86400`]);
  await waitFor(`${step}: the tasks`, () => statSync(file).size >= tasks, {
    timeoutMs: TIMEOUT_MS,
    everyMs: 10,
  });
  const started = seconds();
  // Only now, so that the polls do not slow the system down before.
  await waitFor(`${step}: the report`, () => system.isDeployed(), { timeoutMs: TIMEOUT_MS, everyMs: 50 });
  const reported = seconds();
  const cpu = systemCpuSeconds() - cpuBefore;
  const running = (): number => [...readAll('cmdline').values()].filter((one) => one === TASK_COMMAND).length;
  await waitFor(`${step}: exactly ${tasks} processes`, () => running() === tasks);
  if (statSync(file).size !== tasks) throw new Error(`${step}: a task was started twice`);
  return [
    { name: `${step}: all tasks have started`, unit: 's', value: started },
    { name: `${step}: the API reports them`, unit: 's', value: reported },
    { name: `${step}: CPU`, unit: 's', value: cpu },
  ];
}

const settings = JSON.parse(process.argv[2] ?? '{}') as Settings;
const system = await (settings.system === 'nomad' ? startNomad : startSwarmd)(settings);
await delay(settings.idleMs);
const figures = memory('no tasks');
if (settings.tasks > 0) {
  figures.push(...(await deploy(system, settings, 'start')));
  await delay(settings.idleMs);
  figures.push(...memory('with tasks'), ...(await deploy(system, settings, 'update')));
}
// The end of the PID namespace ends the system and its tasks.
process.stdout.write(JSON.stringify(figures), () => process.exit(0));
