/** Rolling updates of containers on one engine, as in bench/changes.ts. */
import { BUSYBOX_IMAGE } from '../../test/e2e/lib/images.ts';
import { waitFor } from '../../test/support/wait.ts';
import { engineNeeds, openEngineBed } from '../lib/bed.ts';
import { initReady } from '../lib/footprint.ts';
import { cpuSeconds, spreadOf } from '../lib/results.ts';
import { ROUND_LABEL, TIMEOUT_MS, timeRound } from '../lib/rounds.ts';
import type { Figure, Suite } from './suite.ts';

const REPLICAS = 20;
const PARALLELISM = 5;
const RUNS = 3;

export const suite: Suite = {
  since: '0.1.0',
  missing: engineNeeds,
  async measure({ executable }) {
    const bed = await openEngineBed();
    try {
      const daemon = bed.daemon('manager');
      daemon.command = [executable];
      await initReady(bed, daemon);
      const flags = ['--name', 'web', '--detach', '--container-label', `${ROUND_LABEL}=first`];
      await timeRound(bed.engine, 'first', REPLICAS, async () => {
        await daemon.run('service', 'create', ...flags, '--replicas', String(REPLICAS), BUSYBOX_IMAGE);
      });
      const figures: Figure[] = [];
      for (const order of ['stop-first', 'start-first'] as const) {
        const [times, cpuBefore] = [[] as number[], cpuSeconds(daemon.pid)];
        while (times.length < RUNS) {
          const round = `${order}-${times.length}`;
          // The version may change until the last update has completed.
          const { meta, spec } = await waitFor(
            'the end of the update',
            async () => {
              const service = await daemon.call('service.inspect', { ref: 'web' });
              return (service.updateStatus?.state ?? 'completed') === 'completed' && service;
            },
            { timeoutMs: TIMEOUT_MS },
          );
          const container = { ...spec.task.container, labels: { [ROUND_LABEL]: round } };
          const update = { ...spec.update, parallelism: PARALLELISM, order };
          const next = { ...spec, update, task: { ...spec.task, container } };
          times.push(
            await timeRound(bed.engine, round, REPLICAS, async () => {
              await daemon.call('service.update', { ref: 'web', version: meta.version, spec: next });
            }),
          );
        }
        const name = `replace ${REPLICAS} by ${PARALLELISM}, ${order}`;
        const cpuMs = ((cpuSeconds(daemon.pid) - cpuBefore) / RUNS) * 1_000;
        figures.push(
          { name, unit: 'ms', value: spreadOf(times).median },
          { name: `${name}, the daemon's CPU time`, unit: 'ms', value: cpuMs },
        );
      }
      return figures;
    } finally {
      bed.close();
    }
  },
};
