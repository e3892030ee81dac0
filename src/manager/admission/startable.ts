/**
 * Refuses a spec whose tasks cannot start. This check holds for every caller.
 * Invariants:
 * - Only a task spec that the change brings into use or promotes is checked, so scaling and ending a trial always pass.
 * - A node, an image or a provider may still come. Only a service with running tasks must not wait for one.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import { awaitsPromotion } from '../../model/canary/status.ts';
import { clusterDigest, clusterDigestsOf, UNKNOWN_DIGEST } from '../../model/images/reference.ts';
import type { NodeDescription, Service } from '../../model/objects.ts';
import { constraintsHold } from '../../model/placement/constraint.ts';
import { executablePlatforms, platformProblem } from '../../model/placement/platform.ts';
import { requiredConstraints } from '../../model/placement/requirements.ts';
import { providerNames } from '../../model/placement/sharing.ts';
import { containersOf } from '../../model/pod.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { isServing } from '../../model/task-state.ts';
import { taskSpecOf } from '../../model/workload/identity.ts';
import { missingReference } from '../state/missing-references.ts';
import { sharerIndex } from '../state/sharer-index.ts';
import type { Proposal } from './proposal.ts';
import { ProposedState } from './proposed-state.ts';

export function refuseUnstartable({ view, changes, isPreview = false }: Proposal): SwarmdError | null {
  let state: ProposedState | undefined;
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before === null || after === null || !rollsOut(before, after)) continue;
    state ??= new ProposedState(view, changes);
    const problem = startProblem(state, after, isPreview);
    if (problem === null) continue;
    const { name } = after.spec;
    return new SwarmdError(
      'FAILED_PRECONDITION',
      `new tasks of service ${name} could not start: ${problem}`,
      {
        details: { reason: 'cannot-start', service: name },
      },
    );
  }
  return null;
}

function rollsOut(before: Service, after: Service): boolean {
  if (awaitsPromotion(before) && after.canaryStatus?.state === 'promoted') return true;
  if (deepEqual(before.spec.task, after.spec.task)) return false;
  return !taskSpecsInUse(before).some((task) => deepEqual(task, taskSpecOf(after.spec)));
}

function startProblem(
  state: ProposedState,
  { id, spec: { name, task, mode } }: Service,
  isPreview: boolean,
): string | null {
  const missing = missingReference(state, task);
  if (missing !== null) return `its ${missing} was removed; update the service with one that exists`;
  const serving = [...state.view.tasksOfService(id)].filter(isServing);
  if (serving.length === 0 || (mode.kind === 'replicated' && mode.replicas === 0)) return null;
  const running = new Set([...new Set(serving.map(({ spec }) => spec))].flatMap(clusterDigestsOf));
  // The command would build or share this image first.
  if (isPreview) running.add(UNKNOWN_DIGEST);
  return sharingProblem(state, name, task) ?? imageProblem(state, task, running);
}

function sharingProblem(state: ProposedState, name: string, task: TaskSpec): string | null {
  const taskOf = (service: string): TaskSpec | undefined =>
    state
      .services()
      .get(service)
      ?.find(({ pendingDelete }) => !pendingDelete)?.spec.task;
  for (const provider of providerNames(task)) {
    const runtime = taskOf(provider)?.runtime;
    if (runtime === undefined)
      return `it shares with service ${provider}, which does not exist; create that first`;
    if (runtime === 'process')
      return `it shares with service ${provider}, which is a process; only containers share`;
  }
  if (task.runtime !== 'process') return null;
  const sharer = state.view
    .derived(sharerIndex)
    .sharersOf(name)
    .find(({ spec }) => providerNames(taskOf(spec.name) ?? {}).includes(name));
  return sharer === undefined
    ? null
    : `service ${sharer.spec.name} shares with it, and only containers share; change that first`;
}

/** @param running the digests of the cluster images that the service runs now. */
function imageProblem(state: ProposedState, task: TaskSpec, running: ReadonlySet<string>): string | null {
  const added = clusterDigestsOf(task).filter((digest) => !running.has(digest));
  if (added.length + task.placement.platforms.length === 0) return null;
  const nodes = candidateNodes(state, task);
  const offered = nodes.map(({ platform }) => platform);
  // A foreign image that runs shows an emulator that the nodes may not report.
  const emulated = [...running].flatMap((digest) => state.get('image', digest)?.platform ?? []);
  const executed = new Set(containersOf(task).map(({ image }) => clusterDigest(image)));
  for (const digest of added) {
    const image = state.get('image', digest);
    if (image?.holders.some((id) => (state.get('node', id)?.status.state ?? 'down') !== 'down') !== true)
      return `no node that is up has the image ${image?.pushedAs ?? digest}; push it again`;
    const problem = executed.has(digest)
      ? platformProblem([image.platform], offered, [...nodes.flatMap(executablePlatforms), ...emulated])
      : null;
    if (problem !== null) return `the image ${image.pushedAs} ${problem}`;
  }
  const problem = platformProblem(task.placement.platforms, offered);
  return problem === null ? null : `its image ${problem}`;
}

/** The nodes that meet the constraints, or all if none does: labels are easily added. */
function candidateNodes({ view }: ProposedState, { placement }: TaskSpec): NodeDescription[] {
  const constraints = requiredConstraints(placement);
  const nodes = [...view.all('node')];
  const allowed = nodes.filter((node) => constraints.ok && constraintsHold(constraints.value, node));
  return (allowed.length > 0 ? allowed : nodes).map(({ description }) => description);
}
