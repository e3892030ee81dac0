/** Says why a node fails one of the scheduler's filters, and what helps. */
import { shellWord } from '../../../base/shell-word.ts';
import type { NodeRefusal } from '../../../model/forecast.ts';
import { abandonAdvice, localVolumes } from '../../../model/placement/local-volumes.ts';
import { type ClusterNode, isNodeReady, STACK_LABEL, type Task } from '../../../model/objects.ts';
import { resourceClaim } from '../../../model/placement/resource-claims.ts';
import { allMounts } from '../../../model/pod.ts';
import { activateCommand } from '../../../model/summary/node.ts';
import { formatOfTask, pruneAdvice, settingName } from '../../../model/workload/format-advice.ts';
import { holdsPlace } from '../../../model/task-state.ts';
import { LEAVE_ANONYMOUS_ADVICE, PIN } from '../../../model/stack/project.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { type Filter, volumeNames } from '../scheduler/filters.ts';
import { hostPortKeys, tasksOf, type NodeInfo } from '../scheduler/node-info.ts';
import type { StateView } from '../../state/view.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';

type Detail = Pick<NodeRefusal, 'reason' | 'help'>;

/** Describes why this node fails the filter. Falls back to the filter's generic explanation. */
export function refusalDetail(
  view: StateView,
  filter: Filter,
  task: Task,
  info: NodeInfo,
  reason = '',
): Detail {
  const { placement } = task.spec;
  const format = formatOfTask(task);
  const { hostname } = info.node.description;
  switch (filter.name) {
    case 'ready':
      return unavailable(info.node);
    case 'pods':
      return {
        reason: 'has a swarmd that is too old for these init containers and sidecars',
        help: 'upgrade swarmd there',
      };
    case 'runtime':
      return {
        reason: `has no ${task.spec.runtime} runtime`,
        help:
          task.spec.runtime === 'docker'
            ? 'start a Docker Engine there, or use the process runtime for the service'
            : 'start the process runtime on the node',
      };
    case 'settings':
      return { reason, help: 'upgrade swarmd there' };
    case 'engine-runtime':
      return {
        reason: `has no engine runtime ${task.spec.engineRuntime}`,
        help: "install it there, and add it to `runtimes` in the engine's daemon.json",
      };
    case 'resources':
      return shortOf(task, info);
    case 'constraints':
      return unmetConstraints(view, task, info.node);
    case 'taints':
      return {
        reason,
        help: `tolerate the taint with ${settingName(format, 'tolerations')}, or remove it from ${hostname} with "swarmd node update --taint-rm"`,
      };
    case 'replica-limit':
    case 'spread-limit':
      return { reason, help: 'relax the limit, or add nodes with other values of the label' };
    case 'platform': {
      const { os, architecture } = info.node.description.platform;
      return { reason: `is ${os}/${architecture}`, help: 'use an image built for this platform' };
    }
    case 'host-port':
      return takenHostPorts(view, task, info);
    case 'affinity':
      return {
        reason: 'violates a required affinity or anti-affinity',
        help: 'change the affinities of the services, or add nodes',
      };
    case 'volumes':
      return {
        reason: `has no data of volume ${volumeNames(task)}`,
        help:
          localVolumes(task).length === 0
            ? LEAVE_ANONYMOUS_ADVICE
            : `let the task run on the node that has it; ${abandonAdvice([...new Set(localVolumes(task).map(({ name }) => name))])}`,
      };
    case 'max-replicas':
      return {
        reason: `has ${tasksOf(info, task.serviceId)} of at most ${placement.maxReplicasPerNode} tasks`,
        help:
          format === 'kubernetes'
            ? 'add nodes, or lower replicas'
            : `raise ${settingName(format, 'replicasPerNode')}, or add nodes`,
      };
    default:
      return { reason: filter.explain(1, task), help: '' };
  }
}

