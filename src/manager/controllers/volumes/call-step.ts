/** Has a node perform one step. */
import { SwarmdError } from '../../../base/errors.ts';
import { readStepMessage } from '../../../model/validation/volume-results.ts';
import { STEP_METHOD, type StepName, type StepProgress, type Steps } from '../../../model/volumes/steps.ts';
import type { RpcConnection } from '../../../rpc/types.ts';

export type StepConnection = Pick<RpcConnection, 'openStream'>;

export async function callStep<N extends StepName>(
  connection: StepConnection,
  step: N,
  params: Steps[N]['params'],
  signal: AbortSignal,
  onProgress: (progress: StepProgress) => void = () => {},
): Promise<Steps[N]['result']> {
  for await (const received of connection.openStream(STEP_METHOD, { step, params }, { signal })) {
    const message = readStepMessage(step, received);
    if (message === null) throw new SwarmdError('CORRUPT', `the answer to the step ${step} is malformed`);
    if ('result' in message) return message.result;
    onProgress(message.progress);
  }
  throw new SwarmdError('UNAVAILABLE', `the step ${step} ended without a result`);
}
