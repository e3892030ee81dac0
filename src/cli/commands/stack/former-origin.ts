/** Reads where a removed stack came from, for as long as its volumes remain (ADR 174). */
import { hasCode } from '../../../base/errors.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import type { FormerOrigin } from '../../../model/stack/objects.ts';
import { clusterLevel } from '../../../projects/level.ts';
import type { ApiCaller } from '../../../projects/ports.ts';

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
