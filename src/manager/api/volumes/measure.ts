/** The API method `volume.measure`. It ends in a fixed time, however many nodes and files there are. */
import { Semaphore } from '../../../base/semaphore.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { NodeId } from '../../../model/ids.ts';
import { MEASURE_MS } from '../../../model/resource-api.ts';
import type { VolumeSize } from '../../../model/volumes/views.ts';
import type { FollowContext } from '../../calls/context.ts';
import { callStep } from '../../controllers/volumes/call-step.ts';
import { listVolumes } from './list.ts';
import { withPaths } from '../../controllers/volumes/core/paths.ts';

const NODES_IN_FLIGHT_MAX = 128;
/** A busy node misses the time limit even for a small volume. Its last count then stands in, up to this age. */
const COUNT_AGE_MAX_MS = 5 * 60_000;
/** By the node's connection, and then by the volume's name. */
const lastCounts = new WeakMap<object, Map<string, { readonly sizeBytes: number; readonly atMs: number }>>();

export async function measureVolumes(
  { view, caller, connectionOf, nowMs }: FollowContext,
  { name: only }: ApiParams<'volume.measure'>,
  signal: AbortSignal,
): Promise<VolumeSize[]> {
  const places = listVolumes(view, caller, { name: only, allNodes: true }, nowMs())
    .volumes.filter(({ isLocal }) => isLocal)
    .flatMap(({ name, nodeIds }) => nodeIds.map((nodeId) => ({ name, nodeId })));
  const until = AbortSignal.any([signal, AbortSignal.timeout(2 * MEASURE_MS)]);
  const ask = async (nodeId: string, names: readonly string[]): Promise<VolumeSize[]> => {
    const connection = connectionOf(nodeId as NodeId);
    if (connection === null) return [];
    const { volumes } = await callStep(
      connection,
      'measure',
      withPaths(view, nodeId, { names, withinMs: MEASURE_MS }),
      until,
    ).catch(() => ({ volumes: names.map((name) => ({ name, sizeBytes: null })) }));
    const counts = lastCounts.getOrInsertComputed(connection, () => new Map());
    for (const [name, { atMs }] of counts) if (nowMs() - atMs > COUNT_AGE_MAX_MS) counts.delete(name);
    return volumes.flatMap(({ name, sizeBytes }) => {
      if (!names.includes(name)) return [];
      if (sizeBytes !== null) counts.set(name, { sizeBytes, atMs: nowMs() });
      const count = counts.get(name);
      return count === undefined ? [] : { name, nodeId, sizeBytes: count.sizeBytes };
    });
  };
  const inFlight = new Semaphore(NODES_IN_FLIGHT_MAX);
  const answers = await Promise.allSettled(
    Array.from(
      Map.groupBy(places, ({ nodeId }) => nodeId),
      ([nodeId, here]) =>
        inFlight.run(until, () =>
          ask(
            nodeId,
            here.map(({ name }) => name),
          ),
        ),
    ),
  );
  signal.throwIfAborted();
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
}
