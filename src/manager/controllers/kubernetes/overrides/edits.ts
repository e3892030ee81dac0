/**
 * How a workload's document states a field of its service.
 * An edit is only a proposal: reflect.ts takes it if the translator then derives another value for that field.
 */
import { compact, omitEmptyList } from '../../../../base/compact.ts';
import { withValue } from '../schema/json.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import { canonicalQuantity, parseQuantity } from '../../../../model/kubernetes/quantity.ts';
import { podContainers } from '../../../../model/pod.ts';
import type { ContainerSpec, Probe, ServiceSpec } from '../../../../model/spec.ts';

export interface Specs {
  readonly running: ServiceSpec;
  /** Of the document before the edits. */
  readonly derived: ServiceSpec;
  readonly isRollback: boolean;
}

/** New values by their paths. Undefined removes one. */
type Values = Members;

const LABEL =
  /^(?:[a-z0-9][-a-z0-9.]{0,252}\/)?(?=[a-zA-Z0-9])[-\w.]{0,62}[a-zA-Z0-9]=(?:(?=[a-zA-Z0-9])[-\w.]{0,62}[a-zA-Z0-9])?$/;
const PULL_POLICIES: Members = { always: 'Always', missing: 'IfNotPresent', never: 'Never' };

const seconds = (ms: number | undefined): number | undefined => ms && Math.round(ms / 1_000);

function withValues(object: unknown, values: Values = {}): Members {
  return Object.entries(values).reduce(
    (one, [path, value]) => withValue(one, path.split('.'), value),
    membersAt(object),
  );
}

function withLabel(object: Members, keys: readonly string[], key: string, value: unknown): Members {
  return LABEL.test(`${key}=${(value ?? '') as string}`) ? withValue(object, [...keys, key], value) : object;
}

/** The document with the running value of the field; an equal one if Kubernetes has no such field. */
export function withField(document: Members, path: string, specs: Specs): Members {
  const { kind } = document;
  // The labels of a Pod are its service's and its container's at once.
  if (kind === 'Pod')
    return /^(?:task\.container\.)?labels\./.test(path) ? document : editPod(document, path, specs);
  const [, label] = /^labels\.(.*)/s.exec(path) ?? [];
  if (label !== undefined)
    return withLabel(document, ['metadata', 'labels'], label, valueAt(specs.running.labels, label));
  if (kind === 'Service') return document;
  const controller = kind === 'CronJob' ? 'spec.jobTemplate.spec' : 'spec';
  if (!path.startsWith('task.'))
    return withValues(document, workloadValues(kind, controller, specs.running)[path]);
  const keys = [...controller.split('.'), 'template'];
  return withValue(document, keys, editPod(membersAt(document, ...keys), path, specs));
}

function workloadValues(kind: unknown, controller: string, spec: ServiceSpec): Record<string, Values> {
  const { update, rollout, schedule, job, mode, identity } = spec;
  const rolling = `spec.${kind === 'Deployment' ? 'strategy' : 'updateStrategy'}.rollingUpdate`;
  const concurrency = {
    'spec.concurrencyPolicy': job?.overlap
      ? 'Allow'
      : schedule?.whenRunning === 'replace'
        ? 'Replace'
        : 'Forbid',
  };
  return {
    'update.maxSurge': { [`${rolling}.maxSurge`]: update.maxSurge },
    'update.maxUnavailable': { [`${rolling}.maxUnavailable`]: update.maxUnavailable },
    'update.delayMs': { 'spec.minReadySeconds': seconds(update.delayMs) },
    'identity.partition': { [`${rolling}.partition`]: identity?.partition },
    'rollout.paused': { 'spec.paused': rollout?.paused },
    'rollout.progressDeadlineMs': { 'spec.progressDeadlineSeconds': seconds(rollout?.progressDeadlineMs) },
    'schedule.cron': { 'spec.schedule': schedule?.cron },
    'schedule.timeZone': { 'spec.timeZone': schedule?.timeZone },
    'schedule.suspended': { 'spec.suspend': schedule?.suspended },
    'schedule.startDeadlineMs': { 'spec.startingDeadlineSeconds': seconds(schedule?.startDeadlineMs) },
    'schedule.whenRunning': concurrency,
    'job.overlap': concurrency,
    'job.suspended': { [`${controller}.suspend`]: job?.suspended },
    'job.failureLimit': { [`${controller}.backoffLimit`]: job?.failureLimit },
    'job.deadlineMs': { [`${controller}.activeDeadlineSeconds`]: seconds(job?.deadlineMs) },
    'job.ttlMs': { [`${controller}.ttlSecondsAfterFinished`]: seconds(job?.ttlMs) },
    'mode.maxConcurrent': { [`${controller}.parallelism`]: valueAt(mode, 'maxConcurrent') },
    'mode.totalCompletions': { [`${controller}.completions`]: valueAt(mode, 'totalCompletions') },
  };
}

