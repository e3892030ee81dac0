/** The HTTP router's cost for each request, under the load of bench/http/. */
import { thisMachine } from '../../test/support/needs.ts';
import type { Figure, Suite } from './suite.ts';

const LOAD = { seconds: 2, concurrency: 64 };
const RUNS = 8;

export const suite: Suite = {
  missing: () => ['wrk', 'haproxy'].filter((name) => !thisMachine.hasCommand(name)),
  async measure({ executable }) {
    // The test bed reads this when it is loaded.
    process.env['SWARMD_TEST_BINARY'] = executable;
    const { withCluster } = await import('../http/cluster.ts');
    const { createBackends } = await import('../http/routers.ts');
    const { wrk } = await import('../http/generators.ts');
    const { sample } = await import('../http/throughput.ts');
    const figures: Figure[] = [];
    await withCluster(1, async (cluster) => {
      const { router } = await createBackends(cluster);
      for (let run = 0; run < RUNS; run++)
        for (const [name, url] of Object.entries({ HTTP: router.plain, HTTPS: router.secure })) {
          const { perSecond, cpuMicroseconds } = await sample(router.pid, () =>
            wrk(cluster.host, { ...LOAD, url }),
          );
          figures.push(
            { name: `${name}, time for each request`, unit: 'µs', value: 1e6 / perSecond },
            { name: `${name}, the router's CPU time for each request`, unit: 'µs', value: cpuMicroseconds },
          );
        }
    });
    return figures;
  },
};
