/** The API method `source.hook`. A source has no secret, and takes no hook, until someone asks for it. */
import { Buffer } from 'node:buffer';
import type { ApiParams } from '../../../model/api.ts';
import { HOOK_PATH, HOOK_SECRET_PREFIX, type SourceHook } from '../../../model/follow/hook.ts';
import { dashboardOrigins } from '../../../model/routes/dashboard.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { Action } from '../../state/actions.ts';
import { routerConfigOf } from '../../state/ingress-nodes.ts';
import { findSource } from './source-view.ts';

export async function sourceHook(
  context: FollowContext,
  { stack, rotate }: ApiParams<'source.hook'>,
  signal: AbortSignal,
): Promise<SourceHook> {
  const { view, random } = context;
  const build = (): Action[] => {
    const source = findSource(view, stack);
    if (source.hookSecret !== undefined && !rotate) return [];
    const { buffer } = Uint32Array.from({ length: 8 }, () => random.uint32());
    const object = { ...source, hookSecret: HOOK_SECRET_PREFIX + Buffer.from(buffer).toString('base64') };
    return [{ kind: 'update', table: 'source', object, expect: source.meta.version }];
  };
  await context.withLocks([`source ${stack}`], () => commitLatest(context, build, signal));
  const [origin] = dashboardOrigins(routerConfigOf(view));
  const path = HOOK_PATH + stack;
  return {
    url: origin === undefined ? '' : origin + path,
    path,
    secret: findSource(view, stack).hookSecret ?? '',
  };
}
