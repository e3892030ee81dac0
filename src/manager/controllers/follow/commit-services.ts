/** The services of a commit, which its files define, or which follow from its Kubernetes manifests. */
import { assertDefined } from '../../../base/assert.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import { withChoices } from '../../../model/stack/manifests.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { LoadedCommit } from '../../calls/repositories.ts';
import type { DeploymentRequest } from '../stacks/request.ts';
import { planStack } from '../stacks/methods.ts';

/** Warnings are stored in the cluster's state. */
const WARNING_LENGTH_MAX = 500;

export interface CommitServices {
  readonly services: readonly ServiceSpec[];
  readonly warnings: readonly string[];
  /** What to apply once their images are pinned. */
  withServices(pinned: readonly ServiceSpec[]): Pick<StackTarget, 'definition' | 'manifests'>;
}

/** Throws if the commit cannot be deployed. */
export async function servicesOfCommit(
  context: FollowContext,
  target: Omit<DeploymentRequest, 'definition'>,
  loaded: LoadedCommit,
  isStrict: boolean,
): Promise<CommitServices> {
  if (loaded.definition !== null) {
    const { definition, warnings } = loaded;
    const withServices: CommitServices['withServices'] = (services) => ({
      definition: { ...definition, services },
    });
    return { services: definition.services, warnings, withServices };
  }
  const given = loaded.manifests;
  const { manifests } = await planStack(context, { ...target, definition: null, manifests: given });
  const { workloads, warnings: all } = assertDefined(manifests, 'a plan of manifests has their outcome');
  const warnings = all
    .filter(({ isNotApplicable }) => isNotApplicable !== true)
    .map(({ file, line, key, message }) =>
      `${file}:${line}: ${key}: ${message}`.slice(0, WARNING_LENGTH_MAX),
    );
  if (isStrict && warnings.length > 0)
    throw new SwarmdError('COMPOSE', warnings.map((text) => `${text} (refused by --strict)`).join('\n'));
  return {
    services: workloads.map(({ spec }) => spec),
    warnings,
    withServices: (pinned) => ({ definition: null, manifests: withChoices({ given, workloads }, pinned) }),
  };
}
