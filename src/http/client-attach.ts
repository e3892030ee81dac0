/** Connects standalone containers to cluster networks and disconnects them. Shared by the CLI and the Docker API. */
import { type Clock, sleep } from '../base/clock.ts';
import type { ApiParams } from '../model/api.ts';
import { type InspectedContainer, networksOf } from '../model/attached-container.ts';
import { unsupportedPart } from '../model/unsupported.ts';

/** Longest wait for a node to connect or disconnect a container, milliseconds. The node keeps trying afterwards. */
const CHANGE_WAIT_MS = 10_000;
const POLL_MS = 50;

type ConnectParams = ApiParams<'network.connect'>;

/** Calls `connect`, and retries without what an older manager rejects: the options, then the DNS names. */
export async function connectWithNames(
  connect: (params: ConnectParams) => Promise<unknown>,
  params: ConnectParams,
): Promise<void> {
  try {
    await connect(params);
  } catch (error) {
    if (unsupportedPart(error) !== 'parameter') throw error;
    const { options, ...older } = params;
    if (options !== undefined) return await connectWithNames(connect, older);
    const { ref, node, container, address } = params;
    await connect({ ref, node, container, address });
  }
}

/** Polls until the container's networks have changed, so that the caller's next command sees the result. */
export async function networksChanged(
  before: InspectedContainer,
  inspect: () => Promise<InspectedContainer | null>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  if (before.NetworkSettings === undefined) return;
  const untilMs = clock.monotonicMs() + CHANGE_WAIT_MS;
  while (clock.monotonicMs() < untilMs) {
    if (networksOf(await inspect()).join() !== networksOf(before).join()) return;
    await sleep(clock, POLL_MS, signal);
  }
}
