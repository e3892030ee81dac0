/**
 * Cost of an idle worker, without tasks and with 200 sleeping containers.
 *
 * `npm run bench -- worker [--tasks 200] [--idle-seconds 30]`. Needs root and a container engine, which it
 * starts on a private host; the manager is on another. Cleans up after itself.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Daemon } from '../test/e2e/lib/daemon.ts';
import { Engine } from '../test/e2e/lib/engine.ts';
import { type Host, makeTestBed } from '../test/e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../test/e2e/lib/images.ts';
import { canRunEngine } from './lib/bed.ts';
import { mebibytes, memoryOf, print, printHeading, printTable, cpuSeconds } from './lib/results.ts';
import { benchServiceSpec } from './lib/services.ts';

const { values } = parseArgs({
  options: {
    tasks: { type: 'string', default: '200' },
    'idle-seconds': { type: 'string', default: '30' },
  },
});
const tasks = Number(values.tasks);
const idleSeconds = Number(values['idle-seconds']);
/** Warm-up before a worker counts as idle, milliseconds: V8 keeps compiling code that the start made hot. */
const CALM_MS = 90_000;
/** Time for the tasks to run, milliseconds. */
const TASKS_MS_MAX = 300_000;

/** Waits, then returns the daemon's CPU use in that time and its memory. */
async function idle(name: string, worker: Daemon): Promise<string[]> {
  await delay(CALM_MS);
  const before = cpuSeconds(worker.pid);
  await delay(idleSeconds * 1_000);
  const share = (100 * (cpuSeconds(worker.pid) - before)) / idleSeconds;
  const { rss, anonymous } = memoryOf(worker.pid);
  return [name, mebibytes(rss), mebibytes(anonymous), `${share.toFixed(2)} %`];
}

if (canRunEngine('nothing can be measured')) {
  const bed = await makeTestBed({ hosts: 2 });
  try {
    const [one, two] = bed.hosts as [Host, Host];
    const engine = new Engine(two);
    await engine.start();
    await makeBusyboxImage(engine);
    const manager = new Daemon(one, 'manager');
    await manager.start('init', '--advertise-addr', one.address, '--engine-host', 'none');
    const token = (await manager.run('join-token', '-q', 'worker')).trim();
    const worker = new Daemon(two, 'worker');
    const flags = ['--advertise-addr', two.address, '--engine-host', `unix://${engine.socketPath}`];
    await worker.start('join', ...flags, '--token', token, `${one.address}:2377`);
    printHeading(`an idle worker, for ${idleSeconds} s`);
    const rows = [['', 'resident', 'of it not files', 'one core used'], await idle('without tasks', worker)];
    const spec = benchServiceSpec({ name: 'sleep', image: BUSYBOX_IMAGE, replicas: tasks });
    await manager.call('service.create', { spec });
    await manager.waitForRunning('sleep', tasks, TASKS_MS_MAX);
    rows.push(await idle(`with ${tasks} containers`, worker));
    printTable(rows);
    print();
  } finally {
    bed.remove();
  }
}
