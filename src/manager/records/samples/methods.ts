/** The API methods that read time series. Any manager answers from its own steps. */
import { SwarmdError } from '../../../base/errors.ts';
import type { TrafficParams, TrafficSamples, UsageParams, UsageSamples } from '../../../model/samples/api.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import { type QueryContext, sharedUsageSamples, trafficSamples } from './core/query.ts';

async function queryContext({ samples, view, caller, nowMs }: NodeApiContext): Promise<QueryContext> {
  if (samples === undefined)
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'this manager keeps no samples: its --sample-interval is off',
    );
  await samples.loaded;
  return { store: samples.store, isStored: samples.isStored, view, caller, nowMs: nowMs() };
}

export const sampleMethods = {
  'samples.usage': async (context: NodeApiContext, params: UsageParams): Promise<UsageSamples> =>
    sharedUsageSamples(await queryContext(context), params),
  'samples.traffic': async (context: NodeApiContext, params: TrafficParams): Promise<TrafficSamples> =>
    trafficSamples(await queryContext(context), params),
};
