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
    );
    return volumes.flatMap(({ name, sizeBytes }) =>
      sizeBytes !== null && names.includes(name) ? { name, nodeId, sizeBytes } : [],
    );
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
