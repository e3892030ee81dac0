/**
 * How long an image takes from one node's engine to the engines of two others: as a cluster image, and by `docker push`
 * and `docker pull` through a registry on the first node.
 *
 * `node bench/images.ts [--megabytes 200] [--runs 3]`. Both ways end when a container of the image runs on both nodes.
 * Every run has new content, of which half compresses well. The second row adds one small layer to the image. Builds
 * the executable first. Needs root, an engine, the `docker` command and `docker-registry`.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { busyboxEntries, importImage, rootEntries } from '../examples/voting/lib/node-image.ts';
import { type EngineNode, startEngineCluster } from '../test/e2e/lib/engine-cluster.ts';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { waitFor } from '../test/support/wait.ts';
import { buildExecutable } from './lib/bed.ts';
import { msText, print, printHeading, printTable, ratioText, spreadOf } from './lib/results.ts';

const LAYERS = 4;
const COMMAND = ['sleep', '3600'];

/** Half random bytes and half text, so that gzip saves about as much as on real images. */
function content(bytes: number): Buffer {
  const line = `a line of text that compresses well ${randomBytes(8).toString('hex')}\n`;
  return Buffer.concat([randomBytes(bytes / 2), Buffer.alloc(bytes / 2, line)]);
}

async function build(node: EngineNode, from: string, image: string, sizes: readonly number[]): Promise<void> {
  const directory = join(node.host.directory, 'context');
  mkdirSync(directory, { recursive: true });
  for (const [index, bytes] of sizes.entries())
    writeFileSync(join(directory, `file${index}`), content(bytes));
  const copies = sizes.map((bytes, index) => `COPY file${index} /data-${bytes}-${index}\n`);
  writeFileSync(join(directory, 'Dockerfile'), `FROM ${from}\n${copies.join('')}`);
  await node.docker('build', '-q', '-t', image, directory);
  await node.host.run(['sync'], { timeoutMs: 300_000 });
}

type Way = (source: EngineNode, targets: readonly EngineNode[], image: string) => Promise<void>;

const throughRegistry: Way = async (source, targets, image) => {
  await source.docker('push', '-q', image);
  await Promise.all(targets.map((node) => node.docker('run', '-d', '--network=none', image, ...COMMAND)));
};

const asClusterImage: Way = async ({ daemon, id }, targets, image) => {
  const name = image.replace(/.*\//, '').replace(':', '-');
  await daemon.run('image', 'push', '--detach', image);
  const flags = ['--mode=global', '--network=none', '--stop-signal=KILL', `--constraint=node.id!=${id}`];
  await daemon.run('service', 'create', '-d', '--name', name, ...flags, image, ...COMMAND);
  await daemon.waitForRunning(name, targets.length, 300_000);
};

async function measure(megabytes: number, runs: number): Promise<void> {
  const bed = await makeTestBed({ hosts: 3 });
  try {
    const registry = `${bed.hosts[0]?.address}:5000`;
    const engineConfig = { 'insecure-registries': [registry] };
    const command = [await buildExecutable(bed.hosts[0]?.directory ?? '')];
    const roles = ['manager', 'worker', 'worker'] as const;
    const nodes = await startEngineCluster(
      bed.hosts,
      roles.map((role) => ({ role, engineConfig, command })),
    );
    const [source, ...targets] = nodes as [EngineNode, ...EngineNode[]];
    const config = join(source.host.directory, 'registry.yml');
    const storage = { filesystem: { rootdirectory: join(source.host.directory, 'registry') } };
    writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: registry } }));
    source.host.spawn(['docker-registry', 'serve', config], 'registry');
    await waitFor('the registry', () => source.host.fetch(`http://${registry}/v2/`));
    await importImage(source.engine.socketPath, 'base', [...rootEntries(), ...busyboxEntries()], {
      command: COMMAND,
      environment: { PATH: '/bin' },
    });
    const ways = { registry: throughRegistry, cluster: asClusterImage };
    const samples = { registry: [[], []] as number[][], cluster: [[], []] as number[][] };
    const versions = [Array.from({ length: LAYERS }, () => (megabytes * 1e6) / LAYERS), [100_000]];
    for (let run = 0; run < runs; run++) {
      for (const way of ['registry', 'cluster'] as const) {
        let from = 'base';
        for (const [version, sizes] of versions.entries()) {
          const image = `${registry}/${way}${run}:v${version}`;
          await build(source, from, image, sizes);
          const startMs = performance.now();
          await ways[way](source, targets, image);
          samples[way][version]?.push(performance.now() - startMs);
          from = image;
        }
      }
    }
    const rows = [`${megabytes} MB, all new`, 'one more layer of 100 kB'].map((title, version) => {
      const base = spreadOf(samples.registry[version] ?? []);
      const own = spreadOf(samples.cluster[version] ?? []);
      return [title, msText(base), msText(own), ratioText(own, base)];
    });
    printTable([['image', 'registry', 'cluster image', 'ratio'], ...rows]);
  } finally {
    bed.remove();
  }
}

const { values } = parseArgs({
  options: { megabytes: { type: 'string', default: '200' }, runs: { type: 'string', default: '3' } },
});
printHeading('An image to two other nodes');
const missing = missingFor('images', thisMachine);
for (const line of missing) print(`NEEDS ${line}`);
if (missing.length === 0) await measure(Number(values.megabytes), Number(values.runs));
