/** The settings of a service that need feature level 6. */
import { containersOf, isPod, podContainers } from '../pod.ts';
import { hasNewerMatching } from '../routes/route.ts';
import type { ConfigSpec, ContainerSpec, Mount, ServiceSpec, TaskSpec } from '../spec.ts';
import { hasPlaceholder, isTemplate, usesStartFacts } from '../task-template.ts';

/** Tests of whether something uses a setting, by the setting's name in messages. */
type Settings<T> = Readonly<Record<string, (subject: T) => boolean>>;

const hasMount = (
  { mounts }: ContainerSpec,
  test: (volume: NonNullable<Mount['volume']>) => boolean,
): boolean => mounts.some(({ volume }) => volume !== undefined && test(volume));

const usesOrdinal = (text: string): boolean =>
  isTemplate(text) && /\.Task\b/.test(text) && /\.Ordinal\b/.test(text);

/** Whether a secret or config is a template that a worker below the level cannot expand. */
export function isNewerTemplate({ templating, data }: Pick<ConfigSpec, 'templating' | 'data'>): boolean {
  return templating !== undefined && usesOrdinal(Buffer.from(data, 'base64').toString());
}

const containerSettings: Settings<ContainerSpec> = {
  'the placeholder .Task.Ordinal': ({ env, hostname = '', mounts }) =>
    [hostname, ...env, ...mounts.flatMap(({ source = '', target }) => [source, target])].some(usesOrdinal),

  'a variable from a secret or config': ({ secrets, configs }) =>
    [...secrets, ...configs].some(({ variable }) => variable !== undefined),
  'expanding variables': ({ expandVariables }) => expandVariables !== undefined,

  'a placeholder for an address, a host name or a port': ({ env }) =>
    env.some((entry) => usesStartFacts(entry.slice(entry.indexOf('=') + 1))),
  'a gRPC probe': ({ probes = {} }) =>
    [probes.startup, probes.readiness, probes.liveness].some((probe) => probe?.action.kind === 'grpc'),
  'a start or stop hook': ({ hooks }) => hooks !== undefined,

  'a directory of secrets or configs': ({ secrets, configs }) =>
    [...secrets, ...configs].some(({ directory }) => directory !== undefined),
  'a placeholder in a subpath': (container) =>
    hasMount(container, ({ subpath = '' }) => hasPlaceholder(subpath)),
  'a task volume': (container) => hasMount(container, ({ scope }) => scope !== undefined),
  "a volume's owner or mode": (container) =>
    hasMount(container, ({ uid, gid, mode }) => (uid ?? gid ?? mode) !== undefined),
  'artifacts in a container': ({ artifactsDirectory }) => artifactsDirectory !== undefined,
  'an executable artifact': ({ artifacts = [] }) =>
    artifacts.some(({ executable }) => executable !== undefined),
};

/** What a worker below the level would ignore. The scheduler keeps such tasks off it. */
export const workerSettings: Settings<TaskSpec> = {
  ...Object.fromEntries(
    Object.entries(containerSettings).map(([name, isUsed]) => [
      name,
      (spec: TaskSpec) => containersOf(spec).some(isUsed),
    ]),
  ),
  'a probe of a sidecar': (spec) =>
    podContainers(spec).some(({ container }) => container.probes !== undefined),
  'discovery variables': ({ discoveryVariables }) => discoveryVariables !== undefined,

  'a sidecar that may exit': (spec) => podContainers(spec).some(({ mayExit }) => mayExit !== undefined),
  'a pod of processes': (spec) => spec.runtime === 'process' && isPod(spec),
  "a volume of a process, or a mount in its task's directory": ({ runtime, container }) =>
    runtime === 'process' &&
    container.mounts.some(({ type, target }) => type === 'volume' || !/^[/{]/.test(target)),

  'a domain name': ({ container }) => container.domainname !== undefined,
  'a network for names only': ({ networks }) => networks.some(({ namesOnly }) => namesOnly !== undefined),
};

/** What managers below the level would mishandle, in addition to {@link workerSettings}. */
export const managerSettings: Settings<ServiceSpec> = {
  'a selector': ({ selector }) => selector !== undefined,
  'an exposed port': ({ endpoint }) => endpoint.exposed !== undefined,

  'a dynamic port': ({ endpoint }) => endpoint.ports.some(({ dynamic }) => dynamic !== undefined),

  'a route for any host, or for an exact path': ({ routes = [] }) => routes.some(hasNewerMatching),
  'a network policy': ({ networkPolicy }) => networkPolicy !== undefined,

  'stable identity': ({ identity }) => identity !== undefined,
  'a limit of surge or unavailability': ({ update, rollback }) =>
    [update, rollback].some(({ maxSurge, maxUnavailable }) => (maxSurge ?? maxUnavailable) !== undefined),
  'a disruption budget': ({ disruptionBudget }) => disruptionBudget !== undefined,
  'a growing restart delay': ({ task }) => task.restart.backoff !== undefined,

  'a toleration': ({ task }) => task.placement.tolerations !== undefined,
  'a hard spread': ({ task }) => task.placement.spreadLimits !== undefined,
  'a replica limit by attribute': ({ task }) => task.placement.replicaLimits !== undefined,
  'a case-sensitive pattern': ({ task: { placement } }) =>
    [...placement.constraints, ...(placement.preferredConstraints ?? [])].some((text) =>
      /[=!]~\s*\(\?-i\)/.test(text),
    ),
  'alternative constraints': ({ task }) => task.placement.anyOf !== undefined,
};
