/**
 * The rules by which one node may take one task (docs/concepts/placement.md), apart from its volumes' homes.
 */
import type { ClusterNode, Task } from '../../../src/model/objects.ts';
import type { AffinityTerm, Annotations, TaskSpec } from '../../../src/model/spec.ts';
import type { Taint, Toleration } from '../../../src/model/placement/taints.ts';
import { isPlaced, isWanted, nodeOf, serviceOf, slotMates, type State } from './state.ts';

type Rule = (state: State, task: Task, node: ClusterNode) => boolean;

const rules = {
  availability: (state, task, node) =>
    serviceOf(state, task)?.spec.mode.kind === 'global' ? isOpenToGlobal(task.spec, node) : isOpen(node),
  runtime: (_state, { spec }, { description }) => description.runtimes.includes(spec.runtime),
  engineRuntime: (_state, { spec: { engineRuntime } }, { description }) =>
    engineRuntime === undefined || description.engineRuntimes?.includes(engineRuntime) === true,
  platform: (_state, { spec }, node) => hasPlatform(spec, node),
  constraints: (_state, { spec }, node) => meetsConstraints(spec, node),
  taints: (state, { spec }, node) => passesTaints(state, spec, node),
  overlay: hasOverlay,
  resources: hasRoom,
  hostPort: (state, task, node) =>
    !tasksOn(state, node).some((other) => hostPorts(other).some((port) => hostPorts(task).includes(port))),
  perNode: (state, task, node) =>
    countIn(siblings(state, task), state, 'node.id', node) <
    (task.spec.placement.maxReplicasPerNode || Infinity),
  replicaLimit: (state, task, node) =>
    (task.spec.placement.replicaLimits ?? []).every(
      ({ key, max }) => valueOf(key, node) !== '' && countIn(siblings(state, task), state, key, node) < max,
    ),
  spreadLimit: keepsSpread,
  affinity: meetsAffinities,
} satisfies Record<string, Rule>;

export type RuleName = keyof typeof rules;

/** The rules that forbid the node to take the task. */
export function brokenRules(state: State, task: Task, node: ClusterNode): RuleName[] {
  return (Object.keys(rules) as RuleName[]).filter((name) => !rules[name](state, task, node));
}

export function isOpen({ status, spec }: ClusterNode): boolean {
  return status.state === 'ready' && spec.availability === 'active';
}

/** A cordoned node takes the pod of a DaemonSet. */
function isOpenToGlobal({ container }: TaskSpec, node: ClusterNode): boolean {
  const isCordoned = node.status.state === 'ready' && node.spec.availability === 'pause';
  return isOpen(node) || (isCordoned && 'swarmd.namespace' in container.labels);
}

/** The value of a constraint's key; '' for a label that the node lacks. */
function valueOf(key: string, { id, spec, description }: ClusterNode): string {
  if (key.startsWith('node.labels.')) return spec.labels[key.slice('node.labels.'.length)] ?? '';
  const value = { 'node.id': id, 'node.role': spec.role, 'node.hostname': description.hostname }[key];
  if (value === undefined) throw new Error(`the model does not know the key ${key}`);
  return value;
}

export function holds(constraint: string, node: ClusterNode): boolean {
  const [, key = '', operator, value] = /^([\w.]+)(==|!=)(.*)$/.exec(constraint) ?? [];
  return (valueOf(key, node) === value) === (operator === '==');
}

export function meetsConstraints(
  { placement: { constraints, anyOf } }: TaskSpec,
  node: ClusterNode,
): boolean {
  const allHold = (list: readonly string[]): boolean => list.every((one) => holds(one, node));
  return allHold(constraints) && (anyOf?.some(allHold) ?? true);
}

export function hasPlatform({ placement: { platforms } }: TaskSpec, { description }: ClusterNode): boolean {
  const { os, architecture } = description.platform;
  const names = [architecture, { x86_64: 'amd64', aarch64: 'arm64' }[architecture]];
  return platforms.length === 0 || platforms.some((one) => one.os === os && names.includes(one.architecture));
}