function editPod(pod: Members, path: string, specs: Specs): Members {
  const { task } = specs.running;
  const [, constraint = '', label, value] =
    /^task\.placement\.constraints\.(node\.(?:hostname|labels\.([^=]+))==(.+))/.exec(path) ?? [];
  if (value !== undefined) {
    const key = label ?? 'kubernetes.io/hostname';
    const isAdded = task.placement.constraints.includes(constraint);
    if (!isAdded && valueAt(pod, 'spec', 'nodeSelector', key) !== value) return pod;
    return withLabel(pod, ['spec', 'nodeSelector'], key, isAdded ? value : undefined);
  }
  const [, name, field = '', key = ''] =
    /^task\.(?:(?:sidecars|initContainers)\.([^.]+)\.)?(?:container\.|resources\.)?([^.]+)\.?(.*)/s.exec(
      path,
    ) ?? [];
  if (name === undefined && field === 'labels')
    return withLabel(pod, ['metadata', 'labels'], key, valueAt(task.container.labels, key));
  const ofPod = name === undefined ? podValues(task.container)[field] : undefined;
  if (ofPod !== undefined) return withValues(pod, ofPod);

  const isAlone = podContainers(specs.derived.task).length === 0;
  const userAt = (...keys: string[]): unknown =>
    valueAt(pod, 'spec', ...keys, 'securityContext', 'runAsUser');
  if (field === 'user' && isAlone && userAt() !== undefined && userAt('containers', '0') === undefined)
    return { ...pod, spec: withValues(pod['spec'], userValues(task.container)) };

  const others = new Set<unknown>(podContainers(specs.derived.task).map((one) => one.name));
  const edit = (stated: unknown): unknown => {
    const own = valueAt(stated, 'name');
    if (name === undefined ? others.has(own) : own !== name) return stated;
    return withValues(stated, containerValues(stated, { name, field, key }, specs));
  };
  const list = path.startsWith('task.initContainers.') ? 'initContainers' : 'containers';
  return withValue(pod, ['spec', list], omitEmptyList(listAt(pod, 'spec', list).map(edit)));
}

function podValues({
  stopGraceMs,
  hostname,
  hosts = [],
  sysctls = {},
}: ContainerSpec): Record<string, Values> {
  const aliases = Array.from(
    Map.groupBy(
      hosts.map((line) => line.split(' ')),
      ([ip]) => ip,
    ),
    ([ip, lines]) => ({ ip, hostnames: lines.flatMap((words) => words.slice(1)) }),
  );
  const settings = Object.entries(sysctls).map(([name, value]) => ({ name, value }));
  return {
    stopGraceMs: { 'spec.terminationGracePeriodSeconds': seconds(stopGraceMs) },
    hostname: { 'spec.hostname': hostname?.includes('{{') ? undefined : hostname },
    hosts: { 'spec.hostAliases': omitEmptyList(aliases) },
    sysctls: { 'spec.securityContext.sysctls': omitEmptyList(settings) },
  };
}

interface ContainerField {
  /** Undefined for the main container. */
  readonly name: string | undefined;
  readonly field: string;
  /** The rest of the path, such as a variable's name. */
  readonly key: string;
}

function containerValues(
  stated: unknown,
  { name, field, key }: ContainerField,
  specs: Specs,
): Values | undefined {
  const { task } = specs.running;
  const member =
    name === undefined
      ? { container: task.container, limits: task.resources.limits }
      : podContainers(task).find((one) => one.name === name);
  if (member === undefined) return undefined;
  const { container } = member;
  const escaped = (text: string): string =>
    container.expandVariables ? text : text.replaceAll('$$', () => '$$$$');
  if (field === 'limits' || field === 'reservations')
    return resourceValues(stated, field, key, member.limits, specs);
  if (field === 'probes')
    return { [`${key}Probe`]: probeOf(valueAt(container.probes, key) as Probe | undefined) };
  const isRemovedFile =
    (field === 'secrets' || field === 'configs') &&
    ![...container.secrets, ...container.configs].some(({ file }) => file.name === key);
  if (field === 'env' || isRemovedFile) {
    const line = container.env.findLast((one) => one.startsWith(`${key}=`));
    return variableValues(stated, key, line && escaped(line.slice(key.length + 1)), specs.isRollback);
  }
  const capabilities = (all?: readonly string[]): unknown =>
    omitEmptyList(all?.map((one) => one.replace(/^CAP_/, '')));
  const values: Record<string, Values> = {
    image: { image: container.image },
    pullPolicy: { imagePullPolicy: valueAt(PULL_POLICIES, container.pullPolicy ?? '') },
    command: { command: omitEmptyList(container.command?.map(escaped)) },
    args: { args: omitEmptyList(container.args?.map(escaped)) },
    dir: { workingDir: container.dir },
    tty: { tty: container.tty },
    openStdin: { stdin: container.openStdin },
    user: userValues(container),
    readOnly: { 'securityContext.readOnlyRootFilesystem': container.readOnly },
    privileged: { 'securityContext.privileged': container.privileged },
    capabilityAdd: { 'securityContext.capabilities.add': capabilities(container.capabilityAdd) },
    capabilityDrop: { 'securityContext.capabilities.drop': capabilities(container.capabilityDrop) },
  };
  return values[field];
}

