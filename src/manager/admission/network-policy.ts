/** Refuses a network policy that would not be enforced. Only what a change adds is checked. */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import { enforcementProblem } from '../../model/network/policy-members.ts';
import type { Service } from '../../model/objects.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { isLive } from '../../model/task-state.ts';
import { isRequired } from '../../model/network/network-policy.ts';
import type { Proposal } from './proposal.ts';
import { ProposedState } from './proposed-state.ts';

export function checkNetworkPolicies({ view, changes }: Proposal): SwarmdError | null {
  let state: ProposedState | undefined;
  for (const { table, before, after } of changes) {
    if (table !== 'service' || after?.spec.networkPolicy === undefined) continue;
    const becomesRequired = isRequired(after.spec.networkPolicy) && !isRequired(before?.spec.networkPolicy);
    const hasNewNetworks = !deepEqual(before?.spec.task.networks, after.spec.task.networks);
    if (!becomesRequired && !hasNewNetworks && before?.spec.networkPolicy !== undefined) continue;
    state ??= new ProposedState(view, changes);
    const problem =
      networkProblem(state, after.spec.task) ?? (becomesRequired ? nodeProblem(state, after) : null);
    if (problem === null) continue;
    const { name } = after.spec;
    return new SwarmdError('FAILED_PRECONDITION', `service ${name}: ${problem}`, {
      details: { service: name },
    });
  }
  return null;
}

function networkProblem(state: ProposedState, { networks }: TaskSpec): string | null {
  for (const { target } of networks) {
    const spec = state.get('network', target)?.spec;
    if (spec !== undefined && spec.driver !== 'overlay')
      return `a network policy applies to overlay networks only, and ${spec.name} is not one; remove the policy or that network`;
  }
  return null;
}

/** A new policy restarts no task, so the scheduler does not get to move those that run. */
function nodeProblem({ view }: ProposedState, { id }: Service): string | null {
  for (const task of view.tasksOfService(id)) {
    const node = isLive(task) ? view.get('node', task.nodeId) : undefined;
    const problem = node === undefined ? null : enforcementProblem(node.description);
    if (problem !== null)
      return `it has a task on node ${node?.description.hostname}, which cannot enforce a network policy: ${problem}; move the task first, or make the policy optional`;
  }
  return null;
}