function matches(toleration: Toleration, taint: Taint): boolean {
  return (['key', 'value', 'effect'] as const).every(
    (part) => (toleration[part] ?? taint[part]) === taint[part],
  );
}

/** The effects of the node's taints that the task does not tolerate. */
export function taintEffects({ placement: { tolerations = [] } }: TaskSpec, node: ClusterNode): string[] {
  const { taints = [] } = node.spec;
  return taints
    .filter((taint) => !tolerations.some((one) => matches(one, taint)))
    .map(({ effect }) => effect);
}

/** Whether the node's labels and taints let a task stay on it. */
export function suits(spec: TaskSpec, node: ClusterNode): boolean {
  return meetsConstraints(spec, node) && !taintEffects(spec, node).includes('no-execute');
}

function passesTaints({ nodes }: State, spec: TaskSpec, node: ClusterNode): boolean {
  const exclusive = spec.placement.tolerations?.filter((one) => one.exclusive) ?? [];
  const isReserved = ({ spec: { taints = [] } }: ClusterNode): boolean =>
    taints.some((taint) => exclusive.some((one) => matches(one, taint)));
  return (
    taintEffects(spec, node).every((effect) => effect === 'prefer-no-schedule') &&
    (isReserved(node) || !nodes.some(isReserved))
  );
}

/** A node whose overlay is dead gets no task that needs it, unless no other node takes tasks. */
function hasOverlay({ nodes }: State, { spec, endpointSpec }: Task, node: ClusterNode): boolean {
  const isDead = ({ description }: ClusterNode): boolean =>
    description.conditions?.some(({ type }) => type === 'NetworkUnavailable') === true;
  const { ports = [], routedPorts = [], exposed = [] } = endpointSpec ?? {};
  const isEntered =
    ports.some(({ publishMode }) => publishMode === 'ingress') ||
    routedPorts.length > 0 ||
    exposed.some(({ ingress }) => ingress);
  const needsOverlay = spec.networks.length > 0 || (spec.runtime === 'docker' && isEntered);
  return !needsOverlay || !isDead(node) || nodes.filter(isOpen).every(isDead);
}

/** A task keeps its reservations and ports until it has ended, even while it stops. */
function tasksOn({ tasks }: State, { id }: ClusterNode): Task[] {
  return tasks.filter((task) => task.nodeId === id && isPlaced(task));
}

function hasRoom(state: State, task: Task, node: ClusterNode): boolean {
  type Amounts = NonNullable<TaskSpec['resources']['reservations']>;
  const kinds: ((amounts: Amounts) => number | undefined)[] = [
    ({ nanoCpus }) => nanoCpus,
    ({ memoryBytes }) => memoryBytes,
    ...Object.keys(task.spec.resources.reservations?.generic ?? {}).map(
      (kind) => (amounts: Amounts) => amounts.generic?.[kind],
    ),
  ];
  return kinds.every((amountOf) => {
    const reserved = ({ spec }: Task): number => amountOf(spec.resources.reservations ?? {}) ?? 0;
    if (reserved(task) === 0) return true;
    const total = tasksOn(state, node).reduce((sum, other) => sum + reserved(other), reserved(task));
    return total <= (amountOf(node.description.resources) ?? 0);
  });
}

