/**
 * The HTTP API: latency of long lists and how long they block the process, requests per second compared with Docker's
 * Swarm mode, and many subscribers to events and logs.
 *
 * `npm run bench -- api [lists] [followers] [docker]`; all parts by default. Lists come from an in-process
 * manager with its state in memory, the rest from real daemons. The last part needs root and an engine it can
 * start. CPU times are the server's alone.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { text } from 'node:stream/consumers';
import { defaultContainerSpec } from '../src/model/defaults.ts';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { startApiNode } from '../test/support/api-node.ts';
import { aService, aServiceSpec, aTask } from '../test/support/fixtures/builders.ts';
import { canRunEngine, enginePid, openEngineBed, openPlainBed } from './lib/bed.ts';
import { print, printHeading, printTable, cpuSeconds } from './lib/results.ts';
import { benchServiceSpec, storeIdleServices } from './lib/services.ts';
import { createSwarmService, initSwarm } from './lib/swarm-mode.ts';

const SERVICES = 1_000;
const TASKS = 10_000;
const FOLLOWERS = 1_000;
/** Services in the list that is requested repeatedly. */
const SHORT_LIST = 10;

interface Told {
  readonly middleMs: number;
  readonly perSecond: number;
  /** CPU milliseconds of the server for one request. */
  readonly cpuMs: number;
}

async function ask(
  server: { readonly socketPath: string; readonly pid: number },
  path: string,
  times: number,
  lanes = 1,
): Promise<Told> {
  const from = cpuSeconds(server.pid);
  const args = [
    join(import.meta.dirname, 'lib/request.ts'),
    server.socketPath,
    path,
    String(times),
    String(lanes),
  ];
  const client = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const told = JSON.parse(await text(client.stdout)) as Omit<Told, 'cpuMs'>;
  return { ...told, cpuMs: ((cpuSeconds(server.pid) - from) * 1_000) / times };
}

async function lists(): Promise<void> {
  printHeading('Long lists');
  const node = await startApiNode();
  for (let at = 0; at < TASKS; at += 100) {
    const names = Array.from({ length: 100 }, (_, i) => at + i);
    const services = names.filter((i) => i < SERVICES).map((i) => `s${i}`);
    node.log.apply([
      ...services.map((name) => ({
        kind: 'create' as const,
        table: 'service' as const,
        object: aService(name, { spec: aServiceSpec(name) }),
      })),
      ...names.map((i) => ({
        kind: 'create' as const,
        table: 'task' as const,
        object: aTask(`t${i}`, `s${i % SERVICES}`, 'running'),
      })),
    ]);
  }
  const rows = [['', 'answered in', 'processor time', 'longest turn of the event loop']];
  const delay = monitorEventLoopDelay({ resolution: 1 });
  const server = { socketPath: node.socketPath, pid: process.pid };
  for (const [what, path] of [
    [`${SERVICES} services`, '/services?status=true'],
    [`${TASKS} tasks`, '/tasks'],
  ] as const) {
    await ask(server, path, 10);
    delay.reset();
    delay.enable();
    const { middleMs, cpuMs } = await ask(server, path, 30);
    delay.disable();
    rows.push([what, ms(middleMs), ms(cpuMs), ms(delay.max / 1e6)]);
  }
  printTable(rows);
  await node.close();
}

/** Subscribes to a stream. Resolves when the headers arrive; `heard` resolves at the first data. */
async function follow(socketPath: string, path: string): Promise<{ heard: Promise<unknown>; end(): void }> {
  const request = get({ socketPath, path, agent: false });
  const [answer] = (await once(request, 'response')) as [NodeJS.ReadableStream];
  request.on('error', () => {});
  answer.on('error', () => {});
  return { heard: once(answer, 'data'), end: () => request.destroy() };
}

async function followers(): Promise<void> {
  printHeading(`${FOLLOWERS} followers of events, and ${FOLLOWERS} of a task's output`);
  const bed = openPlainBed();
  try {
    const daemon = bed.daemon('api');
    await daemon.start('init', ...bed.initFlags);
    const go = join(bed.place.directory, 'go');
    const script = `while [ ! -e ${go} ]; do sleep 0.05; done; echo a line; sleep 600`;
    const spec = benchServiceSpec({ name: 'chatty', image: '', replicas: 1 });
    const container = { ...defaultContainerSpec, command: ['sh', '-c', script], stopGraceMs: 100 };
    await daemon.call('service.create', {
      spec: { ...spec, task: { ...spec.task, runtime: 'process', container } },
    });
    await daemon.waitForRunning('chatty', 1, 60_000);
    const rows = [['', 'all have heard after', 'processor time']];
    const output = '/services/chatty/logs?follow=1&stdout=1';
    rows.push(await tellAll(daemon, 'a line of output', output, () => bed.place.exec(['touch', go])));
    rows.push(
      await tellAll(daemon, 'an event', '/events', () =>
        daemon.call('config.create', { spec: { name: 'c', labels: {}, data: 'eA==' } }),
      ),
    );
    printTable(rows);
  } finally {
    bed.close();
  }
}

async function tellAll(
  { socketPath, pid }: Daemon,
  what: string,
  path: string,
  act: () => Promise<unknown>,
): Promise<string[]> {
  const all: Awaited<ReturnType<typeof follow>>[] = [];
  // A few at a time: connections beyond the socket's backlog would be refused.
  while (all.length < FOLLOWERS)
    all.push(...(await Promise.all(Array.from({ length: 50 }, () => follow(socketPath, path)))));
  const cpu = cpuSeconds(pid);
  const from = performance.now();
  await act();
  await Promise.all(all.map(({ heard }) => heard));
  const row = [what, ms(performance.now() - from), ms((cpuSeconds(pid) - cpu) * 1_000)];
  for (const { end } of all) end();
  return row;
}

async function besideDocker(): Promise<void> {
  if (!canRunEngine('calls are not compared with Docker')) return;
  printHeading(`GET /services, ${SHORT_LIST} of them, over 8 connections`);
  const bed = await openEngineBed();
  try {
    const { engine } = bed;
    const daemon = bed.daemon('api');
    await daemon.start('init', ...bed.initFlags);
    await storeIdleServices(daemon, SHORT_LIST);
    await initSwarm(engine);
    for (let i = 0; i < SHORT_LIST; i++)
      await createSwarmService(engine, { name: `idle-${i}`, image: 'idle', replicas: 0 });
    const rows = [['', 'requests/s', 'processor time of each']];
    for (const [who, server] of [
      ['swarmd', daemon],
      ['Docker', { socketPath: engine.socketPath, pid: enginePid(engine, 'dockerd') }],
    ] as const) {
      await ask(server, '/services', 1_000, 8);
      const { perSecond, cpuMs } = await ask(server, '/services', 5_000, 8);
      rows.push([who, Math.round(perSecond).toLocaleString('en'), `${cpuMs.toFixed(2)} ms`]);
    }
    printTable(rows);
  } finally {
    bed.close();
  }
}

function ms(value: number): string {
  return `${value.toFixed(0)} ms`;
}

const parts = { lists, followers, docker: besideDocker };
const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => !Object.hasOwn(parts, name));
if (unknown.length > 0)
  throw new Error(`no part ${unknown.join(', ')}; there are: ${Object.keys(parts).join(', ')}`);
for (const [name, run] of Object.entries(parts))
  if (wanted.length === 0 || wanted.includes(name)) await run();
print();
