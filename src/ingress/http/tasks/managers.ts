/** The managers, in the place of the tasks of the dashboard's route. */
import { hash } from 'node:crypto';
import type { RoutedService } from '../../../model/routes/records.ts';
import { parseAddress } from '../../../rpc/address.ts';
import { connectAsRouter } from '../../../rpc/router-connection.ts';
import type { UpstreamTask } from './upstream.ts';

export function managerTasks(
  { addresses, key }: NonNullable<RoutedService['managers']>,
  nodeId: string,
): UpstreamTask[] {
  return addresses.flatMap((address): UpstreamTask | [] => {
    const parsed = parseAddress(address);
    if (!parsed.ok) return [];
    return {
      ...parsed.value,
      taskId: address,
      isCanary: false,
      keyDigest: hash('sha256', key),
      open: (options) => connectAsRouter(options, nodeId, key),
    };
  });
}
