/** Why a call cannot be forwarded: there is no leader, or it runs an older version. */
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { parseParams } from '../../../model/validation/api-params.ts';
import { parseServiceSpec } from '../../../model/validation/service.ts';
import { unsupportedPart } from '../../../model/unsupported.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import type { ApiMethod } from '../../../model/api.ts';

/** The error for a cluster without a leader. Its details give the number of voters and the quorum. */
export function noLeaderError({ members, memberId }: RaftStatus): SwarmdError {
  const voters = members.filter((member) => member.voter).length;
  const needed = Math.floor(voters / 2) + 1;
  if (!members.some((member) => member.id === memberId)) {
    return new SwarmdError(
      'NO_LEADER',
      'this manager is not a member of the Raft cluster; wait until the leader has added it, or try another manager',
      { details: { voters, needed } },
    );
  }
  return new SwarmdError(
    'NO_LEADER',
    `The swarm does not have a leader: ${needed} of ${voters} managers must be up and reach one another. Start the managers that are down, or check the network between them`,
    { details: { voters, needed } },
  );
}

/**
 * Translates the leader's error for a forwarded call. During an upgrade, an older leader may reject something that this
 * version supports; the error then advises upgrading rather than blaming the input.
 */
export function translateLeaderError(error: unknown, method: ApiMethod, params: unknown): unknown {
  const unsupported = unsupportedPart(error);
  if (unsupported === null || !isSupportedLocally(method, params)) return error;
  return new SwarmdError(
    'FAILED_PRECONDITION',
    `the leader runs an older version that does not support this request; upgrade all managers, then try again (leader's error: ${errorMessage(error)})`,
    { details: { unsupported }, cause: error },
  );
}

function isSupportedLocally(method: ApiMethod, params: unknown): boolean {
  try {
    const { spec, services } = parseParams(method, params) as {
      readonly spec?: unknown;
      readonly services?: readonly { readonly spec?: unknown }[];
    };
    if (method === 'service.deploy') return services?.every((one) => parseServiceSpec(one.spec).ok) === true;
    return (method !== 'service.create' && method !== 'service.update') || parseServiceSpec(spec).ok;
  } catch {
    return false;
  }
}
