/** Rolling updates of a process service under load: through published ports, by name, and by virtual IP from inside. */
import { join } from 'node:path';
import { projectRoot } from '../../../tools/imports/check.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import type { TestBed } from './hosts.ts';

/** What became of one client's requests. */
export interface LoadOutcome {
  readonly answered: number;
  readonly connections: number;
  readonly failures: Readonly<Record<string, number>>;
}

export interface UpdatesOptions {
  readonly updates: number;
  readonly replicas: number;
  /** Clients of each kind at each node. */
  readonly clients: number;
  readonly onUpdate?: (index: number, ms: number) => void;
}

const PUBLISHED = 8_080;
const lib = join(projectRoot, 'test/e2e/lib');
const program = (name: string): string[] => [
  process.execPath,
  '--disable-warning=ExperimentalWarning',
  join(lib, name),
];

/** Makes a cluster on the bed's hosts, updates its service again and again, and returns the outcome by client. */
export async function updateUnderLoad(
  bed: TestBed,
  options: UpdatesOptions,
): Promise<Readonly<Record<string, LoadOutcome>>> {
  const daemons = bed.hosts.map((host) => new Daemon(host, 'node'));
  const flagsOf = (index: number): string[] => {
    const address = bed.hosts[index]?.address ?? '';
    return ['--advertise-addr', address, '--engine-host', 'none', '--dns-addr', `${address}:5353`];
  };
  const manager = daemons[0] as Daemon;
  await manager.start('init', ...flagsOf(0));
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  for (const [index, daemon] of daemons.entries()) {
    if (index > 0) {
      await daemon.start('join', ...flagsOf(index), '--token', token, `${bed.hosts[0]?.address}:2377`);
    }
  }
  const service = ['--name', 'web', '--replicas', String(options.replicas), '-p', `${PUBLISHED}:80`];
  const order = ['--update-order', 'start-first', '--update-monitor', '100ms', '--stop-grace-period', '30s'];
  await manager.run('network', 'create', 'app');
  const create = ['service', 'create', '--runtime', 'process', '--network', 'app'];
  await manager.run(...create, '-e', 'VERSION=0', ...service, ...order, ...program('polite-server.ts'));
  // A client task on each node, on the same network, for which the service's name resolves to its virtual IP.
  const inside = Array.from({ length: options.clients }, () => [
    'new=http://web/',
    'kept=http://web/',
    'name=_80._tcp.web',
  ]).flat();
  const caller = ['--name', 'caller', '--mode', 'global', '--stop-grace-period', '30s'];
  await manager.run(...create, ...caller, ...program('steady-load.ts'), ...inside);
  const targets = bed.hosts.flatMap(({ address }) => [
    `new=http://${address}:${PUBLISHED}/`,
    `kept=http://${address}:${PUBLISHED}/`,
  ]);
  await waitFor(
    'every node to answer',
    async () => {
      for (const { address } of bed.hosts) await bed.client.fetch(`http://${address}:${PUBLISHED}/`);
      return true;
    },
    { timeoutMs: 60_000 },
  );
  const clients = Array.from({ length: options.clients }, () => targets).flat();
  const load = bed.client.spawn([...program('steady-load.ts'), ...clients], 'load');
  for (let index = 1; index <= options.updates; index++) {
    const startMs = performance.now();
    const update = ['service', 'update', '--env-add', `VERSION=${index}`, 'web'];
    const { code, stdout, stderr } = await manager.cli(update, { timeoutMs: 300_000 });
    if (code !== 0) throw new Error(`update ${index} failed: ${stdout}${stderr}`);
    options.onUpdate?.(index, performance.now() - startMs);
  }
  load.kill('SIGTERM');
  await load.ended;
  const last = load.output().trim().split('\n').at(-1) ?? '';
  // The client tasks print their outcomes when they are stopped.
  await manager.run('service', 'update', '--force', '--update-parallelism', '0', 'caller');
  const said = (await manager.run('service', 'logs', '--raw', 'caller')).split('\n');
  const reports = said.filter((line) => line.startsWith('{'));
  if (reports.length < bed.hosts.length) throw new Error(`the neighbours did not report: ${said.join('\n')}`);
  const all = [last, ...reports].map((line) => JSON.parse(line) as Record<string, LoadOutcome>);
  return Object.fromEntries(
    all.flatMap((outcomes, node) =>
      Object.entries(outcomes).map(([client, outcome]) => [
        node === 0 ? client : `${client} (${node})`,
        outcome,
      ]),
    ),
  );
}
