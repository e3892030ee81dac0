/**
 * Times an image from one node's engine until a container of it runs on two others. Every way ends at the engines' own
 * events, so nothing is polled. Every image has new content, of which half compresses well.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { busyboxEntries, importImage, rootEntries } from '../../examples/voting/lib/node-image.ts';
import { type EngineNode, startEngineCluster } from '../../test/e2e/lib/engine-cluster.ts';
import { makeTestBed } from '../../test/e2e/lib/hosts.ts';
import { waitFor } from '../../test/support/wait.ts';

const LAYERS = 4;
const EDIT_BYTES = 100_000;
const COMMAND = ['sleep', '3600'];

/** Half random bytes and half text, so that gzip saves about as much as on real images. */
function content(bytes: number): Buffer {
  const line = `a line of text that compresses well ${randomBytes(8).toString('hex')}\n`;
  return Buffer.concat([randomBytes(bytes / 2), Buffer.alloc(bytes / 2, line)]);
}

async function build(node: EngineNode, from: string, image: string, sizes: readonly number[]): Promise<void> {
  const directory = join(node.host.directory, 'context', String(sizes.length));
  mkdirSync(directory, { recursive: true });
  for (const [index, bytes] of sizes.entries())
    writeFileSync(join(directory, `file${index}`), content(bytes));
  const copies = sizes.map((bytes, index) => `COPY file${index} /data-${bytes}-${index}\n`);
  writeFileSync(join(directory, 'Dockerfile'), `FROM ${from}\n${copies.join('')}`);
  await node.docker('build', '-q', '-t', image, directory);
  await node.host.run(['sync'], { timeoutMs: 300_000 });
}

type Way = (source: EngineNode, targets: readonly EngineNode[], image: string) => Promise<void>;

const runAsService: Way = async ({ daemon, id }, _targets, image) => {
  const name = image.replace(/.*\//, '').replace(':', '-');
  const flags = ['--mode=global', '--network=none', '--stop-signal=KILL', `--constraint=node.id!=${id}`];
  await daemon.run('service', 'create', '-d', '--name', name, ...flags, image, ...COMMAND);
};

const WAYS = {
  /** `docker push` and `docker run`, without any orchestrator. */
  async plain(source, targets, image) {
    await source.docker('push', '-q', image);
    await Promise.all(targets.map((node) => node.docker('run', '-d', '--network=none', image, ...COMMAND)));
  },
  /** `docker push` and a service. */
  async registry(source, targets, image) {
    await source.docker('push', '-q', image);
    await runAsService(source, targets, image);
  },
  /** `swarmd image push` and the same service. */
  async cluster(source, targets, image) {
    await source.daemon.run('image', 'push', '--detach', image);
    await runAsService(source, targets, image);
  },
} satisfies Record<string, Way>;

export type WayName = keyof typeof WAYS;

/** When the first container after `sinceMs` starts. */
async function nextStartMs({ engine }: EngineNode, sinceMs: number): Promise<number> {
  const filters = JSON.stringify({ type: ['container'], event: ['start'] });
  const path = `/events?${new URLSearchParams({ since: String(sinceMs / 1_000), filters }).toString()}`;
  const call = get({ socketPath: engine.socketPath, path, signal: AbortSignal.timeout(300_000) });
  const [response] = (await once(call, 'response')) as [IncomingMessage];
  for await (const event of response)
    return (JSON.parse(String(event)) as { timeNano: number }).timeNano / 1e6;
  throw new Error('the engine ended its events');
}

async function startRegistry({ host }: EngineNode, address: string): Promise<void> {
  const config = join(host.directory, 'registry.yml');
  const storage = { filesystem: { rootdirectory: join(host.directory, 'registry') } };
  writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: address } }));
  host.spawn(['docker-registry', 'serve', config], 'registry');
  await waitFor('the registry', () => host.fetch(`http://${address}/v2/`));
}

export interface SpreadOptions {
  readonly executable: string;
  readonly ways: readonly WayName[];
  readonly megabytes: number;
  readonly runs: number;
  /** Whether the engines use the containerd image store. */
  readonly containerd?: boolean;
}

export interface SpreadSample {
  readonly way: WayName;
  /** Whether the image is the previous one with one more layer of 100 kB. */
  readonly isEdit: boolean;
  readonly ms: number;
}

export async function timeSpread(options: SpreadOptions): Promise<SpreadSample[]> {
  const { executable, ways, megabytes, runs, containerd = false } = options;
  const bed = await makeTestBed({ hosts: 3 });
  try {
    const registry = `${bed.hosts[0]?.address}:5000`;
    const features = { 'containerd-snapshotter': containerd };
    const engineConfig = { 'insecure-registries': [registry], features };
    const roles = ['manager', 'worker', 'worker'] as const;
    const nodes = await startEngineCluster(
      bed.hosts,
      roles.map((role) => ({ role, engineConfig, command: [executable] })),
    );
    const [source, ...targets] = nodes as [EngineNode, ...EngineNode[]];
    if (ways.some((way) => way !== 'cluster')) await startRegistry(source, registry);
    await importImage(source.engine.socketPath, 'base', [...rootEntries(), ...busyboxEntries()], {
      command: COMMAND,
      environment: { PATH: '/bin' },
    });
    const samples: SpreadSample[] = [];
    const versions = [Array.from({ length: LAYERS }, () => (megabytes * 1e6) / LAYERS), [EDIT_BYTES]];
    for (let run = 0; run < runs; run++) {
      for (const way of ways) {
        let from = 'base';
        for (const [version, sizes] of versions.entries()) {
          const image = `${registry}/${way}${run}:v${version}`;
          await build(source, from, image, sizes);
          const startMs = Date.now();
          await WAYS[way](source, targets, image);
          const endMs = Math.max(...(await Promise.all(targets.map((node) => nextStartMs(node, startMs)))));
          samples.push({ way, isEdit: version > 0, ms: endMs - startMs });
          from = image;
        }
      }
    }
    return samples;
  } finally {
    bed.remove();
  }
}

export function timesOf(samples: readonly SpreadSample[], way: WayName, isEdit: boolean): number[] {
  return samples.filter((one) => one.way === way && one.isEdit === isEdit).map(({ ms }) => ms);
}
