/**
 * Prepares the sources of a stack's bind mounts. Compose creates a missing directory, whereas a task is rejected.
 *
 * The deployment creates the directory, and not the task: that changes no spec, so no service restarts, and a node that
 * lacks the data does not start the task on an empty directory.
 */
import { errorMessage, hasCode } from '../../base/errors.ts';
import { cleanPath } from '../../model/access/grant.ts';
import { allMounts } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isOfProject, pinsOf } from '../../model/stack/project.ts';
import { isTemplate } from '../../model/task-template.ts';
import { boundPath } from '../../model/volumes/directories.ts';
import { writtenPath } from '../../model/volumes/written-data.ts';
import type { StackBind } from '../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { statTarget } from '../files.ts';
import { clusterSupports } from '../level.ts';
import type { ProjectFiles, ProjectPorts } from '../ports.ts';

/**
 * Creates missing directories on this machine: relative ones, and all of a project's services that stay here. Other
 * nodes create those of new binds. Warns about sources that a task may not find.
 */
export async function prepareBinds(
  ports: ProjectPorts,
  { name: stack, binds, services }: Pick<StackPlan, 'name' | 'binds' | 'services'>,
  isDryRun: boolean,
): Promise<void> {
  const { api, files, onNode } = ports;
  const checked = binds.filter(({ source }) => !isTemplate(source));
  if (checked.length === 0) return;
  const warn = ({ origin }: StackBind, text: string): void => ports.report('warning', `${origin}: ${text}`);
  const ofProject = services.filter(isOfProject);
  const here = onNode === undefined || ofProject.length === 0 ? '' : (await api.call('info', {})).nodeId;
  if (!isDryRun)
    await createOnNodes(
      ports,
      stack,
      checked,
      ofProject.filter((spec) => pinsOf(spec)[0] !== here),
    );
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
  const staying = new Set(ofProject.filter((spec) => pinsOf(spec).includes(here)).map(({ name }) => name));
  for (const bind of checked) {
    const { source, isRelative, isCreated } = bind;
    if (isRelative && nodes > 1 && !onOneNode.has(bind.service))
      warn(
        bind,
        `${source} is a path of this machine, but the cluster has ${nodes} nodes; keep the service here with a constraint on node.hostname`,
      );
    if (!isMissing(files, source)) continue;
    const isHere = isRelative || (staying.has(bind.service) && !isSocket(source));
    if (isHere && isCreated) {
      const problem = isDryRun ? null : createDirectory(ports, source);
      if (problem !== null) warn(bind, problem);
    } else if ((isHere || nodes === 1) && !bind.isCreatedByNode)
      warn(
        bind,
        `${source} does not exist, so the task will be rejected; ${isSocket(source) ? 'start the program that listens there' : 'create it'}`,
      );
  }
}

/**
 * Has each service's node create the absolute paths that the service writes. A path that the stack binds already is
 * left alone: if it is missing, its data is.
 */
async function createOnNodes(
  ports: ProjectPorts,
  stack: string,
  binds: readonly StackBind[],
  services: readonly ServiceSpec[],
): Promise<void> {
  const { api } = ports;
  const wanted = binds.flatMap(({ service, source, origin, isCreated, isRelative }) => {
    const spec = services.find(({ name }) => name === service);
    if (spec === undefined || !isCreated || isRelative || isSocket(source)) return [];
    const [node, path] = [pinsOf(spec)[0], cleanPath(source)];
    const isWritten = allMounts(spec.task).some((mount) => writtenPath(mount) === path);
    return node !== undefined && isWritten ? { node, path, origin } : [];
  });
  if (wanted.length === 0 || !(await clusterSupports(api, 'lostDirectories'))) return;
  const deployed = await api.call('service.list', { stack });
  const bound = new Set(deployed.flatMap(({ spec }) => allMounts(spec.task).map(boundPath)));
  const added = wanted.filter(({ path }) => !bound.has(path));
  for (const { node, path, origin } of new Map(added.map((one) => [one.node + one.path, one])).values()) {
    try {
      const { isCreated } = await api.call('volume.create-directory', { stack, node, path });
      if (isCreated) ports.report('progress', `Created directory ${path}`);
    } catch (error) {
      ports.interrupt.throwIfAborted();
      // The deployment is refused next, with all the grants that it lacks.
      if (hasCode(error, 'PERMISSION_DENIED')) continue;
      ports.report('warning', `${origin}: ${path} must exist on the node: ${errorMessage(error)}`);
    }
  }
}

/** A directory in the place of a socket would keep its program from starting. */
function isSocket(path: string): boolean {
  return path.endsWith('.sock');
}

const ONE_NODE = /^\s*node\.(?:id|hostname)\s*==/;

/** Returns why it failed, or null. */
function createDirectory(ports: ProjectPorts, path: string): string | null {
  try {
    ports.onNode?.createDirectory(path);
  } catch (error) {
    return `cannot create ${path}: ${errorMessage(error)}`;
  }
  ports.report('progress', `Created directory ${path}`);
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
