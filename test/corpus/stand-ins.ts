/**
 * Replaces all that a public unit would pull, fetch, run, or use of its node. Volumes, users, variables, configs and
 * secrets stay.
 */
import type { StackPlan } from '../../src/stacks/compose/load-stack.ts';
import { mapContainers } from '../../src/model/pod.ts';
import type { ContainerSpec, Mount, Probe, ServiceSpec } from '../../src/model/spec.ts';
import { BUSYBOX_IMAGE } from '../e2e/lib/images.ts';
import type { Expected } from '../support/corpus/expected.ts';

/** The path in the image, and on the node for processes. */
export const BUSYBOX = '/bin/busybox';
/** One for each host. */
export const REPLICAS_MAX = 2;

const SUCCEED = { kind: 'exec', command: [BUSYBOX, 'true'] } as const;
const WAIT = `trap 'exit 0' TERM; while :; do ${BUSYBOX} sleep 3600 & wait $!; done`;

/** Each stand-in responds at its TCP ports with `SERVICE/TASK:PORT`. */
export function withStandIns(plan: StackPlan, { destinations }: Expected): StackPlan {
  const targets = destinations.filter(({ protocol }) => protocol === 'tcp').flatMap((one) => one.targets);
  const services = plan.services.map((spec) => {
    const ports = targets.filter(({ key }) => `${plan.name}_${key}` === spec.name).map(({ port }) => port);
    return spec.selector === undefined ? standIn(spec, ports) : spec;
  });
  return { ...plan, services };
}

function standIn(spec: ServiceSpec, called: readonly (number | string)[]): ServiceSpec {
  const { autoscale: _autoscale, autoUpdate: _autoUpdate, mode, ...rest } = spec;
  const { logDriver: _logDriver, engineRuntime: _engineRuntime, ...task } = spec.task;
  const { anyOf: _anyOf, spreadLimits: _spreadLimits, ...placement } = task.placement;
  const { reservations: _reservations, ...resources } = task.resources;
  const dynamic = new Set(
    spec.endpoint.ports.flatMap((port) => (port.dynamic === true ? port.targetPort : [])),
  );
  const probed = Object.values(task.container.probes ?? {}).flatMap(({ action }: Probe) =>
    action.kind === 'exec' || dynamic.has(action.port) ? [] : action.port,
  );
  const listeners = [...new Set([...called, ...probed])].map((port) => {
    const number = typeof port === 'number' ? port : `$${port}`;
    return `${BUSYBOX} nc -ll -p ${number} -e ${BUSYBOX} echo "$STAND_IN:${number}" & `;
  });
  const ending = new Set(task.initContainers?.flatMap(({ name, sidecar }) => (sidecar === true ? [] : name)));
  if (mode.kind.endsWith('-job')) ending.add('');
  const replaced = mapContainers(task, (container, name) => {
    const isServer = name === '' && !ending.has(name);
    const script = ending.has(name) ? ':' : (isServer ? listeners.join('') : '') + WAIT;
    return containerOf(container, script, { isServer, isProcess: task.runtime === 'process' });
  });
  return {
    ...rest,
    mode: mode.kind === 'replicated' ? { ...mode, replicas: Math.min(mode.replicas, REPLICAS_MAX) } : mode,
    task: { ...replaced, resources, placement: { ...placement, constraints: [] } },
  };
}

/** The settings that stay. A list of those to drop would let a new one through. */
const KEPT = [
  ...[
    'labels',
    'hostname',
    'domainname',
    'user',
    'groups',
    'dir',
    'tty',
    'openStdin',
    'readOnly',
    'init',
    'hosts',
  ],
  ...['secrets', 'configs', 'capabilityDrop', 'privileges', 'shmSizeBytes', 'expandVariables'],
] as const satisfies (keyof ContainerSpec)[];

function containerOf(
  container: ContainerSpec,
  script: string,
  { isServer, isProcess }: { readonly isServer: boolean; readonly isProcess: boolean },
): ContainerSpec {
  const { dns, probes, hooks, env, mounts } = container;
  const kept = KEPT.flatMap((key) => (key in container ? [[key, container[key]]] : []));
  const probeOf = ({ action }: Probe): Probe => ({
    action: action.kind === 'exec' || !isServer ? SUCCEED : { kind: 'tcp', port: action.port },
    intervalMs: 3_000,
    timeoutMs: 20_000,
    failureThreshold: 20,
  });
  return {
    ...(Object.fromEntries(kept) as Pick<ContainerSpec, (typeof KEPT)[number]>),
    image: isProcess ? '' : BUSYBOX_IMAGE,
    command: [BUSYBOX, 'sh', '-c', script],
    env: [...env, 'STAND_IN={{.Service.Name}}/{{.Task.ID}}'],
    stopGraceMs: 1_000,
    // A process has the node's file system.
    mounts: mounts.filter(({ target }) => !(isProcess && target.startsWith('/'))).flatMap(localMount),
    ...(dns === undefined ? {} : { dns: { ...dns, nameservers: [] } }),
    ...(probes === undefined ? {} : { probes: mapValues(probes, probeOf) }),
    ...(hooks === undefined ? {} : { hooks: mapValues(hooks, () => SUCCEED) }),
  };
}

function mapValues<From, To>(record: object, change: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value as From)]));
}

/** A driver's options can name a server, or a path of the node. */
function localMount(mount: Mount): Mount[] {
  if (mount.type !== 'volume' && mount.type !== 'tmpfs') return [];
  if (mount.volume === undefined) return [mount];
  const { driver: _driver, driverOptions: _driverOptions, ...volume } = mount.volume;
  return [{ ...mount, volume }];
}
