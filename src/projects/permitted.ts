/** Tells what the daemon lets this client do, so that a command makes no optional call that would be denied and recorded. */
import { type Caller, LOCAL_ADMIN } from '../model/access/caller.ts';
import { isPermitted, type Operation } from '../model/access/permissions.ts';
import { unsupportedPart } from '../model/unsupported.ts';
import type { ApiCaller } from './ports.ts';

const callers = new WeakMap<ApiCaller, Promise<Caller>>();

export async function mayCall(api: ApiCaller, operation: Operation): Promise<boolean> {
  const ask = (): Promise<Caller> =>
    api.call('whoami', {}).catch((error: unknown) => {
      // A daemon without roles has only admins.
      if (unsupportedPart(error) === 'method') return LOCAL_ADMIN;
      throw error;
    });
  return isPermitted(await callers.getOrInsertComputed(api, ask), operation);
}
