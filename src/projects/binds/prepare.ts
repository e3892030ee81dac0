/**
 * Prepares the sources of a stack's bind mounts. Compose creates a missing directory, whereas a task is rejected.
 *
 * The directory is created here and not by the nodes: that changes no spec, so no service restarts, and a node that
 * lacks the data does not start the task on an empty directory.
 */
import { errorMessage } from '../../base/errors.ts';
import { isOfProject, pinsOf } from '../../model/stack/project.ts';
import { isTemplate } from '../../model/task-template.ts';
import type { StackBind } from '../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { statTarget } from '../files.ts';
import type { Planner, ProjectFiles } from '../ports.ts';

/**
 * Creates missing directories on this machine: relative ones, and all of a project's services that stay here. Warns
 * about sources that a task may not find.
 */
export async function prepareBinds(
  planner: Planner,
  { binds, services }: Pick<StackPlan, 'binds' | 'services'>,
  isDryRun: boolean,
): Promise<void> {
  const { api, files, onNode } = planner;
  const checked = binds.filter(({ source }) => !isTemplate(source));
  if (checked.length === 0) return;
  const warn = ({ origin }: StackBind, text: string): void => planner.report('warning', `${origin}: ${text}`);
  if (onNode === undefined) {
    for (const bind of checked.filter(({ isRelative }) => isRelative))
      warn(
        bind,
        `${bind.source} is a path of this machine, and must exist on the node that runs the task. To send the files, deploy with "swarmd up"`,
      );
    return;
  }
  const nodes = (await api.call('node.list', {})).length;
  const onOneNode = new Set(
    services
      .filter(({ task }) => task.placement.constraints.some((one) => ONE_NODE.test(one)))
      .map(({ name }) => name),
  );
  const ofProject = services.filter(isOfProject);
  const here = ofProject.length === 0 ? '' : (await api.call('info', {})).nodeId;
  const staying = new Set(ofProject.filter((spec) => pinsOf(spec).includes(here)).map(({ name }) => name));
  for (const bind of checked) {
    const { source, isRelative, isCreated } = bind;
    if (isRelative && nodes > 1 && !onOneNode.has(bind.service))
      warn(
        bind,
        `${source} is a path of this machine, but the cluster has ${nodes} nodes; keep the service here with a constraint on node.hostname`,
      );
    if (!isMissing(files, source)) continue;
    // A directory in the place of a socket would keep its program from starting.
    const isHere = isRelative || (staying.has(bind.service) && !source.endsWith('.sock'));
    if (isHere && isCreated) {
      const problem = isDryRun ? null : createDirectory(planner, source);
      if (problem !== null) warn(bind, problem);
    } else if ((isHere || nodes === 1) && !bind.isCreatedByNode)
      warn(
        bind,
        `${source} does not exist, so the task will be rejected; ${source.endsWith('.sock') ? 'start the program that listens there' : 'create it'}`,
      );
  }
}

const ONE_NODE = /^\s*node\.(?:id|hostname)\s*==/;

/** Returns why it failed, or null. */
function createDirectory(planner: Planner, path: string): string | null {
  try {
    planner.onNode?.createDirectory(path);
  } catch (error) {
    return `cannot create ${path}: ${errorMessage(error)}`;
  }
  planner.report('progress', `Created directory ${path}`);
  return null;
}

/** False for a path that this user may not look at, which the engine may still find. */
function isMissing(files: ProjectFiles, path: string): boolean {
  try {
    return statTarget(files, path) === undefined;
  } catch {
    return false;
  }
}
