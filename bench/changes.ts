/**
 * Service changes on one engine: 60 replicas are created, scaled to 120 and removed; 30 others are updated 5 at a time,
 * stop-first and start-first. Compares direct engine calls (the lower bound), swarmd and Docker's Swarm mode.
 *
 * `npm run bench -- changes [--runs 1] [--replicas 60] [--rolling 30] [--only raw,swarmd,swarm]`. Needs root
 * and a container engine, which it starts on a private host. Running containers are counted on the engine
 * every 100 ms, by a label that distinguishes old from new; services have no network. Cleans up after itself.
 */
import { parseArgs } from 'node:util';
import { connectApi } from '../src/http/client.ts';
import { defaultUpdateConfig } from '../src/model/defaults.ts';
import type { ServiceSpec } from '../src/model/spec.ts';
import type { Engine } from '../test/e2e/lib/engine.ts';
import { BUSYBOX_IMAGE } from '../test/e2e/lib/images.ts';
import { canRunEngine, type EngineBed, openEngineBed } from './lib/bed.ts';
import { memoryOf, msText, print, printHeading, printTable, ratioText, spreadOf } from './lib/results.ts';
import { createContainers, removeContainers } from './lib/raw-engine.ts';
import { ROUND_LABEL, TIMEOUT_MS, timeRound } from './lib/rounds.ts';
import { benchServiceSpec } from './lib/services.ts';
import { initSwarm, leaveSwarm, removeSwarmService } from './lib/swarm-mode.ts';

const PARALLELISM = 5;
/** Containers at a time with which the engine is fastest on two cores; see replicas.ts. */
const AT_ONCE = 2;

type Order = 'stop-first' | 'start-first';
const orders: readonly Order[] = ['stop-first', 'start-first'];

/** One system under test: changes a service and returns at once. */
interface Side {
  /** Creates the service, or changes it to these replicas and this round. */
  apply(name: string, replicas: number, round: string, order: Order): Promise<void>;
  remove(name: string): Promise<void>;
}

interface Sizes {
  readonly replicas: number;
  readonly rolling: number;
}

const steps = (sizes: Sizes): readonly string[] => [
  `create ${sizes.replicas}`,
  `${sizes.replicas} to ${sizes.replicas * 2}`,
  `remove ${sizes.replicas * 2}`,
  ...orders.map((order) => `replace ${sizes.rolling} by ${PARALLELISM}, ${order}`),
];

async function measure(engine: Engine, side: Side, sizes: Sizes): Promise<number[]> {
  const { replicas, rolling } = sizes;
  const times = [
    await timeRound(engine, 'a', replicas, () => side.apply('many', replicas, 'a', 'stop-first')),
    await timeRound(engine, 'a', replicas * 2, () => side.apply('many', replicas * 2, 'a', 'stop-first')),
    await timeRound(engine, 'a', 0, () => side.remove('many')),
  ];
  await timeRound(engine, 'b', rolling, () => side.apply('rolling', rolling, 'b', 'stop-first'));
  for (const order of orders) {
    times.push(await timeRound(engine, order, rolling, () => side.apply('rolling', rolling, order, order)));
  }
  await timeRound(engine, 'none', 0, () => side.remove('rolling'));
  return times;
}

/** The same containers, created and removed by direct engine calls. */
async function measureRaw(engine: Engine, { replicas, rolling }: Sizes): Promise<number[]> {
  const make = (size: number, prefix: string): Promise<string[]> =>
    createContainers(engine, { count: size, atOnce: AT_ONCE, network: 'bridge', prefix });
  const clock = async <T>(work: () => Promise<T>): Promise<[number, T]> => {
    const startedMs = performance.now();
    const value = await work();
    return [performance.now() - startedMs, value];
  };
  const [createMs, first] = await clock(() => make(replicas, 'first'));
  const [scaleMs, second] = await clock(() => make(replicas, 'second'));
  const [removeMs] = await clock(() => removeContainers(engine, [...first, ...second], AT_ONCE));
  const rolls: number[] = [];
  let old = await make(rolling, 'old');
  for (const order of orders) {
    const [ms, next] = await clock(async () => {
      if (order === 'stop-first') await removeContainers(engine, old, AT_ONCE);
      const made = await make(rolling, order);
      if (order === 'start-first') await removeContainers(engine, old, AT_ONCE);
      return made;
    });
    rolls.push(ms);
    old = next;
  }
  await removeContainers(engine, old, AT_ONCE);
  return [createMs, scaleMs, removeMs, ...rolls];
}

