/** A workload follows its service in a later log entry (ADR 150). A read in between waits for that entry. */
import { onAbort } from '../../../../base/abort.ts';
import type { Clock } from '../../../../base/clock.ts';
import { isLagging } from '../overrides/keep.ts';
import type { StoreStateMachine } from '../../../state/state-machine.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';

/** A workload that has not followed by then delays no read. */
const LAG_MS_MAX = 3_000;

export async function untilFollowed(
  machine: Pick<StoreStateMachine, 'store' | 'subscribe'>,
  objects: readonly KubernetesObject[],
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const lags = ({ id }: KubernetesObject): boolean => {
    const { store } = machine;
    const object = store.get('kubernetesObject', id);
    const service = object?.baseline && store.byName('service', object.service ?? '');
    if (!object || !service || Math.abs(clock.nowMs() - service.meta.updatedAt) > LAG_MS_MAX) return false;
    return isLagging(store, object);
  };
  let lagging = objects.filter(lags);
  if (lagging.length === 0) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = clock.setTimer(LAG_MS_MAX, resolve);
  using _listener = onAbort(signal, () => resolve());
  const unsubscribe = machine.subscribe(() => {
    lagging = lagging.filter(lags);
    if (lagging.length === 0) resolve();
  });
  await promise;
  unsubscribe();
  timer.cancel();
}
