/**
 * Serves the steps of volume operations to the leader. It touches no disk, so the simulator runs it too.
 * Invariant: a step begins only when earlier ones on its volumes have ended, also those that were aborted.
 */
import type { Clock } from '../../base/clock.ts';
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { readStepRequest } from '../../model/validation/volume-steps.ts';
import { abortable } from '../../base/abort.ts';
import type {
  Stage,
  StepHandlers,
  StepName,
  StepProgress,
  StepRequest,
  Steps,
  VolumeRef,
} from '../../model/volumes/steps.ts';
import type { RpcStream, RpcStreamHandler } from '../../rpc/types.ts';

export type OnProgress = (progress: StepProgress) => void;
type StepResult = Steps[StepName]['result'];
export type StepRunner = (
  request: StepRequest,
  signal: AbortSignal,
  onProgress: OnProgress,
) => Promise<StepResult>;

/** The highest epoch of each volume that the node has activated or mirrored. */
export interface Epochs {
  /** 0 if there is none. */
  epochOf(volumeId: string): number;
  raise(volumes: readonly VolumeRef[]): Promise<void>;
}

export function volumesOf({ params }: StepRequest): readonly VolumeRef[] {
  if ('items' in params) return params.items.map(({ volume }) => volume);
  if ('item' in params) return [params.item.volume];
  return 'volume' in params ? [params.volume] : [];
}

export function serialized(handlers: StepHandlers, epochs: Epochs): StepRunner {
  // By name, because volumes of different owners can have the same one.
  const locks = new Map<string, Semaphore>();
  return (request, signal, onProgress) => {
    const volumes = volumesOf(request);
    const run = async ([name, ...rest]: readonly string[]): Promise<StepResult> => {
      if (name !== undefined)
        return await locks.getOrInsert(name, new Semaphore(1)).run(signal, () => run(rest));
      const stale = volumes.find(({ id, epoch }) => epoch < epochs.epochOf(id));
      if (stale !== undefined) {
        const refusal = `this node has newer data of volume ${stale.name} (epoch ${epochs.epochOf(stale.id)}) than the request knows of (epoch ${stale.epoch})`;
        if (request.step === 'activate') return { refusal };
        throw new SwarmdError('FAILED_PRECONDITION', refusal, {
          details: { epoch: epochs.epochOf(stale.id) },
        });
      }
      const result = await handlers[request.step](request.params as never, signal, onProgress);
      if (request.step === 'pull' || (request.step === 'activate' && result !== null && 'keptAs' in result))
        await epochs.raise(volumes);
      return result;
    };
    return run([...new Set(volumes.map(({ name }) => name))].sort());
  };
}

/** Lets a capture wait for those of the same stack, through the leader. */
export function withMoment(
  request: StepRequest,
  stream: Pick<RpcStream, 'write' | typeof Symbol.asyncIterator>,
  signal: AbortSignal,
): StepRequest {
  if (request.step !== 'capture' || request.params.moment === undefined) return request;
  const answers = stream[Symbol.asyncIterator]();
  const reach = async (reached: Stage): Promise<void> => {
    await stream.write({ reached }, signal);
    const { done } = await abortable(signal, () => answers.next());
    if (done === true) throw new SwarmdError('CANCELLED', 'the leader has ended the capture');
  };
  return { ...request, params: { ...request.params, moment: { ...request.params.moment, reach } } };
}

/** The leader takes a long silence for a failure. */
const PROGRESS_REPEAT_MS = 20_000;

/** Progress is dropped while the leader reads slowly. */
export function stepStream(run: StepRunner, clock: Clock): RpcStreamHandler {
  return async (params, stream, { connection, signal }) => {
    if (connection.peer?.role !== 'manager')
      throw new SwarmdError('PERMISSION_DENIED', 'only managers reach the volumes of a node');
    const request = readStepRequest(params);
    if (!request.ok) throw invalidArgument(request.reason);
    let isWriting = false;
    const written = (): void => {
      isWriting = false;
    };
    let last: StepProgress = { activity: 'preparing', doneBytes: 0, totalBytes: null };
    const send: OnProgress = (progress) => {
      last = progress;
      if (isWriting) return;
      isWriting = true;
      stream.write({ progress }, signal).then(written, written);
    };
    const repeat = (): void => {
      send(last);
      timer = clock.setTimer(PROGRESS_REPEAT_MS, repeat);
    };
    let timer = clock.setTimer(PROGRESS_REPEAT_MS, repeat);
    const result = await run(withMoment(request.value, stream, signal), signal, send).finally(() =>
      timer.cancel(),
    );
    await stream.write({ result }, signal);
  };
}
