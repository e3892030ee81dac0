/**
 * Has the nodes pull the new images of a deployment before it is applied (ADR 176).
 * Invariants:
 * - Nothing is stored and no lock is held, so no planner, rollback or other deployment ever waits for a pull.
 * - Only a node's own report of a failure stops a deployment. A node that is away or too old reports none.
 */
import { nodeSupports } from '../../../base/feature-level.ts';
import { isObject } from '../../../base/is-object.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { NodeId } from '../../../model/ids.ts';
import { PULL_METHOD, type PullFailure } from '../../../model/images/pull.ts';
import type { FollowContext } from '../../calls/context.ts';
import { forecastPulls, type ServicePulls } from '../../planning/forecast/pulls.ts';
import type { Action } from '../../state/actions.ts';

const PULLS_IN_FLIGHT_MAX = 64;
/** After this, the deployment goes on, and each update waits for its own pull. */
const PULL_TIMEOUT_MS = 30 * 60_000;
const MESSAGE_LENGTH_MAX = 1_000;

/** Resolves to the first failure that would keep a service from its new version, and then cancels the other pulls. */
export async function pullAhead(
  context: FollowContext,
  change: readonly Action[],
  parent: AbortSignal,
): Promise<PullFailure | null> {
  const { view, random, connectionOf } = context;
  const failed = new AbortController();
  const signal = AbortSignal.any([parent, failed.signal]);
  const inFlight = new Semaphore(PULLS_IN_FLIGHT_MAX);
  const ask = async ({ service, request }: ServicePulls, nodeId: NodeId): Promise<PullFailure | null> => {
    const node = view.get('node', nodeId);
    if (node === undefined || !nodeSupports(node, 'pullsAhead')) return null;
    const answer = await inFlight
      .run(signal, async () =>
        connectionOf(nodeId)?.call(PULL_METHOD, request, { signal, timeoutMs: PULL_TIMEOUT_MS }),
      )
      .catch(() => null);
    if (!isObject(answer) || typeof answer['message'] !== 'string') return null;
    const reason = answer['message'].slice(0, MESSAGE_LENGTH_MAX);
    return {
      isRefusal: answer['isRefusal'] === true,
      message: `node ${node.description.hostname} cannot get the image of ${service}: ${reason}`,
    };
  };
  let first: PullFailure | null = null;
  const fail = (failure: PullFailure | null): void => {
    first ??= failure;
    if (failure !== null) failed.abort();
  };
  const pull = async (pulls: ServicePulls): Promise<void> => {
    if (pulls.needsAll) {
      await Promise.all(pulls.nodes.map((id) => ask(pulls, id).then(fail)));
      return;
    }
    const failureOnAll = async (nodes: readonly NodeId[]): Promise<PullFailure | null> => {
      const failures = await Promise.all(nodes.map((id) => ask(pulls, id)));
      return failures.includes(null) ? null : (failures[0] ?? null);
    };
    const failure = await failureOnAll(pulls.nodes);
    if (failure === null) return;
    if (pulls.alternatives.length === 0 || (await failureOnAll(pulls.alternatives)) !== null) fail(failure);
  };
  await Promise.all(forecastPulls(view, change, { random, nowMs: context.nowMs() }).map(pull));
  parent.throwIfAborted();
  return first;
}
