/** Requests a second and latency: of swarmd beside other routers, and of swarmd with many routes. */
import type { RouteConfig } from '../../src/model/routes/route.ts';
import { cpuSeconds, print, printTable, ratioText, spreadOf, spreadText } from '../lib/results.ts';
import { HOST, type HttpCluster, waitForRoute } from './cluster.ts';
import { h2load, type LoadResult, wrk } from './generators.ts';
import { createBackends, startPeers } from './routers.ts';

export interface ThroughputSettings {
  readonly runs: number;
  readonly seconds: number;
  readonly concurrency: number;
  /** For `--router-threads-max`. */
  readonly threads: string;
}

type Sample = LoadResult & { readonly cpuMicroseconds: number };

const ROUTES = 1_000;
/** V8 takes this long to optimize the router on a busy machine. All routers get the same. */
export const WARM_UP_SECONDS = 10;

async function sample(pid: number, run: () => Promise<LoadResult>): Promise<Sample> {
  const before = cpuSeconds(pid);
  const result = await run();
  return { ...result, cpuMicroseconds: ((cpuSeconds(pid) - before) / result.requests) * 1e6 };
}

function printSamples(title: string, rows: ReadonlyMap<string, readonly Sample[]>): void {
  const of = (samples: readonly Sample[], key: keyof Sample) => spreadOf(samples.map((one) => one[key]));
  const [first = []] = rows.values();
  printTable([
    [title, 'requests', 'ratio', 'p99', "router's CPU per request"],
    ...[...rows].map(([name, samples]) => [
      name,
      spreadText(of(samples, 'perSecond'), '/s'),
      ratioText(of(samples, 'perSecond'), of(first, 'perSecond')),
      spreadText(of(samples, 'p99Ms'), 'ms'),
      spreadText(of(samples, 'cpuMicroseconds'), 'µs'),
    ]),
  ]);
  print();
}

/** The routers take turns within each run, so that a change in the machine's speed affects all of them. */
export async function compareRouters(cluster: HttpCluster, settings: ThroughputSettings): Promise<void> {
  const { router, pem } = await createBackends(cluster);
  await cluster.manager.run('swarm', 'update', '--router-threads-max', settings.threads);
  const routers = [router, ...(await startPeers(cluster, pem))];
  const protocols = [
    ['HTTP/1.1', wrk, 'plain'],
    ['HTTP/1.1 with TLS', wrk, 'secure'],
    ['HTTP/2 with TLS', h2load, 'secure'],
  ] as const;
  for (const [title, generator, url] of protocols) {
    const rows = new Map(routers.map(({ name }) => [name, [] as Sample[]]));
    for (let run = 0; run < settings.runs; run++) {
      for (const one of routers) {
        const load = { ...settings, url: one[url] };
        if (run === 0) await generator(cluster.host, { ...load, seconds: WARM_UP_SECONDS });
        rows.get(one.name)?.push(await sample(one.pid, () => generator(cluster.host, load)));
      }
    }
    printSamples(title, rows);
  }
}

/** The load is spread over all routes. They lead to the same tasks, so that only their number differs. */
export async function compareRouteCounts(cluster: HttpCluster, settings: ThroughputSettings): Promise<void> {
  const { host, manager } = cluster;
  const { router } = await createBackends(cluster);
  const rows = new Map([1, ROUTES].map((count) => [`${count}`, [] as Sample[]]));
  for (let run = 0; run < settings.runs; run++) {
    for (const [count, samples] of rows) {
      const hosts = Array.from({ length: Number(count) - 1 }, (_, index) => `site-${index}.example.test`);
      // A new path for each step, so that its response shows that the router has the new routes.
      const path = `/${run}-${count}`;
      const routes = [...hosts, HOST].map(
        (name): RouteConfig => ({ scheme: 'http', host: name, path, targetPort: 80 }),
      );
      const { meta, spec } = await manager.call('service.inspect', { ref: 'web' });
      await manager.call('service.update', { ref: 'web', version: meta.version, spec: { ...spec, routes } });
      const load = { ...settings, url: `http://${HOST}${path}`, hosts: [...hosts, HOST] };
      await waitForRoute(cluster, load.url);
      await wrk(host, { ...load, seconds: run === 0 ? WARM_UP_SECONDS : 1 });
      samples.push(await sample(router.pid, () => wrk(host, load)));
    }
  }
  printSamples('routes', rows);
}
