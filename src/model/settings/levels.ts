/**
 * The uses of a service spec that need a feature level: the settings that declare one, and certain values of older
 * settings. Released entries never change.
 */
import { containersOf, isPod, podContainers } from '../pod.ts';
import { asksForDns, hasNewerMatching, hasNewerOptions } from '../routes/route.ts';
import type { ConfigSpec, ContainerSpec, Mount, ServiceSpec, TaskSpec } from '../spec.ts';
import { bundleOf } from '../stack/bundle.ts';
import { hasPlainBraces, hasPlaceholder, isTemplate, usesStartFacts } from '../task-template.ts';
import { isBindName } from '../volumes/directories.ts';
import {
  CLUSTER_IMAGES_LEVEL,
  CONTAINER_SETTINGS_LEVEL,
  HOST_IPS_LEVEL,
  ROUTES_LEVEL,
  WORKLOADS_LEVEL,
  LEVEL_0_3,
  LEVEL_0_4,
} from '../../base/feature-level.ts';
import { hasHookCommands } from '../workload/hook-commands.ts';
import { JOB_RULES } from '../workload/job-config.ts';
import { usesTraffic } from '../autoscale.ts';
import { clusterDigestsOf } from '../images/reference.ts';
import { isBound } from '../network/port-addresses.ts';
import { allEntries, valueAt } from './entries.ts';
import { hasShortOptions } from '../workload/mount-options.ts';
import { isMountSource } from '../volumes/policy-rules.ts';

/** Tests of whether something uses a setting, by the setting's name in messages. */
type Tests<T> = Readonly<Record<string, (subject: T) => boolean>>;

const hasMount = (
  { mounts }: ContainerSpec,
  test: (volume: NonNullable<Mount['volume']>) => boolean,
): boolean => mounts.some(({ volume }) => volume !== undefined && test(volume));

const usesOrdinal = (text: string): boolean =>
  isTemplate(text) && /\.Task\b/.test(text) && /\.Ordinal\b/.test(text);

/** Whether a secret or config is a template that a worker below {@link WORKLOADS_LEVEL} cannot expand. */
export function isNewerTemplate({ templating, data }: Pick<ConfigSpec, 'templating' | 'data'>): boolean {
  return templating !== undefined && usesOrdinal(Buffer.from(data, 'base64').toString());
}

const containerValues: Tests<ContainerSpec> = {
  'the placeholder .Task.Ordinal': ({ env, hostname = '', mounts }) =>
    [hostname, ...env, ...mounts.flatMap(({ source = '', target }) => [source, target])].some(usesOrdinal),

  'a variable from a secret or config': ({ secrets, configs }) =>
    [...secrets, ...configs].some(({ variable }) => variable !== undefined),

  'a placeholder for an address, a host name or a port': ({ env }) =>
    env.some((entry) => usesStartFacts(entry.slice(entry.indexOf('=') + 1))),
  'a gRPC probe': ({ probes = {} }) =>
    [probes.startup, probes.readiness, probes.liveness].some((probe) => probe?.action.kind === 'grpc'),

  'a directory of secrets or configs': ({ secrets, configs }) =>
    [...secrets, ...configs].some(({ directory }) => directory !== undefined),
  'a placeholder in a subpath': (container) =>
    hasMount(container, ({ subpath = '' }) => hasPlaceholder(subpath)),
  'a task volume': (container) => hasMount(container, ({ scope }) => scope !== undefined),
  "a volume's owner or mode": (container) =>
    hasMount(container, ({ uid, gid, mode }) => (uid ?? gid ?? mode) !== undefined),
  'an executable artifact': ({ artifacts = [] }) =>
    artifacts.some(({ executable }) => executable !== undefined),
};

