/** The stored heartbeat period is that of the cluster's size (docs/operating/scale.md). */
import type { Store } from '../../../../src/manager/state/store.ts';
import { heartbeatStepsOf } from '../../draws.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';

const DEFAULT_MS = 1_000;

/** A cluster may stay on a step until it is a tenth below that step. */
function fits({ world }: Ledger, periodMs: number, count: number): boolean {
  const periodAt = (size: number): number =>
    heartbeatStepsOf(world.draws)?.findLast(({ nodes }) => size >= nodes)?.heartbeatMs ?? DEFAULT_MS;
  return periodAt(count) <= periodMs && periodMs <= periodAt(count / 0.9);
}

export function sizedHeartbeat(ledger: Ledger): PromiseCheck {
  /** The sizes since the last write of the cluster. The next write may have been planned at any of them. */
  let counts = new Set<number>();
  return {
    committed(store, changes) {
      const count = store.count('node');
      counts.add(count);
      for (const { table, before, after } of changes) {
        if (table !== 'cluster' || before === null || after === null) continue;
        const periodMs = after.sizedHeartbeatMs ?? DEFAULT_MS;
        const isChanged = after.sizedHeartbeatMs !== before.sizedHeartbeatMs;
        if (isChanged && !counts.values().some((one) => fits(ledger, periodMs, one)))
          ledger.breach(`heartbeat: ${count} nodes get a period of ${periodMs} ms`);
        counts = new Set([count]);
      }
    },
  };
}

export function staleHeartbeat(ledger: Ledger, store: Store): string[] {
  const { featureLevel = 0, sizedHeartbeatMs = DEFAULT_MS } = store.all('cluster')[0] ?? {};
  const count = store.count('node');
  return featureLevel < 9 || fits(ledger, sizedHeartbeatMs, count)
    ? []
    : [`heartbeat: ${count} nodes keep a period of ${sizedHeartbeatMs} ms`];
}
