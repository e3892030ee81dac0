/** The daemon's streams for one caller, with their parameters validated. */
import { invalidArgument } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import { readChannelParams } from '../../model/validation/task-io-schema.ts';
import { type ApiEndpoint, parseLogsParams } from '../api-routes.ts';
import type { StreamSource } from './server.ts';

export function streamsOf(endpoint: ApiEndpoint, caller: Caller): StreamSource {
  return {
    watch: (params, signal) => endpoint.watch(params, signal, caller),
    logs: (params, signal) => endpoint.serviceLogs(parseLogsParams(params), signal, caller),
    channel(params, signal) {
      const parsed = readChannelParams(params);
      if (!parsed.ok) throw invalidArgument(parsed.reason);
      return endpoint.openChannel(parsed.value, signal, caller);
    },
  };
}
