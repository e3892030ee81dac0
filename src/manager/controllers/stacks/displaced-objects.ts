/**
 * A definition, as from a compose file or a client of 0.2.0, for a stack with stored Kubernetes objects.
 * Invariant: no object stays whose next derivation would undo the deployment.
 */
import { undeployable } from '../../../stacks/plan/diff.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { type Deployment, prepareDeployment } from './deployment.ts';
import type { DeploymentContext, DeploymentRequest } from './request.ts';
import { objectRelease } from '../kubernetes/claims/removal.ts';

/** Like {@link prepareDeployment}. If it changes a derived service, the objects from files are forgotten. */
export function prepareDefinition(context: DeploymentContext, request: DeploymentRequest): Deployment {
  const { stack, definition } = request;
  const deployment = prepareDeployment(context, request);
  if (definition === null || context.view.count('kubernetesObject') === 0) return deployment;
  const index = context.view.derived(kubernetesIndex);
  const owners = deployment.plan.changes.flatMap(({ kind, name, action }) =>
    kind === 'service' && action !== 'keep' ? (index.ownerOf(name) ?? []) : [],
  );
  if (owners.length === 0) return deployment;
  const problems = owners
    .filter(({ fromFiles }) => fromFiles === undefined)
    .map(
      ({ service, kind, name }) =>
        `service ${service} follows the ${kind} ${name}; change or delete that with kubectl or Helm`,
    );
  if (problems.length > 0) throw undeployable(stack, problems);
  const removals = index.ofStack(stack).filter(({ fromFiles }) => fromFiles !== undefined);
  const whole = prepareDeployment(context, {
    ...request,
    with: {
      stack: {},
      rescaled: new Set(),
      objectActions: () => removals.flatMap((one) => objectRelease(context.view, one)),
    },
  });
  const warning = `this changes services that came from Kubernetes manifests, so stack ${stack} forgets the objects of its files; to store them again, deploy all manifests with swarmd 0.3 or later`;
  const warned = (plan: StackChanges): StackChanges => ({ ...plan, warnings: [...plan.warnings, warning] });
  return { ...whole, plan: warned(whole.plan), applied: () => warned(whole.applied()) };
}
