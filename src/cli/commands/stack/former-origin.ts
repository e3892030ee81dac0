/** Reads where the data in a stack's volumes came from, which outlasts the stack's services (ADR 174). */
import { hasCode } from '../../../base/errors.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { FormerOrigin } from '../../../model/stack/objects.ts';
import { clusterLevel } from '../../../projects/level.ts';
import type { ApiCaller } from '../../../projects/ports.ts';
import { changedSince } from '../../../stacks/plan/credential-marks.ts';

/** Undefined also if the caller may not see the stack, which the command then reports. */
export async function formerOriginOf(api: ApiCaller, stack: string): Promise<FormerOrigin | undefined> {
  if ((await clusterLevel(api)) < LEVEL_0_5) return undefined;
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
): string[] {
  if (former === undefined) return [];
  const returns = ({ name }: ServiceSpec): boolean =>
    former.services.some(({ service }) => service === name) && !deployed.some((one) => one.name === name);
  return changedSince(former.credentials, deployed.length === 0 ? planned : planned.filter(returns));
}
