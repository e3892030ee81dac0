/** Asks the managers what the cluster's feature level supports. */
import { SwarmdError } from '../base/errors.ts';
import {
  BASE_FEATURE_LEVEL,
  type FeatureName,
  reportedLevel,
  STACKS_LEVEL,
  SUPPORTED_FEATURE_LEVEL,
  supports,
} from '../base/feature-level.ts';
import type { ApiCaller } from './ports.ts';

/** A level never falls, so a command that has seen this version's level need not ask again. */
const reached = new WeakMap<ApiCaller, number>();

/** Reads the cluster object: the level in `info` may lag on a manager that has just started. */
export async function clusterLevel(api: ApiCaller): Promise<number> {
  const known = reached.get(api);
  if (known !== undefined) return known;
  const { featureLevel = BASE_FEATURE_LEVEL } = await api.call('cluster.inspect', {});
  if (featureLevel >= SUPPORTED_FEATURE_LEVEL) reached.set(api, featureLevel);
  return featureLevel;
}

export async function clusterSupports(api: ApiCaller, feature: FeatureName): Promise<boolean> {
  return supports(await clusterLevel(api), feature);
}

export function requireStacks(api: ApiCaller, what: string): Promise<void> {
  return requireLevel(api, STACKS_LEVEL, what);
}

/** Throws FAILED_PRECONDITION, naming the managers to upgrade, unless the cluster has this level. */
export async function requireLevel(api: ApiCaller, level: number, what: string): Promise<void> {
  if ((await clusterLevel(api)) >= level) return;
  const behind = (await api.call('node.list', {}))
    .filter(({ managerStatus }) => managerStatus !== undefined)
    .filter((node) => reportedLevel(node) < level)
    .map(({ description }) => description.hostname);
  const advice =
    behind.length === 0
      ? 'all managers support it and the level is being raised; try again'
      : `upgrade swarmd on these managers first: ${behind.join(', ')}`;
  throw new SwarmdError('FAILED_PRECONDITION', `${what} needs feature level ${level}; ${advice}`);
}