/** The values that need a worker at {@link WORKLOADS_LEVEL}. */
const taskValues: Tests<TaskSpec> = {
  ...Object.fromEntries(
    Object.entries(containerValues).map(([name, isUsed]) => [
      name,
      (spec: TaskSpec) => containersOf(spec).some(isUsed),
    ]),
  ),
  'a probe of a sidecar': (spec) =>
    podContainers(spec).some(({ container }) => container.probes !== undefined),

  'a sidecar that may exit': (spec) => podContainers(spec).some(({ mayExit }) => mayExit !== undefined),
  'a pod of processes': (spec) => spec.runtime === 'process' && isPod(spec),
  "a volume of a process, or a mount in its task's directory": ({ runtime, container }) =>
    runtime === 'process' &&
    container.mounts.some(({ type, target }) => type === 'volume' || !/^[/{]/.test(target)),

  'a network for names only': ({ networks }) => networks.some(({ namesOnly }) => namesOnly !== undefined),
};

export interface Use<T> {
  readonly name: string;
  readonly level: number;
  readonly isUsed: (subject: T) => boolean;
}

function usesAt<T>(level: number, tests: Tests<T>): Use<T>[] {
  return Object.entries(tests).map(([name, isUsed]) => ({ name, level, isUsed }));
}

/** Tests for the field at `path` in a task. A container's setting counts in any container of a pod. */
function hasField(path: readonly string[]): (task: TaskSpec) => boolean {
  const [first, ...rest] = path;
  return first === 'container'
    ? (task) => containersOf(task).some((container) => valueAt(container, rest) !== undefined)
    : (task) => valueAt(task, path) !== undefined;
}

/** What an older worker would ignore or misread. The scheduler keeps such tasks off it. */
export const workerUses: readonly Use<TaskSpec>[] = [
  ...usesAt(WORKLOADS_LEVEL, taskValues),
  ...allEntries.flatMap(({ since, path }) =>
    since?.workers ? [{ ...since, isUsed: hasField(path.slice(1)) }] : [],
  ),
  ...usesAt<TaskSpec>(LEVEL_0_3, {
    'a tmpfs or SELinux option of a mount': (task) =>
      containersOf(task).some(({ mounts }) => mounts.some(hasShortOptions)),
    'a bundle of files': (task) =>
      containersOf(task).some(({ secrets }) => secrets.some((one) => bundleOf(one) !== null)),
  }),
  ...usesAt<TaskSpec>(LEVEL_0_4, {
    'a bundle of files for a written directory': (task) =>
      containersOf(task).some(({ secrets }) => secrets.some((one) => isBindName(bundleOf(one) ?? ''))),
    'a hook with a list of commands': (task) => containersOf(task).some(hasHookCommands),
  }),
  ...usesAt<TaskSpec>(CONTAINER_SETTINGS_LEVEL, {
    'a variable with plain braces': (task) =>
      containersOf(task).some(({ env }) =>
        env.some((entry) => hasPlainBraces(entry.slice(entry.indexOf('=') + 1))),
      ),
  }),
];

/** What an older manager would mishandle, which includes {@link workerUses}. */
export const serviceUses: readonly Use<ServiceSpec>[] = [
  ...allEntries.flatMap(({ since, path }): Use<ServiceSpec>[] => {
    if (since === undefined || since.workers) return [];
    const isInTask = hasField(path.slice(1));
    return [
      {
        ...since,
        isUsed: (spec) => (path[0] === 'task' ? isInTask(spec.task) : valueAt(spec, path) !== undefined),
      },
    ];
  }),
  ...usesAt<ServiceSpec>(HOST_IPS_LEVEL, {
    'a port on one address': ({ endpoint }) => endpoint.ports.some(isBound),
  }),
  ...usesAt<ServiceSpec>(CLUSTER_IMAGES_LEVEL, {
    'a cluster image': ({ task }) => clusterDigestsOf(task).length > 0,
  }),
  ...usesAt<ServiceSpec>(ROUTES_LEVEL, {
    'scaling by traffic': ({ autoscale }) => usesTraffic(autoscale) || autoscale?.idleAfterMs !== undefined,
  }),
  ...usesAt<ServiceSpec>(WORKLOADS_LEVEL, {
    'a dynamic port': ({ endpoint }) => endpoint.ports.some(({ dynamic }) => dynamic !== undefined),
    'a route for any host, or for an exact path': ({ routes = [] }) => routes.some(hasNewerMatching),
    'a case-sensitive pattern': ({ task: { placement } }) =>
      [...placement.constraints, ...(placement.preferredConstraints ?? [])].some((text) =>
        /[=!]~\s*\(\?-i\)/.test(text),
      ),
  }),
  ...usesAt<ServiceSpec>(LEVEL_0_3, {
    'a group for the content of a volume': ({ task }) =>
      containersOf(task).some(({ mounts }) => mounts.some(({ group }) => group !== undefined)),
    'a rule for the change of a secret or config': ({ task }) =>
      containersOf(task).some(({ secrets, configs }) =>
        [...secrets, ...configs].some(({ onChange }) => onChange !== undefined),
      ),
    "a probe's grace period": ({ task }) =>
      containersOf(task)
        .flatMap(({ probes = {}, moreProbes = [] }) => [probes, ...moreProbes])
        .some(({ startup, liveness }) => (startup?.stopGraceMs ?? liveness?.stopGraceMs) !== undefined),
    'a certificate by DNS-01': ({ routes = [] }) => routes.some(asksForDns),
    'an option of a route': ({ routes = [] }) =>
      routes.some((route) => hasNewerOptions(route) || route.compress !== undefined),
  }),
  ...usesAt<ServiceSpec>(LEVEL_0_4, {
    'a rule that ends a job early': ({ job = {} }) => JOB_RULES.some((key) => job[key] !== undefined),
    'opting out of backups': ({ volumePolicies = [] }) => volumePolicies.some(({ noBackup }) => noBackup),
    'a backup to the default target': ({ volumePolicies = [] }) =>
      volumePolicies.some(({ backup }) => backup !== undefined && backup.to === undefined),
    'excluding paths from a backup': ({ volumePolicies = [] }) =>
      volumePolicies.some(({ backup }) => backup?.exclude !== undefined),
    'a policy on a mount': ({ volumePolicies = [] }) =>
      volumePolicies.some(({ source }) => isMountSource(source)),
  }),
  ...workerUses.map((use) => ({ ...use, isUsed: ({ task }: ServiceSpec) => use.isUsed(task) })),
];