async function measureSwarmd(bed: EngineBed, sizes: Sizes, index: number): Promise<number[]> {
  const daemon = bed.daemon(`changes-${index}`);
  await daemon.start('init', ...bed.initFlags);
  const api = connectApi(`unix://${daemon.socketPath}`);
  const signal = AbortSignal.timeout(5 * TIMEOUT_MS);
  const specOf = (name: string, replicas: number, round: string, order: Order): ServiceSpec => {
    const spec = benchServiceSpec({ name, image: BUSYBOX_IMAGE, replicas });
    const container = { ...spec.task.container, labels: { [ROUND_LABEL]: round } };
    const update = { ...defaultUpdateConfig, parallelism: PARALLELISM, order };
    return { ...spec, update, task: { ...spec.task, container } };
  };
  try {
    const idleBytes = memoryOf(daemon.pid).rss;
    const known = new Set<string>();
    let mostBytes = 0;
    const times = await measure(
      bed.engine,
      {
        async apply(name, replicas, round, order) {
          const spec = specOf(name, replicas, round, order);
          if (known.has(name)) {
            mostBytes = Math.max(mostBytes, memoryOf(daemon.pid).rss);
            const { meta } = await api.call('service.inspect', { ref: name }, { signal });
            await api.call('service.update', { ref: name, version: meta.version, spec }, { signal });
          } else await api.call('service.create', { spec }, { signal });
          known.add(name);
        },
        async remove(name) {
          mostBytes = Math.max(mostBytes, memoryOf(daemon.pid).rss);
          await api.call('service.remove', { ref: name }, { signal });
        },
      },
      sizes,
    );
    const mebibytes = (bytes: number): string => (bytes / 2 ** 20).toFixed(0);
    print(
      `   swarmd held ${mebibytes(idleBytes)} MiB at first, ${mebibytes(mostBytes)} MiB with these tasks`,
    );
    return times;
  } finally {
    api.close();
    await daemon.run('leave', '--force');
    await daemon.ended();
  }
}

async function measureSwarmMode(engine: Engine, sizes: Sizes): Promise<number[]> {
  await initSwarm(engine);
  const ids = new Map<string, string>();
  const times = await measure(
    engine,
    {
      async apply(name, replicas, round, order) {
        const json = {
          Name: name,
          TaskTemplate: { ContainerSpec: { Image: BUSYBOX_IMAGE, Labels: { [ROUND_LABEL]: round } } },
          Mode: { Replicated: { Replicas: replicas } },
          UpdateConfig: { Parallelism: PARALLELISM, Order: order },
        };
        const id = ids.get(name);
        if (id === undefined) {
          const made = await engine.callJson<{ ID: string }>({
            method: 'POST',
            path: '/services/create',
            json,
          });
          ids.set(name, made.ID);
          return;
        }
        const { Version } = await engine.callJson<{ Version: { Index: number } }>({
          method: 'GET',
          path: `/services/${id}`,
        });
        await engine.call({ method: 'POST', path: `/services/${id}/update?version=${Version.Index}`, json });
      },
      remove: (name) => removeSwarmService(engine, ids.get(name) ?? ''),
    },
    sizes,
  );
  await leaveSwarm(engine);
  return times;
}

async function main(runs: number, sizes: Sizes, only: readonly string[]): Promise<void> {
  printHeading(`changes of services on one engine; medians (least..most)`);
  if (!canRunEngine('nothing can be measured without')) {
    process.exitCode = 1;
    return;
  }
  const bed = await openEngineBed();
  const results = new Map<string, number[][]>();
  const add = (name: string, times: number[]): void => {
    results.set(name, [...(results.get(name) ?? []), times]);
    print(`   ${name}: ${times.map((ms) => `${(ms / 1_000).toFixed(1)} s`).join(', ')}`);
  };
  try {
    for (let index = 0; index < runs; index++) {
      if (only.includes('raw')) add('engine alone', await measureRaw(bed.engine, sizes));
      if (only.includes('swarmd')) add('swarmd', await measureSwarmd(bed, sizes, index));
      if (only.includes('swarm')) add('Docker Swarm mode', await measureSwarmMode(bed.engine, sizes));
    }
  } finally {
    bed.close();
  }
  const names = [...results.keys()];
  const raw = results.get('engine alone');
  const rows = steps(sizes).map((step, i) => {
    const spread = (name: string) => spreadOf((results.get(name) ?? []).map((times) => times[i] ?? 0));
    return [
      step,
      ...names.map((name) => {
        const ratio = raw === undefined ? '' : ` x ${ratioText(spread(name), spread('engine alone'))}`;
        return `${msText(spread(name))}${ratio}`;
      }),
    ];
  });
  print();
  printTable([['', ...names], ...rows]);
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '1' },
    replicas: { type: 'string', default: '60' },
    rolling: { type: 'string', default: '30' },
    only: { type: 'string', default: 'raw,swarmd,swarm' },
  },
});
await main(
  Number(values.runs),
  { replicas: Number(values.replicas), rolling: Number(values.rolling) },
  values.only.split(','),
);
