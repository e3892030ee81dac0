/**
 * The router beside the last release's. The machine's speed varies from one second to the next, so both share one
 * core at the same time. Each then gets half of it, and their rates show their costs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Release, releases, releaseTree } from '../../test/support/release.ts';
import { buildExecutable } from '../lib/bed.ts';
import { printTable, spreadOf, spreadText } from '../lib/results.ts';
import { type HttpCluster, withCluster } from './cluster.ts';
import { wrk } from './generators.ts';
import { createBackends, type Router } from './routers.ts';
import { type ThroughputSettings, WARM_UP_SECONDS } from './throughput.ts';

async function pinnedRouter(cluster: HttpCluster): Promise<Router & Pick<HttpCluster, 'host'>> {
  const { router } = await createBackends(cluster);
  await cluster.manager.run('swarm', 'update', '--router-threads-max', '1');
  execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(router.pid)]);
  return { ...router, host: cluster.host };
}

async function compare(
  clusters: readonly HttpCluster[],
  last: Release,
  settings: ThroughputSettings,
): Promise<void> {
  const routers = await Promise.all(clusters.map(pinnedRouter));
  const rows = [['', last, 'checkout', 'ratio']];
  for (const [title, url] of [
    ['HTTP/1.1', 'plain'],
    ['HTTP/1.1 with TLS', 'secure'],
  ] as const) {
    const load = async (seconds: number): Promise<number[]> => {
      const runs = routers.map((one) => wrk(one.host, { ...settings, seconds, url: one[url] }));
      return (await Promise.all(runs)).map(({ perSecond }) => perSecond);
    };
    await load(WARM_UP_SECONDS);
    const pairs: number[][] = [];
    for (let run = 0; run < settings.runs; run++) pairs.push(await load(settings.seconds));
    rows.push([
      title,
      ...routers.map((_, at) => spreadText(spreadOf(pairs.map((pair) => pair[at] ?? 0)), '/s')),
      spreadText(spreadOf(pairs.map(([before = 0, after = 0]) => (100 * after) / before)), '%'),
    ]);
  }
  printTable(rows);
}

export async function compareWithRelease(settings: ThroughputSettings): Promise<void> {
  const last = releases.at(-1) as Release;
  using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-router-'));
  const before = await buildExecutable(join(directory.path, last), releaseTree(last, { withTools: true }));
  const after = await buildExecutable(join(directory.path, 'checkout'));
  await withCluster(1, (old) => withCluster(1, (own) => compare([old, own], last, settings), [after]), [
    before,
  ]);
}
