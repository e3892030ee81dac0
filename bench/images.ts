/**
 * How long an image takes from one node's engine until it runs on two others: as a cluster image, and through a registry
 * on the first node, both for the same service. A third way has no orchestrator: `docker push` and `docker run`.
 *
 * `npm run bench -- images [--megabytes 200] [--runs 3] [--containerd]`. The second row adds one small layer
 * to the image. Builds the executable first, unless `SWARMD_TEST_BINARY` names one. Needs root, an engine,
 * the `docker` command and `docker-registry`.
 */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { buildExecutable } from './lib/bed.ts';
import { timeSpread, timesOf, type WayName } from './lib/image-spread.ts';
import { msText, print, printHeading, printTable, ratioText, type Spread, spreadOf } from './lib/results.ts';

async function measure(megabytes: number, runs: number, containerd: boolean): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-bench-'));
  const executable = process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(directory.path));
  const ways = ['plain', 'registry', 'cluster'] as const;
  const samples = await timeSpread({ executable, ways, megabytes, runs, containerd });
  const rows = [false, true].map((isEdit) => {
    const of = (way: WayName): Spread => spreadOf(timesOf(samples, way, isEdit));
    const [plain, registry, own] = [of('plain'), of('registry'), of('cluster')];
    const title = isEdit ? 'one more layer of 100 kB' : `${megabytes} MB, all new`;
    return [
      title,
      msText(own),
      msText(registry),
      ratioText(own, registry),
      msText(plain),
      ratioText(own, plain),
    ];
  });
  printTable([['image', 'cluster image', 'registry', 'ratio', 'registry, docker run', 'ratio'], ...rows]);
}

const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '200' },
    runs: { type: 'string', default: '3' },
    containerd: { type: 'boolean', default: false },
  },
});
printHeading('An image to two other nodes');
const missing = missingFor('images', thisMachine);
for (const line of missing) print(`NEEDS ${line}`);
if (missing.length === 0) await measure(Number(values.megabytes), Number(values.runs), values.containerd);