function unmetConstraints(view: StateView, task: Task, node: ClusterNode): Detail {
  const broken = requiredOf(task).flatMap(({ holds, text }) => (holds(node) ? [] : text));
  const [only, other] = broken;
  const home =
    other === undefined && only?.startsWith(PIN) ? view.get('node', only.slice(PIN.length)) : undefined;
  // `up` adds this constraint, so the user would not find it in the file.
  if (home !== undefined && traitsOf(task.serviceAnnotations).pinFollowsData) {
    const { hostname } = home.description;
    const data = [
      ...new Set(
        allMounts(task.spec).flatMap((one) =>
          one.type === 'volume' || one.type === 'bind' ? one.target : [],
        ),
      ),
    ];
    const files = data.length === 0 ? '' : `, which has its files in ${data.join(', ')}`;
    return {
      reason: `is not ${hostname}: all tasks of the service stay on that node${files}`,
      help: `keep ${hostname} available; tasks on different nodes cannot share local files`,
    };
  }
  const format = formatOfTask(task);
  const change = `change the constraint${format === 'command' ? '' : ` in ${settingName(format, 'constraints')}`}`;
  const labels = broken.map((text) => LABEL_CONSTRAINT.exec(text)?.slice(1).join('='));
  const flags = labels.every((one) => one !== undefined)
    ? `${labels.map((one) => `--label-add ${shellWord(one)}`).join(' ')} ${shellWord(node.description.hostname)}`
    : '--label-add';
  return {
    reason: `does not meet ${broken.map((text) => withHostnames(view, text)).join(', ')}`,
    help: broken.every((text) => /node\.labels\./i.test(text))
      ? `${change}, or label the node with "swarmd node update ${flags}"`
      : `make a node that meets the constraint available, or ${change}`,
  };
}

const LABEL_CONSTRAINT = /^\s*node\.labels\.([\w./-]+)\s*==\s*([\w.-]+)\s*$/i;

/** The constraint with host names for the ids of the nodes that the cluster has. */
function withHostnames(view: StateView, constraint: string): string {
  return constraint.replace(/node\.id(\s*[=!]=\s*)(\w+)/gi, (whole, operator: string, id: string) => {
    const node = view.get('node', id);
    return node === undefined ? whole : `node.hostname${operator}${node.description.hostname}`;
  });
}

function takenHostPorts(view: StateView, task: Task, info: NodeInfo): Detail {
  const taken = hostPortKeys(task).filter((key) => info.hostPorts.has(key));
  const stack = task.serviceAnnotations.labels[STACK_LABEL];
  // After a rename, the service of the former name still has the port.
  const sibling = [...view.tasksOfNode(info.node.id)].find(
    (other) =>
      stack !== undefined &&
      other.serviceAnnotations.labels[STACK_LABEL] === stack &&
      other.serviceId !== task.serviceId &&
      holdsPlace(other) &&
      hostPortKeys(other).some((key) => taken.includes(key)),
  )?.serviceAnnotations.name;
  const reason = `host port ${taken.join(', ')} in use`;
  if (sibling === undefined) return { reason, help: 'publish another port, or publish it in ingress mode' };
  return {
    reason: `${reason} by ${sibling}`,
    help: `if ${sibling} is no longer in the file, ${pruneAdvice(formatOfTask(task))}; otherwise publish another port`,
  };
}

function unavailable(node: ClusterNode): Detail {
  if (node.status.state === 'disconnected')
    return { reason: 'is restarting', help: 'wait until its daemon is back' };
  if (!isNodeReady(node))
    return { reason: `is ${node.status.state}`, help: 'bring the node back, or remove it' };
  return {
    reason: `availability is ${node.spec.availability}`,
    help: activateCommand(node.description.hostname),
  };
}

function shortOf(task: Task, info: NodeInfo): Detail {
  const claim = resourceClaim(task);
  const { available } = info;
  const short: string[] = [];
  if (claim.nanoCpus > available.nanoCpus)
    short.push(`${claim.nanoCpus / 1e9} CPU wanted, ${Math.max(0, available.nanoCpus) / 1e9} free`);
  if (claim.memoryBytes > available.memoryBytes) {
    const mebibytes = (bytes: number): number => Math.floor(Math.max(0, bytes) / 1024 ** 2);
    short.push(
      `${mebibytes(claim.memoryBytes)} MiB wanted, ${mebibytes(available.memoryBytes)} MiB of memory free`,
    );
  }
  for (const [kind, count] of claim.generic) {
    const free = available.generic.get(kind) ?? 0;
    if (count > free) short.push(`${count} ${kind} wanted, ${free} free`);
  }
  return { reason: short.join('; '), help: 'lower the reservation, stop other tasks there, or add nodes' };
}
