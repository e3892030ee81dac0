/** The API methods that read time series. Any manager answers from its own steps. */
import { failedPrecondition } from '../../../base/errors.ts';
import type { TrafficParams, TrafficSamples, UsageParams, UsageSamples } from '../../../model/samples/api.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import { type QueryContext, sharedUsageSamples, trafficSamples, type SampleSource } from './core/query.ts';

export interface SampleContext extends NodeApiContext {
  /** This manager's time series. Absent in the simulator. */
  readonly samples?: SampleSource | undefined;
}

async function queryContext({ samples, view, caller, nowMs }: SampleContext): Promise<QueryContext> {
  if (samples === undefined)
    throw failedPrecondition('this manager keeps no samples: its --sample-interval is off');
  await samples.loaded;
  return { store: samples.store, isStored: samples.isStored, view, caller, nowMs: nowMs() };
}

export const sampleHandlers = {
  // They also answer for objects that are no longer in the state.
  'samples.usage': {
    run: async (context: SampleContext, params: UsageParams): Promise<UsageSamples> =>
      sharedUsageSamples(await queryContext(context), params),
    visibility: 'self-filtered',
  },
  'samples.traffic': {
    run: async (context: SampleContext, params: TrafficParams): Promise<TrafficSamples> =>
      trafficSamples(await queryContext(context), params),
    visibility: 'self-filtered',
  },
} as const;
