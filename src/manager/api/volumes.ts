/** The API method `volume.abandon`. It runs on the leader. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import { releaseClaims } from '../replacement/claims.ts';
import { planAbandonment } from '../scheduler/volume-abandon.ts';
import type { Action } from '../state/actions.ts';
import { commitLatest } from './commit.ts';
import type { ApiContext } from './context.ts';

export async function abandonVolume(
  context: ApiContext,
  { name, node }: ApiParams<'volume.abandon'>,
  signal: AbortSignal,
): Promise<null> {
  const build = (): readonly Action[] => {
    const plan = planAbandonment(context.view, name, node);
    if (!plan.ok) throw new SwarmdError('FAILED_PRECONDITION', plan.reason);
    const actions = [...plan.value, ...releaseClaims(context.view, name, node, context.nowMs())];
    if (actions.length > 0) return actions;
    throw new SwarmdError(
      'NOT_FOUND',
      `no data of volume ${name} is recorded${node === null ? '' : ` on node ${node}`}; "swarmd service ps" names the volume that a task waits for`,
    );
  };
  await commitLatest(context, build, signal);
  return null;
}