function hostPorts({ endpointPorts }: Task): string[] {
  return endpointPorts
    .filter(({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0)
    .map(({ protocol, publishedPort }) => `${publishedPort}/${protocol}`);
}

/** Limits and affinities count the tasks that have a node and are not stopping. */
function counted({ tasks }: State): Task[] {
  return tasks.filter((task) => isPlaced(task) && isWanted(task));
}

function siblings(state: State, { serviceId }: Task): Task[] {
  return counted(state).filter((other) => other.serviceId === serviceId);
}

/** How many of the tasks are on nodes that have the same value for the key as this one. */
function countIn(tasks: readonly Task[], state: State, key: string, node: ClusterNode): number {
  return tasks.filter((task) => {
    const its = nodeOf(state, task);
    return its !== undefined && valueOf(key, its) === valueOf(key, node);
  }).length;
}

/**
 * The tasks of the service that an update or a drain is about to replace. A spread limit may leave them out.
 */
export function leavingTasks(state: State, task: Task): Task[] {
  // A successor that has failed keeps its desired state until the next attempt takes its place.
  const isComing = (next: Task): boolean => isWanted(next) || next.desiredState === 'ready';
  return siblings(state, task).filter(
    (old) =>
      nodeOf(state, old)?.spec.availability === 'drain' ||
      slotMates(state, old).some((next) => isComing(next) && next.specVersion > old.specVersion),
  );
}

function keepsSpread(state: State, task: Task, node: ClusterNode): boolean {
  return (task.spec.placement.spreadLimits ?? []).every(({ key, maxSkew, minDomains = 1, ignoreEmpty }) => {
    const count = (one: ClusterNode): number => countIn(siblings(state, task), state, key, one);
    const isEligible = (one: ClusterNode): boolean =>
      (['availability', 'runtime', 'platform', 'constraints', 'taints', 'overlay'] as const).every((name) =>
        rules[name](state, task, one),
      );
    const labelled = state.nodes.filter((one) => valueOf(key, one) !== '');
    const awaited = labelled.filter((one) => isEligible(one) && !(ignoreEmpty && count(one) === 0));
    const known = [...awaited, ...labelled.filter((one) => count(one) > 0)];
    const hasEnough = new Set(known.map((one) => valueOf(key, one))).size >= minDomains;
    const fewest = hasEnough && awaited.length > 0 ? Math.min(...awaited.map(count)) : 0;
    return labelled.includes(node) && count(node) + 1 <= fewest + maxSkew;
  });
}

export function selects({ service, label = '' }: AffinityTerm, { name, labels }: Annotations): boolean {
  const [key = '', value] = label.split('=');
  return service === undefined ? key in labels && (value ?? labels[key]) === labels[key] : service === name;
}

function meetsAffinities(state: State, task: Task, node: ClusterNode): boolean {
  const required = ({ placement }: TaskSpec): AffinityTerm[] =>
    placement.affinities?.filter((term) => term.required) ?? [];
  const isNear = (term: AffinityTerm, tasks: readonly Task[]): boolean =>
    countIn(tasks, state, term.topology ?? 'node.id', node) > 0;
  const meets = (term: AffinityTerm): boolean => {
    const selected = counted(state).filter((other) => {
      const service = serviceOf(state, other);
      return service !== undefined && nodeOf(state, other) !== undefined && selects(term, service.spec);
    });
    if (term.kind === 'anti-affinity') return !isNear(term, selected);
    // The first task of a service that names itself has nothing to be near to.
    return isNear(term, selected) || (selected.length === 0 && selects(term, task.serviceAnnotations));
  };
  // A required anti-affinity is symmetric.
  const isRepelled = state.services.some(({ id, spec }) =>
    required(spec.task).some(
      (term) =>
        id !== task.serviceId &&
        term.kind === 'anti-affinity' &&
        selects(term, task.serviceAnnotations) &&
        isNear(
          term,
          counted(state).filter(({ serviceId }) => serviceId === id),
        ),
    ),
  );
  return required(task.spec).every(meets) && !isRepelled;
}

/** The nodes on which a global service with this spec starts a task. */
export function eligibleNodes(state: State, spec: TaskSpec): ClusterNode[] {
  return state.nodes.filter(
    (node) =>
      isOpenToGlobal(spec, node) &&
      node.description.runtimes.includes(spec.runtime) &&
      hasPlatform(spec, node) &&
      meetsConstraints(spec, node) &&
      passesTaints(state, spec, node),
  );
}
