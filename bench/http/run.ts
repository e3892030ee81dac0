/**
 * The HTTP router: `npm run bench -- http [PART...] [--runs 5] [--seconds 10] [--concurrency 64]
 * [--threads N]`.
 *
 * Needs root, wrk, h2load and haproxy; Traefik and Caddy are measured if they are on the PATH. Everything runs in network
 * namespaces. SWARMD_TEST_BINARY names an executable to measure instead of the checkout.
 * Targets: 1.3 times Traefik's rate, with no worse p99 and no more memory for idle TLS connections;
 * 1,000 routes within 10 % of one; a change within 100 ms; no lost request; flat memory.
 */
import { parseArgs } from 'node:util';
import { thisMachine } from '../../test/support/needs.ts';
import { canRunEngine, endOnSignals } from '../lib/bed.ts';
import { print, printHeading } from '../lib/results.ts';
import { withCluster } from './cluster.ts';
import { compareIdleConnections, measureChanges, measureLosses, measureMemory } from './operation.ts';
import { compareWithRelease } from './release.ts';
import { compareRouteCounts, compareRouters } from './throughput.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    concurrency: { type: 'string', default: '64' },
    threads: { type: 'string', default: '0' },
  },
});
const settings = {
  runs: Number(values.runs),
  seconds: Number(values.seconds),
  concurrency: Number(values.concurrency),
  threads: values.threads,
};

const parts: Readonly<Record<string, () => Promise<void>>> = {
  routers: () => withCluster(1, (cluster) => compareRouters(cluster, settings)),
  routes: () => withCluster(1, (cluster) => compareRouteCounts(cluster, settings)),
  release: () => compareWithRelease(settings),
  changes: () => withCluster(3, measureChanges),
  losses: () => withCluster(3, measureLosses),
  memory: () => withCluster(1, measureMemory),
  async idle() {
    for (const kind of ['plain', 'secure'] as const)
      await withCluster(1, (cluster) => compareIdleConnections(cluster, kind));
  },
};

const wanted = positionals.length > 0 ? positionals : Object.keys(parts);
const unknown = wanted.find((name) => !Object.hasOwn(parts, name));
if (unknown !== undefined) throw new Error(`no part ${unknown}; there are: ${Object.keys(parts).join(', ')}`);

printHeading('the HTTP router; medians (least..most)');
const missing = ['wrk', 'h2load', 'haproxy'].filter((name) => !thisMachine.hasCommand(name));
if (missing.length > 0) print(`NEEDS ${missing.join(', ')} (Debian: wrk, nghttp2-client, haproxy)`);
else if (canRunEngine('nothing is measured')) {
  endOnSignals();
  for (const name of wanted) await parts[name]?.();
}
