/** Reads the figures of a soak from the nodes. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { decodeCheckpoint } from '../../src/manager/state/codec.ts';
import type { EngineNode } from '../../test/e2e/lib/engine-cluster.ts';
import { execCommand } from '../../test/e2e/lib/processes.ts';
import { enginePid } from '../lib/bed.ts';
import { processesOf, total } from '../lib/node-memory.ts';
import { memoryOf } from '../lib/results.ts';
import type { SoakCluster } from './cluster.ts';
import type { Figures } from './verdict.ts';

const KERNEL_LISTS = {
  'nft lines': 'nft list ruleset',
  routes: 'ip route show table all; ip -6 route show table all; ip rule',
  'neighbours and FDB entries': 'ip neighbour show nud all; bridge fdb show',
  devices: 'ip -o link',
};

/** KiB by entry of a directory. `du` fails for files that vanish meanwhile, and counts the rest. */
async function diskUse(directory: string): Promise<[name: string, kibibytes: number][]> {
  const { stdout } = await execCommand(['du', '-xak', '--max-depth=1', '.'], { cwd: directory });
  return [...stdout.matchAll(/^(\d+)\t(.*)$/gm)].map(([, size, name = '']) => [name, Number(size)]);
}

function processFigures(name: string, pid: number): Figures {
  return {
    [`memory: ${name}, KiB`]: memoryOf(pid).rss / 1024,
    [`open files: ${name}`]: readdirSync(`/proc/${pid}/fd`).length,
    [`memory: ${name}, anonymous, KiB`]: memoryOf(pid).anonymous / 1024,
  };
}

async function nodeFigures({ host, daemon, engine }: EngineNode): Promise<Figures> {
  const planePid = daemon.dataPlanePid();
  if (planePid === null) throw new Error(`${host.name} has no data plane`);
  const figures = { ...processFigures('daemon', daemon.pid), ...processFigures('data plane', planePid) };
  const directories = { 'data directory': daemon.dataDir, engine: join(host.directory, 'engine/data') };
  for (const [name, directory] of Object.entries(directories))
    for (const [entry, size] of await diskUse(directory))
      figures[entry === '.' ? `disk: ${name}, KiB` : `(disk: ${name} ${entry.slice(2)}, KiB)`] = size;
  for (const [name, script] of Object.entries(KERNEL_LISTS))
    figures[`kernel: ${name}`] = (await host.run(['sh', '-c', script])).split('\n').length - 1;
  const metrics = await host.run(['curl', '-s', '--unix-socket', daemon.socketPath, 'http://swarmd/metrics']);
  figures['(heap in use: daemon, KiB)'] =
    Number(/^nodejs_heap_size_used_bytes (\d+)/m.exec(metrics)?.[1]) / 1024;
  figures['(series of metrics)'] = metrics.match(/^\w/gm)?.length ?? 0;
  figures['(memory: engine, KiB)'] = memoryOf(enginePid(engine, 'dockerd')).rss / 1024;
  figures['(containers)'] = readdirSync(join(directories.engine, 'containers')).length;
  return figures;
}

async function stateFigures(cluster: SoakCluster): Promise<Figures> {
  const state = Buffer.from((await cluster.call('cluster.snapshot', {})).state, 'base64');
  const contents = decodeCheckpoint(state);
  if (!contents.ok) throw new Error(contents.reason);
  const figures: Figures = { 'state, KiB': state.length / 1024 };
  for (const [table, rows] of Object.entries(contents.value.tables))
    if (rows.length > 0) figures[`(rows: ${table})`] = rows.length;
  return figures;
}

/** The figures of the cluster: those of nodes are summed, because tasks and leadership move between them. */
export async function takeFigures(cluster: SoakCluster): Promise<Figures> {
  const sizes = cluster.nodes.map(({ daemon }) => total(processesOf(daemon), 'pssMiB'));
  const sums: Figures = { 'memory: the largest node alone, PSS, MiB': Math.max(...sizes) };
  for (const figures of await Promise.all([...cluster.nodes.map(nodeFigures), stateFigures(cluster)]))
    for (const [name, value] of Object.entries(figures)) sums[name] = (sums[name] ?? 0) + Math.round(value);
  return sums;
}
