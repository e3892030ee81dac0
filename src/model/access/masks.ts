/** Hides the values in specs that often hold passwords, and keeps their names. Viewers get specs in this form. */
import type { Labels } from '../meta.ts';
import type { Service } from '../objects.ts';
import { mapContainers } from '../pod.ts';
import type {
  ContainerSpec,
  DockerEcho,
  HookAction,
  Mount,
  NetworkSpec,
  Probe,
  ServiceSpec,
  TaskSpec,
} from '../spec.ts';
import type { DependencyStatus } from '../status/dependency-status.ts';

/** Stands for a hidden value. The cluster accepts no spec that has it. */
export const MASK = '<hidden by swarmd>';

function maskValues(options: Labels): Labels {
  return Object.fromEntries(Object.keys(options).map((name) => [name, MASK]));
}

/** The object with `change` applied to one member, if it has that. */
function changing<T extends object, K extends keyof T>(
  object: T,
  key: K,
  change: (value: NonNullable<T[K]>) => T[K],
): T {
  const value = object[key];
  return value === undefined || value === null ? object : { ...object, [key]: change(value) };
}

/** Hides the user, the password and the query of a URL. */
export function maskUrl(url: string): string {
  return url.replace(/^(\w+:\/\/)[^/]*@/, `$1${MASK}@`).replace(/^(\w+:\/\/[^?]*\?).*/s, `$1${MASK}`);
}

function maskMount(mount: Mount): Mount {
  return changing(mount, 'volume', (volume) => changing(volume, 'driverOptions', maskValues));
}

function maskProbe(probe: Probe): Probe {
  const { action } = probe;
  return action.kind === 'http' ? { ...probe, action: changing(action, 'headers', maskValues) } : probe;
}

function maskHook(action: HookAction): HookAction {
  if (action.kind === 'exec')
    return { ...action, command: action.command.map((word, i) => (i > 0 ? MASK : word)) };
  return action.kind === 'http' ? changing(action, 'headers', maskValues) : action;
}

function maskContainer(container: ContainerSpec): ContainerSpec {
  let masked: ContainerSpec = {
    ...container,
    env: container.env.map((entry) => entry.replace(/=.*/s, `=${MASK}`)),
    mounts: container.mounts.map(maskMount),
  };
  masked = changing(masked, 'probes', (probes) =>
    Object.fromEntries(Object.entries(probes).map(([name, probe]) => [name, maskProbe(probe as Probe)])),
  );
  masked = changing(masked, 'hooks', (hooks) =>
    changing(changing(hooks, 'postStart', maskHook), 'preStop', maskHook),
  );
  masked = changing(masked, 'deviceRequests', (all) =>
    all.map((one) => changing(one, 'options', maskValues)),
  );
  return changing(masked, 'artifacts', (all) => all.map((one) => changing(one, 'source', maskUrl)));
}

/** The tasks of a service share their spec, and the serializers of lists cache by identity. */
const maskedTasks = new WeakMap<TaskSpec, TaskSpec>();

export function maskTaskSpec(spec: TaskSpec): TaskSpec {
  return maskedTasks.getOrInsertComputed(spec, () => ({
    ...changing(mapContainers(spec, maskContainer), 'logDriver', (log) =>
      changing(log, 'options', maskValues),
    ),
    networks: spec.networks.map((network) => changing(network, 'driverOptions', maskValues)),
  }));
}

/** A client may have stored anything in an echo. */
function withoutEcho<T extends DockerEcho>({ dockerEcho: _echo, ...spec }: T): T {
  return spec as T;
}

export function maskServiceSpec(spec: ServiceSpec): ServiceSpec {
  return { ...withoutEcho(spec), task: maskTaskSpec(spec.task) };
}

/** Also drops the digests of what dependencies ran, against which a value could be guessed. */
function maskDependencies({ seen: _seen, ...status }: DependencyStatus): DependencyStatus {
  return changing(status, 'hold', (hold) =>
    changing(hold, 'released', (released) => changing(released, 'task', maskTaskSpec)),
  );
}

export function maskService<T extends Service>(service: T): T {
  const masked = changing<Service, 'previousSpec'>(service, 'previousSpec', maskServiceSpec);
  return {
    ...(changing(masked, 'dependencyStatus', maskDependencies) as T),
    spec: maskServiceSpec(service.spec),
  };
}

export function maskNetworkSpec(spec: NetworkSpec): NetworkSpec {
  return changing(withoutEcho(spec), 'driverOptions', maskValues);
}

/** The path of a value that is, or has, the mask; null if there is none. */
export function maskedPath(value: unknown): string[] | null {
  if (typeof value === 'string') return value.includes(MASK) ? [] : null;
  if (typeof value !== 'object' || value === null) return null;
  for (const [key, member] of Object.entries(value)) {
    const path = maskedPath(member);
    if (path !== null) return [key, ...path];
  }
  return null;
}
