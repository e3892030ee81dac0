/** The API methods that list and change the values of a followed project, and that read its name. */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import { repositoryName } from '../../../model/follow/git-names.ts';
import { changeValues, NO_VALUES, valueNames } from '../../../model/follow/values.ts';
import { parseValuesChange } from '../../../model/validation/source-values.ts';
import { parseSourceSpec } from '../../../model/validation/source.ts';
import { admitSource, delegationOf } from '../../admission/confinement.ts';
import { commit } from '../../calls/commit.ts';
import type { ApiContext, FollowContext } from '../../calls/context.ts';
import { required } from '../../calls/required.ts';
import { putProblem } from '../../records/stacks/attempts.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { remoteOf, repositoriesOf } from './commit-request.ts';
import { findSource, isUndone, runningCommit } from './source-view.ts';
import { orThrow, recordAttempt } from './sources.ts';
import { compareValues, keptValues, nextValues, valueActions, valuesVersion } from './values.ts';

/** Values outlast `stack unfollow` and `down`. */
export function listValues(
  { view, caller }: Pick<ApiContext, 'view' | 'caller'>,
  { stack, values }: ApiParams<'source.values'>,
): ApiResult<'source.values'> {
  if (valuesVersion(view, stack) === '' && view.get('source', stack) === undefined)
    throw new SwarmdError(
      'NOT_FOUND',
      `stack ${stack} follows no repository; give the first values to "swarmd up --follow", with the same flags`,
    );
  const names = valueNames(keptValues(view, stack));
  if (values === undefined) return names;
  // An admin may change the values of anybody's source.
  const by = delegationOf(caller).by ?? view.get('source', stack)?.by;
  return { ...names, comparison: compareValues(view, stack, by, values) };
}

/** The next poll sees that the values have changed, and deploys the latest commit again. After a rollback, the commit that runs gets them. */
export async function setValues(
  context: FollowContext,
  { stack, values: change, redeploy = false }: ApiParams<'source.setValues'>,
  signal: AbortSignal,
): Promise<ApiResult<'source.setValues'>> {
  const { view, caller } = context;
  const source = findSource(view, stack);
  const { spec, by } = source;
  if (spec.project === undefined)
    throw failedPrecondition(`stack ${stack} keeps no values, because "swarmd up --follow" did not start it`);
  // Before the values are compared, so that the outcome confirms no guess.
  if (by === undefined && caller.role !== 'admin')
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `an admin set the source of stack ${stack}, so only an admin can change its values`,
    );
  // The commit may have a migration that destroyed data. After an automatic rollback, a value may be the fix.
  const staysUndone = !redeploy && isUndone(view, stack);
  const running =
    staysUndone && clusterSupports(view, 'followedValues') ? runningCommit(view, stack) : undefined;
  if (staysUndone && running === undefined)
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `the latest commit of stack ${stack} was undone, and a new value would deploy it again; push a fix first, or add --redeploy`,
      { details: { reason: 'undone' } },
    );
  const values = nextValues(view, stack, by, change);
  const actions = valueActions(context, source, values);
  if (running !== undefined) {
    const version = actions.find((one) => one.kind === 'create')?.object.id ?? valuesVersion(view, stack);
    const undone = source.applied.id;
    actions.push(
      ...putProblem(view, source, undefined),
      ...recordAttempt(context, stack, running, (one) => ({ ...one, values: version, undone })),
    );
  }
  if (actions.length > 0) await commit(context, actions, signal);
  return valueNames(values);
}

/** The name that the latest commit gives its project. The caller needs the rights for the repository's name. */
export async function readProjectName(
  context: FollowContext,
  { spec: given, values: change = {} }: ApiParams<'source.name'>,
  signal: AbortSignal,
): Promise<string> {
  const spec = required(parseSourceSpec(given));
  const values = changeValues(NO_VALUES, required(parseValuesChange(change)));
  const fallback = repositoryName(spec.url);
  admitSource(context.view, context.caller, fallback, spec);
  const remote = { ...orThrow(remoteOf(context.view, spec)), isProject: true, values };
  // This names a missing branch more plainly than a fetch does.
  orThrow(await repositoriesOf(context).head(remote, signal));
  return orThrow(await repositoriesOf(context).load(remote, '', null, signal)).definition?.name ?? fallback;
}
