/** The API methods of quotas. */
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { stackPatternProblem } from '../../model/access/caller.ts';
import {
  patternsOverlap,
  type Quota,
  quotaResources,
  QUOTAS_MAX,
  type QuotaView,
} from '../../model/access/quota.ts';
import type { ApiParams } from '../../model/api.ts';
import { NEW_META } from '../../model/meta.ts';
import { commit, commitLatest } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import type { Action } from '../state/actions.ts';
import { quotaUsage } from '../admission/quotas/usage.ts';
import type { Handlers } from './handler.ts';

async function setQuota(
  context: ApiContext,
  params: ApiParams<'quota.set'>,
  signal: AbortSignal,
): Promise<QuotaView> {
  const { view } = context;
  const object = parseQuota(params);
  const build = (): Action[] => {
    const current = view.get('quota', object.id);
    if (current !== undefined)
      return [{ kind: 'update', table: 'quota', object, expect: current.meta.version }];
    if (view.count('quota') >= QUOTAS_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `a cluster has at most ${QUOTAS_MAX} quotas; remove one first`,
      );
    return [{ kind: 'create', table: 'quota', object }];
  };
  await commitLatest(context, build, signal);
  return view.derived(quotaUsage).viewOf(view.get('quota', object.id) ?? object);
}

function parseQuota({ pattern, ...limits }: ApiParams<'quota.set'>): Quota {
  const invalid = (message: string): SwarmdError => invalidArgument(message);
  const problem = stackPatternProblem(pattern);
  if (problem !== null) throw invalid(problem);
  const given = quotaResources.filter((resource) => limits[resource] !== undefined);
  if (given.length === 0) throw invalid('a quota needs a limit on tasks, CPUs or memory');
  const bad = given.find(
    (resource) => !Number.isSafeInteger(limits[resource]) || Number(limits[resource]) < 0,
  );
  if (bad !== undefined) throw invalid(`parameter ${bad} of quota.set must be a whole number of 0 or more`);
  return { id: pattern, meta: NEW_META, limits };
}

function listQuotas({ view, caller: { stacks } }: ApiContext): QuotaView[] {
  return [...view.all('quota')]
    .filter(({ id }) => stacks === null || stacks.some((pattern) => patternsOverlap(pattern, id)))
    .map((quota) => view.derived(quotaUsage).viewOf(quota));
}

async function removeQuota(
  context: ApiContext,
  { pattern }: ApiParams<'quota.remove'>,
  signal: AbortSignal,
): Promise<null> {
  if (context.view.get('quota', pattern) === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `quota ${pattern} not found; give its pattern as swarmd quota ls shows it`,
    );
  await commit(context, [{ kind: 'delete', table: 'quota', id: pattern, expect: null }], signal);
  return null;
}

export const quotaHandlers = {
  'quota.set': { run: setQuota, visibility: 'closed' },
  'quota.list': { run: listQuotas, visibility: 'self-filtered' },
  'quota.remove': { run: removeQuota, visibility: 'closed', repeated: null },
} satisfies Handlers;
