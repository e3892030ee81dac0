/** Tells what the daemon lets this client do, so that a command makes no optional call that would be denied and recorded. */
import { type Caller, isInScope, LOCAL_ADMIN, matchesPattern } from '../model/access/caller.ts';
import { isPermitted, type Operation } from '../model/access/permissions.ts';
import { unsupportedPart } from '../model/unsupported.ts';
import { clusterSupports } from './level.ts';
import type { ApiCaller } from './ports.ts';

const callers = new WeakMap<ApiCaller, Promise<Caller>>();

function callerOf(api: ApiCaller): Promise<Caller> {
  const ask = (): Promise<Caller> =>
    api.call('whoami', {}).catch((error: unknown) => {
      // A daemon without roles has only admins.
      if (unsupportedPart(error) === 'method') return LOCAL_ADMIN;
      throw error;
    });
  return callers.getOrInsertComputed(api, ask);
}

export async function mayCall(api: ApiCaller, operation: Operation): Promise<boolean> {
  return isPermitted(await callerOf(api), operation);
}

export async function mayReach(api: ApiCaller, stack: string): Promise<boolean> {
  return isInScope(await callerOf(api), stack);
}

/** Whether the managers build the stack's images for this client, although it is no admin. */
export async function hasBuildGrant(api: ApiCaller, stack: string): Promise<boolean> {
  if (!(await mayCall(api, 'image.build')) || !(await clusterSupports(api, 'deployerBuilds'))) return false;
  return (await api.call('grant.list', {})).some(
    (one) => matchesPattern(one.id, stack) && one.allows.includes('build'),
  );
}
