/** Reads where the data in a stack's volumes came from, which outlasts the stack's services (ADR 174). */
import { hasCode } from '../../../base/errors.ts';
import type { SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import type { DeployedFrom, FormerOrigin } from '../../../model/stack/objects.ts';
import { OVERRIDE_FILES } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { ApiCaller } from '../../../projects/ports.ts';
import { changedSince } from '../../../stacks/plan/credential-marks.ts';
import type { ApiConnection } from '../../context.ts';
import { compareValues } from '../follow/replaced-values.ts';

/** Undefined also if the caller may not see the stack, which the command then reports. */
export async function formerOriginOf(api: ApiCaller, stack: string): Promise<FormerOrigin | undefined> {
  if (!(await clusterSupports(api, 'stackOrigins'))) return undefined;
  try {
    return (await api.call('stack.formerOrigin', { stack })) ?? undefined;
  } catch (error) {
    if (hasCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  }
}

/** The passwords that removed services would come back with, and that their data did not have. */
export function changedOnReturn(
  former: FormerOrigin | undefined,
  deployed: readonly ServiceSpec[],
  planned: readonly ServiceSpec[],
  secrets: readonly SecretSpec[],
): string[] {
  if (former === undefined) return [];
  const returns = ({ name }: ServiceSpec): boolean =>
    former.services.some(({ service }) => service === name) && !deployed.some((one) => one.name === name);
  return changedSince(former.credentials, deployed.length === 0 ? planned : planned.filter(returns), secrets);
}

/** What a stack followed until it was taken down. Its values outlast `down` too, also without a volume. */
export async function formerlyFollowed(
  api: ApiConnection,
  stack: string,
  former: FormerOrigin | undefined,
): Promise<DeployedFrom | undefined> {
  return former === undefined ? (await compareValues(api, stack, {})).followed : former.followed;
}

/** The same in the terms of a checkout, which has no default branch, and names its default files. */
export function asCheckout(
  { ref, composeFiles = [], envFiles = [] }: DeployedFrom,
  here: DeployedFrom,
): DeployedFrom {
  const isDefault = (name: string): boolean => [...DEFAULT_FILES, ...OVERRIDE_FILES].includes(name);
  return {
    ...(ref?.branch && { ref }),
    ...((composeFiles.length > 0 || !here.composeFiles?.every(isDefault)) && { composeFiles }),
    // A checkout also names the files that gave the stack its values.
    ...(!envFiles.every((name) => here.envFiles?.includes(name)) && { envFiles }),
  };
}
