/**
 * Prepares a service that a followed stack does not deploy, such as one of an inactive profile, for `compose run` (ADR 173).
 * Invariants:
 * - It changes no service, and makes no revision.
 * - It has the rights of the caller, and at most those of a non-admin who set the source.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { SourceJob } from '../../../model/follow/api.ts';
import { problemText, shortCommit } from '../../../model/follow/source.ts';
import { NO_VALUES } from '../../../model/follow/values.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { withoutSharedFiles } from '../../../model/stack/sent-files.ts';
import { fileIdsOf } from '../../../stacks/plan/file-versions.ts';
import { delegationOf } from '../../admission/confinement.ts';
import { commit } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { deployedServices, objectsOf } from '../../records/stacks/snapshot.ts';
import { prepareDeployment } from '../stacks/deployment.ts';
import { parseTarget, planStack } from '../stacks/methods.ts';
import { admittedRemote } from './commit-request.ts';
import { loadSource } from './project.ts';
import { findSource, runningCommit } from './source-view.ts';
import { orThrow } from './sources.ts';
import { storedValues } from './values.ts';

export async function prepareJob(
  context: FollowContext,
  { stack, service: key }: ApiParams<'source.job'>,
  signal: AbortSignal,
): Promise<SourceJob> {
  const { view, caller } = context;
  const source = findSource(view, stack);
  const values = storedValues(view, stack, source.by);
  const isForeign = source.by === undefined && caller.role !== 'admin';
  if (isForeign && !deepEqual(values, NO_VALUES))
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `stack ${stack} deploys no service ${key}. An admin set its source, so only an admin can give its values to a service of an inactive profile`,
    );
  const at = runningCommit(view, stack);
  if (at === undefined)
    throw failedPrecondition(
      `stack ${stack} runs no commit that it still knows; to deploy the latest commit: swarmd stack sync --force ${stack}`,
    );
  const owner = { ...source, ...delegationOf(caller), ...(isForeign && { registryAuth: {} }) };
  const remote = { ...orThrow(admittedRemote(context, source)), at };
  // With a digest, a build whose inputs are unchanged is not repeated.
  const load = { ancestor: null, appliedDigest: '', values, job: key };
  const loaded = await loadSource(context, owner, remote, load, signal);
  const failure = (reason: string): SwarmdError =>
    failedPrecondition(`cannot run ${key} from commit ${shortCommit(at.id)}: ${reason}`);
  if (!loaded.ok) throw failure(problemText({ ...loaded.reason, commit: '' }));
  const { definition } = loaded.value;
  const spec = definition?.services.find(({ name }) => name === `${stack}_${key}`);
  if (definition === null || spec === undefined) throw failure(`no such service: ${key}`);
  const asOwner = { ...context, caller: owner.by ?? caller };
  return await context.withLocks('all', async () => {
    const running = deployedServices(objectsOf(view, stack)).map((one) => one.spec);
    const own = withoutSharedFiles(spec, running);
    return { commit: at, spec: { ...own, task: await withObjects(asOwner, definition, own, signal) } };
  });
}

/** Creates the networks, secrets and configs that only this service uses. Resolves to its task, with their ids. */
async function withObjects(
  context: FollowContext,
  definition: StackDefinition,
  { routes: _routes, dependsOn: _dependencies, ...spec }: ServiceSpec,
  signal: AbortSignal,
): Promise<TaskSpec> {
  const services = [{ ...spec, endpoint: { ...spec.endpoint, ports: [] } }];
  const target = {
    stack: definition.name,
    definition: { ...definition, services },
    revision: null,
    prune: false,
  };
  await planStack(context, target);
  const created = prepareDeployment(context, parseTarget(target))
    .objectActions()
    .filter((one) => one.kind === 'create');
  const service = created.find((one) => one.table === 'service');
  if (service === undefined)
    throw failedPrecondition(`service ${spec.name} is deployed; run the command again`);
  const { task } = service.object.spec;
  const used = new Set<string>([...fileIdsOf([task]), ...task.networks.map((one) => one.target)]);
  const actions = created.filter(({ object }) => used.has(object.id));
  if (actions.length > 0) await commit(context, actions, signal);
  return task;
}
