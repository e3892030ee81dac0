/** Requests a second and latency: of swarmd beside other routers, and of swarmd with many routes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RouteConfig } from '../../src/model/routes/route.ts';
import { thisMachine } from '../../test/support/needs.ts';
import { cpuSeconds, print, printTable, ratioText, spreadOf, spreadText } from '../lib/results.ts';
import { HOST, type HttpCluster, waitForRoute } from './cluster.ts';
import { h2load, type LoadResult, wrk } from './generators.ts';
import { backendCommand, peers } from './peers.ts';

export interface ThroughputSettings {
  readonly runs: number;
  readonly seconds: number;
  readonly concurrency: number;
}

interface Router {
  readonly name: string;
  readonly pid: number;
  readonly plain: string;
  readonly secure: string;
}

type Sample = LoadResult & { readonly cpuMicroseconds: number };

const ROUTES = 1_000;
/** V8 takes this long to optimize the router on a busy machine. All routers get the same. */
const WARM_UP_SECONDS = 10;

/** Creates the tasks and swarmd's routes to them, and makes {@link HOST} resolve for the load generators. */
async function createBackends(cluster: HttpCluster): Promise<{ router: Router; pem: string }> {
  const { host, manager } = cluster;
  const hostsFile = join(host.directory, 'hosts');
  writeFileSync(hostsFile, `${readFileSync('/etc/hosts', 'utf8')}\n${host.address} ${HOST}\n`);
  // The host has a mount namespace of its own.
  await host.run(['mount', '--bind', hostsFile, '/etc/hosts']);
  const pem = join(host.directory, 'site.pem');
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', pem];
  const names = ['-subj', `/CN=${HOST}`, '-addext', `subjectAltName=DNS:${HOST}`];
  await host.run(['openssl', 'req', '-x509', ...key, ...names, '-out', pem]);
  await manager.run('secret', 'create', 'site', pem);
  const routes = ['--route', `http://${HOST}=80`, '--route', `https://${HOST}/tls=80,cert=site`];
  const flags = ['--name', 'web', '--runtime', 'process', '--replicas', '2', ...routes];
  await manager.run('service', 'create', ...flags, '--', ...backendCommand(host.directory));
  const urls = { plain: `http://${HOST}/`, secure: `https://${HOST}/tls` };
  await waitForRoute(cluster, urls.secure);
  return { router: { name: 'swarmd', pid: manager.dataPlanePid() ?? 0, ...urls }, pem };
}

async function startPeers(cluster: HttpCluster, pem: string): Promise<Router[]> {
  const { host, manager } = cluster;
  const running = await manager.waitForRunning('web', 2);
  const tasks = running.map(({ status }) => `127.0.0.1:${status.ports?.[0]?.hostPort}`);
  const routers: Router[] = [];
  for (const [index, [name, configure]] of Object.entries(peers).entries()) {
    if (!thisMachine.hasCommand(name)) {
      print(`NEEDS ${name} on the PATH: it is skipped`);
      continue;
    }
    const [httpPort, httpsPort] = [8_080 + index, 8_440 + index];
    const { pid } = host.spawn(
      configure({ directory: host.directory, httpPort, httpsPort, tasks, pem }),
      name,
    );
    const urls = { plain: `http://${HOST}:${httpPort}/`, secure: `https://${HOST}:${httpsPort}/tls` };
    await waitForRoute(cluster, urls.secure);
    routers.push({ name, pid, ...urls });
  }
  return routers;
}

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