/** Kubernetes has only numbers, and only root's is known. */
function userValues({ user = '' }: ContainerSpec): Values {
  const [uid, gid] = user
    .split(':')
    .map((one) => (one === 'root' ? 0 : /^\d+$/.test(one) ? Number(one) : undefined));
  return { 'securityContext.runAsUser': uid, 'securityContext.runAsGroup': uid === undefined ? uid : gid };
}

function variableValues(
  stated: unknown,
  name: string,
  value: string | undefined,
  isRollback: boolean,
): Values {
  const all = listAt(stated, 'env');
  const at = all.findLastIndex((one) => valueAt(one, 'name') === name);
  const hasSource =
    at < 0 ? listAt(stated, 'envFrom').length > 0 : valueAt(all[at], 'valueFrom') !== undefined;
  // Written out, a ConfigMap's earlier value would hide all its later ones.
  if (isRollback && hasSource) return {};
  if (value === undefined) return { env: omitEmptyList(all.filter((one) => valueAt(one, 'name') !== name)) };
  return { env: all.toSpliced(at < 0 ? all.length : at, 1, { name, value }) };
}

/** A limit without a request is the request too, and a task reserves the requests of all its containers. */
function resourceValues(stated: unknown, field: string, key: string, limits: unknown, specs: Specs): Values {
  if (key !== 'nanoCpus' && key !== 'memoryBytes') return {};
  const [resource, nanosPerUnit] = key === 'nanoCpus' ? ['cpu', 1n] : ['memory', 10n ** 9n];
  const text = (amount: number): unknown =>
    canonicalQuantity(
      resource === 'cpu' ? `${amount}n` : amount % 1024 === 0 ? `${amount / 1024}Ki` : `${amount}`,
    );
  const amountOf = (amounts: unknown): number => Number(valueAt(amounts, key) ?? 0);
  const [request, limit] = ['requests', 'limits'].map((list) => valueAt(stated, 'resources', list, resource));
  const requested = Number(
    (parseQuantity(String((request ?? limit ?? 0) as string))?.nanos ?? 0n) / nanosPerUnit,
  );
  if (field === 'limits')
    return {
      [`resources.limits.${resource}`]: amountOf(limits) === 0 ? undefined : text(amountOf(limits)),
      [`resources.requests.${resource}`]: request ?? text(requested),
    };
  const [is = 0, was = 0] = [specs.running, specs.derived].map(({ task }) =>
    amountOf(task.resources.reservations),
  );
  return { [`resources.requests.${resource}`]: text(Math.max(0, requested + is - was)) };
}

function probeOf(probe: Probe | undefined): Members | undefined {
  if (probe === undefined) return undefined;
  const { kind, ...action } = probe.action;
  const { headers, scheme, ...plain } = action as Members;
  const httpHeaders = omitEmptyList(
    Object.entries(membersAt(headers)).map(([name, value]) => ({ name, value })),
  );
  return compact({
    [{ http: 'httpGet', tcp: 'tcpSocket', grpc: 'grpc', exec: 'exec' }[kind]]: {
      ...plain,
      ...compact({ httpHeaders, scheme: scheme === 'https' ? 'HTTPS' : undefined }),
    },
    initialDelaySeconds: seconds(probe.initialDelayMs),
    periodSeconds: seconds(probe.intervalMs),
    timeoutSeconds: seconds(probe.timeoutMs),
    terminationGracePeriodSeconds: seconds(probe.stopGraceMs),
    failureThreshold: probe.failureThreshold,
    successThreshold: probe.successThreshold,
  });
}
