/**
 * Copies steps between the leader and another manager, in both directions, until each has what the other has. The same
 * exchange delivers the newest step, fills the gap of a restart, and gives a new manager the whole week.
 */
import { failedPrecondition, hasCode } from '../../../base/errors.ts';
import type { RpcConnection, RpcContext, RpcHandlers } from '../../../rpc/types.ts';
import { decodeStep, encodeStep, STEP_FORMAT } from './codec.ts';
import type { Step } from './core/step.ts';
import type { StepId, StepStore } from './core/store.ts';

export interface StepHolder {
  readonly store: StepStore;
  readonly loaded: Promise<void>;
  add(step: Step): void;
}

const LIST_METHOD = 'samples.list';
const GET_METHOD = 'samples.get';
const PUT_METHOD = 'samples.put';
const TIMEOUT_MS = 5_000;

function idsOf(store: StepStore): StepId[] {
  return store.all().map(({ tier, startMs }) => [tier, startMs]);
}

function receive(holder: StepHolder, bytes: unknown): void {
  const step = bytes instanceof Uint8Array ? decodeStep(bytes) : null;
  if (step !== null) holder.add(step);
}

/** `requireManager` throws for any other caller. */
export function sampleCalls(
  holder: StepHolder | undefined,
  requireManager: (context: RpcContext) => unknown,
): RpcHandlers['calls'] {
  const admitted = async (params: unknown, context: RpcContext): Promise<StepHolder> => {
    requireManager(context);
    if (holder === undefined || (params as { readonly format?: unknown } | null)?.format !== STEP_FORMAT)
      throw failedPrecondition('this manager keeps no samples in that format');
    await holder.loaded;
    return holder;
  };
  return {
    [LIST_METHOD]: async (params, context) => idsOf((await admitted(params, context)).store),
    [GET_METHOD]: async (params, context) => {
      const step = (await admitted(params, context)).store.get((params as { readonly id: StepId }).id);
      return step === undefined ? null : encodeStep(step);
    },
    [PUT_METHOD]: async (params, context) => {
      receive(await admitted(params, context), (params as { readonly step?: unknown }).step);
      return null;
    },
  };
}

/** Copies the newest steps first. Rejects if the peer fails, or is too old to know these calls. */
export async function exchange(
  holder: StepHolder,
  peer: Pick<RpcConnection, 'call'>,
  nowMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { store } = holder;
  const call = (method: string, params: object): Promise<unknown> =>
    peer.call(method, { format: STEP_FORMAT, ...params }, { signal, timeoutMs: TIMEOUT_MS });
  const current = (ids: readonly StepId[]): StepId[] =>
    ids.filter((id) => store.isCurrent(id, nowMs)).sort((a, b) => b[1] - a[1]);
  const theirs = (await call(LIST_METHOD, {})) as readonly StepId[];
  const known = new Set(theirs.map(String));
  for (const id of current(theirs))
    if (store.get(id) === undefined) receive(holder, await call(GET_METHOD, { id }).catch(skipTooLarge));
  for (const id of current(idsOf(store))) {
    const step = store.get(id);
    if (step === undefined || known.has(String(id))) continue;
    await call(PUT_METHOD, { step: encodeStep(step) }).catch(skipTooLarge);
  }
}

/** A step that is too large for a message must not hold back the others. */
function skipTooLarge(error: unknown): null {
  if (hasCode(error, 'RESOURCE_EXHAUSTED')) return null;
  throw error;
}
