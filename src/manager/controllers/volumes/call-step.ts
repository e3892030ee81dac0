/** Has a node perform one step. */
import { SwarmdError } from '../../../base/errors.ts';
import { readStepMessage } from '../../../model/validation/volume-results.ts';
import {
  STEP_METHOD,
  type StepName,
  type StepProgress,
  type Steps,
  type Moment,
  stages,
} from '../../../model/volumes/steps.ts';
import { isObject } from '../../../base/is-object.ts';
import type { RpcConnection } from '../../../rpc/types.ts';

export type StepConnection = Pick<RpcConnection, 'openStream'>;

export async function callStep<N extends StepName>(
  connection: StepConnection,
  step: N,
  params: Steps[N]['params'],
  signal: AbortSignal,
  onProgress: (progress: StepProgress) => void = () => {},
): Promise<Steps[N]['result']> {
  const { moment } = params as { readonly moment?: Moment };
  const sent = moment === undefined ? params : { ...params, moment: { mayClone: moment.mayClone } };
  const stream = connection.openStream(STEP_METHOD, { step, params: sent }, { signal });
  for await (const received of stream) {
    const stage = stages.find((one) => isObject(received) && received['reached'] === one);
    if (stage !== undefined) {
      // Reading goes on meanwhile, and reports whatever makes this fail.
      moment
        ?.reach?.(stage)
        .then(() => stream.write({ passed: stage }, signal))
        .catch(() => {});
      continue;
    }
    const message = readStepMessage(step, received);
    if (message === null) throw new SwarmdError('CORRUPT', `the answer to the step ${step} is malformed`);
    if ('result' in message) return message.result;
    onProgress(message.progress);
  }
  throw new SwarmdError('UNAVAILABLE', `the step ${step} ended without a result`);
}
