/**
 * The shape of a service spec: every field with its type, range and default, for values that come from outside.
 *
 * Invariant: the readers check one field at a time; what fields mean together is in service.ts and
 * task.ts.
 */
import {
  defaultAutoscaleConfig,
  defaultContainerSpec,
  defaultEndpointSpec,
  defaultPlacement,
  defaultRebalanceConfig,
  defaultRestartPolicy,
  defaultScheduleConfig,
  defaultServiceSpec,
  defaultTaskSpec,
  defaultUpdateConfig,
} from '../defaults.ts';
import {
  boolean,
  described,
  integer,
  listOf,
  number,
  object,
  oneOf,
  optional,
  recordOf,
  required,
  schemaOf,
  someText,
  text,
  withDefault,
  type Field,
  type Problems,
  type Reader,
} from './field-reader.ts';
import type { ConfigId, NetworkId, SecretId } from '../ids.ts';
import type {
  AffinityTerm,
  Artifact,
  AutoscaleConfig,
  ContainerSpec,
  DeviceMapping,
  DeviceRequest,
  EndpointSpec,
  FileReference,
  HealthCheck,
  Mount,
  NetworkAttachmentConfig,
  Placement,
  PlacementStrategy,
  PodContainer,
  PortConfig,
  Privileges,
  Probe,
  ProbeAction,
  Probes,
  RebalanceConfig,
  ResourceAmount,
  ResourceRequirements,
  RestartPolicy,
  ScheduleConfig,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
  UseTarget,
} from '../spec.ts';

/** Most tasks one service may ask for: a typo must not fill the cluster. */
export const REPLICAS_MAX = 100_000;

/** Largest share of a reservation that a task may be meant to use, percent. */
export const TARGET_PERCENT_MAX = 1_000;
/** Shortest time for which fewer tasks must do before any is taken away, milliseconds: a few looks. */
export const SHRINK_AFTER_MS_MIN = 30_000;
/** The longest, milliseconds: the looks of this time are kept in memory. */
export const SHRINK_AFTER_MS_MAX = 3_600_000;

const PORT_MAX = 65_535;

const texts = listOf(text);
const labels = recordOf(text);
const durationMs = number(0);

const mount = object<Mount>({
  type: required(oneOf(['bind', 'volume', 'tmpfs', 'image'])),
  source: optional(text),
  target: required(someText),
  readOnly: withDefault(boolean, false),
  bindPropagation: optional(oneOf(['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'])),
  bind: optional(
    object<NonNullable<Mount['bind']>>({
      createMountpoint: optional(boolean),
      nonRecursive: optional(boolean),
      readOnlyNonRecursive: optional(boolean),
      readOnlyForceRecursive: optional(boolean),
    }),
  ),
  consistency: optional(text),
  volume: optional(
    object<NonNullable<Mount['volume']>>({
      noCopy: optional(boolean),
      labels: optional(labels),
      driver: optional(text),
      driverOptions: optional(labels),
      subpath: optional(text),
    }),
  ),
  tmpfs: optional(
    object<NonNullable<Mount['tmpfs']>>({
      sizeBytes: optional(integer(0)),
      mode: optional(integer(0, 0o7777)),
    }),
  ),
});

const healthCheck = object<HealthCheck>({
  test: withDefault(texts, []),
  intervalMs: optional(durationMs),
  timeoutMs: optional(durationMs),
  startPeriodMs: optional(durationMs),
  startIntervalMs: optional(durationMs),
  retries: optional(integer(0)),
});

function fileReference<Id extends SecretId | ConfigId>(): Reader<FileReference<Id>> {
  return object<FileReference<Id>>({
    // Empty: found by its name when the spec is stored.
    id: withDefault(text, '') as unknown as Field<Exclude<Id, undefined>>,
    name: required(someText),
    file: required(
      object<FileReference<Id>['file']>({
        name: required(someText),
        uid: withDefault(text, '0'),
        gid: withDefault(text, '0'),
        mode: withDefault(integer(0, 0o7777), 0o444),
      }),
    ),
  });
}

const dns = object<NonNullable<ContainerSpec['dns']>>({
  nameservers: withDefault(texts, []),
  search: withDefault(texts, []),
  options: withDefault(texts, []),
});

const ulimit = object<NonNullable<ContainerSpec['ulimits']>[number]>({
  name: required(someText),
  soft: required(integer(-1)),
  hard: required(integer(-1)),
});

type ActionOf<K extends ProbeAction['kind']> = Extract<ProbeAction, { kind: K }>;

const probeActions: { readonly [K in ProbeAction['kind']]: Reader<ActionOf<K>> } = {
  http: object<ActionOf<'http'>>({
    kind: required(oneOf(['http'])),
    port: required(integer(1, PORT_MAX)),
    path: optional(someText),
    scheme: optional(oneOf(['http', 'https'])),
    headers: optional(labels),
    statusMin: optional(integer(100, 599)),
    statusMax: optional(integer(100, 599)),
  }),
  tcp: object<ActionOf<'tcp'>>({ kind: required(oneOf(['tcp'])), port: required(integer(1, PORT_MAX)) }),
  exec: object<ActionOf<'exec'>>({ kind: required(oneOf(['exec'])), command: required(texts) }),
};

const probeKind = oneOf(['http', 'tcp', 'exec']);

const probeAction: Reader<ProbeAction> = described(
  (value: unknown, path: string, problems: Problems) => {
    const known = problems.length;
    const kind = probeKind((value as { kind?: unknown } | null)?.kind, `${path}.kind`, problems);
    return problems.length > known
      ? { kind: 'exec', command: [] }
      : probeActions[kind](value, path, problems);
  },
  () => ({ anyOf: Object.values(probeActions).map(schemaOf) }),
);

const probe = object<Probe>({
  action: required(probeAction),
  initialDelayMs: optional(durationMs),
  intervalMs: optional(durationMs),
  timeoutMs: optional(durationMs),
  failureThreshold: optional(integer(1)),
  successThreshold: optional(integer(1)),
});

const privileges = object<Privileges>({
  noNewPrivileges: optional(boolean),
  seccomp: optional(
    object<NonNullable<Privileges['seccomp']>>({
      mode: required(oneOf(['default', 'unconfined', 'custom'])),
      profile: optional(text),
    }),
  ),
  appArmor: optional(oneOf(['default', 'disabled'])),
  seLinux: optional(
    object<NonNullable<Privileges['seLinux']>>({
      disable: optional(boolean),
      user: optional(text),
      role: optional(text),
      type: optional(text),
      level: optional(text),
    }),
  ),
  credentialSpec: optional(
    object<NonNullable<Privileges['credentialSpec']>>({
      config: optional(text),
      file: optional(text),
      registry: optional(text),
    }),
  ),
});

const device = object<DeviceMapping>({
  source: required(someText),
  target: required(someText),
  permissions: withDefault(text, 'rwm'),
});

const deviceRequest = object<DeviceRequest>({
  driver: withDefault(text, ''),
  count: withDefault(integer(-1), 0),
  deviceIds: withDefault(texts, []),
  capabilities: withDefault(listOf(texts), []),
  options: withDefault(labels, {}),
});

const artifact = object<Artifact>({
  source: required(someText),
  target: optional(text),
  sha256: optional(text),
  unpack: optional(boolean),
});

const container = object<ContainerSpec>({
  image: withDefault(text, defaultContainerSpec.image),
  command: optional(texts),
  args: optional(texts),
  env: withDefault(texts, defaultContainerSpec.env),
  labels: withDefault(labels, defaultContainerSpec.labels),
  hostname: optional(text),
  user: optional(text),
  groups: optional(texts),
  dir: optional(text),
  tty: optional(boolean),
  openStdin: optional(boolean),
  readOnly: optional(boolean),
  init: optional(boolean),
  stopSignal: optional(text),
  stopGraceMs: withDefault(durationMs, defaultContainerSpec.stopGraceMs),
  healthCheck: optional(healthCheck),
  hosts: optional(texts),
  dns: optional(dns),
  mounts: withDefault(listOf(mount), defaultContainerSpec.mounts),
  secrets: withDefault(listOf(fileReference<SecretId>()), defaultContainerSpec.secrets),
  configs: withDefault(listOf(fileReference<ConfigId>()), defaultContainerSpec.configs),
  capabilityAdd: optional(texts),
  capabilityDrop: optional(texts),
  sysctls: optional(labels),
  ulimits: optional(listOf(ulimit)),
  privileges: optional(privileges),
  isolation: optional(oneOf(['default', 'process', 'hyperv'])),
  oomScoreAdj: optional(integer(-1000, 1000)),
  shmSizeBytes: optional(integer(0)),
  devices: optional(listOf(device)),
  deviceRequests: optional(listOf(deviceRequest)),
  ipc: optional(oneOf(['none', 'private', 'shareable', 'host'])),
  pid: optional(oneOf(['host'])),
  probes: optional(
    object<Probes>({ startup: optional(probe), readiness: optional(probe), liveness: optional(probe) }),
  ),
  artifacts: optional(listOf(artifact)),
});

const resourceAmount = object<ResourceAmount>({
  nanoCpus: optional(integer(0)),
  memoryBytes: optional(integer(0)),
  pids: optional(integer(-1)),
  swapBytes: optional(integer(-1)),
  swappiness: optional(integer(0, 100)),
  generic: optional(recordOf(integer(1))),
});

const resources = object<ResourceRequirements>({
  limits: optional(resourceAmount),
  reservations: optional(resourceAmount),
});

const restart = object<RestartPolicy>({
  condition: withDefault(oneOf(['none', 'on-failure', 'any']), defaultRestartPolicy.condition),
  delayMs: withDefault(durationMs, defaultRestartPolicy.delayMs),
  maxAttempts: withDefault(integer(0), defaultRestartPolicy.maxAttempts),
  windowMs: withDefault(durationMs, defaultRestartPolicy.windowMs),
});

const affinity = object<AffinityTerm>({
  kind: required(oneOf(['affinity', 'anti-affinity'])),
  service: optional(someText),
  label: optional(someText),
  topology: optional(someText),
  required: withDefault(boolean, true),
});

/** Reads a log driver. */
export const logDriver: Reader<NonNullable<TaskSpec['logDriver']>> = object({
  name: required(text),
  options: withDefault(labels, {}),
});

/** Reads a placement strategy. */
export const placementStrategy: Reader<PlacementStrategy> = oneOf(['spread', 'binpack', 'least-used']);

const placement = object<Placement>({
  constraints: withDefault(texts, defaultPlacement.constraints),
  preferences: withDefault(
    listOf(object<Placement['preferences'][number]>({ spread: required(someText) })),
    defaultPlacement.preferences,
  ),
  maxReplicasPerNode: withDefault(integer(0), defaultPlacement.maxReplicasPerNode),
  platforms: withDefault(
    listOf(
      object<Placement['platforms'][number]>({
        os: withDefault(text, ''),
        architecture: withDefault(text, ''),
      }),
    ),
    defaultPlacement.platforms,
  ),
  affinities: optional(listOf(affinity)),
  strategy: optional(placementStrategy),
  volumeAffinity: optional(oneOf(['preferred', 'required'])),
  preferredConstraints: optional(texts),
});

const attachment = object<NetworkAttachmentConfig>({
  target: required(someText as Reader<string> as Reader<NetworkId>),
  aliases: withDefault(texts, []),
  driverOptions: optional(labels),
  ipv4Address: optional(text),
  ipv6Address: optional(text),
});

const podContainer = object<PodContainer>({
  name: required(text),
  container: required(container),
  limits: optional(resourceAmount),
  sidecar: optional(boolean),
});

const task = object<TaskSpec>({
  runtime: withDefault(oneOf(['docker', 'process']), defaultTaskSpec.runtime),
  container: withDefault(container, defaultTaskSpec.container),
  initContainers: optional(listOf(podContainer)),
  sidecars: optional(listOf(podContainer)),
  resources: withDefault(resources, defaultTaskSpec.resources),
  restart: withDefault(restart, defaultTaskSpec.restart),
  placement: withDefault(placement, defaultTaskSpec.placement),
  networks: withDefault(listOf(attachment), defaultTaskSpec.networks),
  logDriver: optional(logDriver),
  forceUpdate: withDefault(integer(0), defaultTaskSpec.forceUpdate),
  whenCutOff: optional(oneOf(['keep', 'stop'])),
  apiAccess: optional(boolean),
});

const updateConfig = object<UpdateConfig>({
  parallelism: withDefault(integer(0), defaultUpdateConfig.parallelism),
  delayMs: withDefault(durationMs, defaultUpdateConfig.delayMs),
  failureAction: withDefault(oneOf(['pause', 'continue', 'rollback']), defaultUpdateConfig.failureAction),
  monitorMs: withDefault(durationMs, defaultUpdateConfig.monitorMs),
  maxFailureRatio: withDefault(number(0, 1), defaultUpdateConfig.maxFailureRatio),
  order: withDefault(oneOf(['stop-first', 'start-first']), defaultUpdateConfig.order),
});

const rebalance = object<RebalanceConfig>({
  maxMoves: withDefault(integer(1, REPLICAS_MAX), defaultRebalanceConfig.maxMoves),
  margin: withDefault(integer(2, REPLICAS_MAX), defaultRebalanceConfig.margin),
  cooldownMs: withDefault(durationMs, defaultRebalanceConfig.cooldownMs),
});

const schedule = object<ScheduleConfig>({
  cron: required(someText),
  timeZone: withDefault(text, defaultScheduleConfig.timeZone),
  whenRunning: withDefault(oneOf(['forbid', 'replace']), defaultScheduleConfig.whenRunning),
  startDeadlineMs: optional(durationMs),
  suspended: withDefault(boolean, defaultScheduleConfig.suspended),
});

const useTarget = object<UseTarget>({
  percent: optional(integer(1, TARGET_PERCENT_MAX)),
  amount: optional(integer(1)),
});

const autoscale = object<AutoscaleConfig>({
  min: withDefault(integer(1, REPLICAS_MAX), defaultAutoscaleConfig.min),
  max: required(integer(1, REPLICAS_MAX)),
  cpu: optional(useTarget),
  memory: optional(useTarget),
  growMax: optional(integer(1, REPLICAS_MAX)),
  shrinkMax: optional(integer(1, REPLICAS_MAX)),
  shrinkAfterMs: withDefault(
    number(SHRINK_AFTER_MS_MIN, SHRINK_AFTER_MS_MAX),
    defaultAutoscaleConfig.shrinkAfterMs,
  ),
});

const port = object<PortConfig>({
  name: optional(text),
  protocol: withDefault(oneOf(['tcp', 'udp', 'sctp']), 'tcp'),
  targetPort: required(integer(1, PORT_MAX)),
  publishedPort: withDefault(integer(0, PORT_MAX), 0),
  publishMode: withDefault(oneOf(['ingress', 'host']), 'ingress'),
  hostIps: optional(listOf(text)),
  proxyProtocol: optional(oneOf(['v1', 'v2'])),
});

const endpoint = object<EndpointSpec>({
  mode: withDefault(oneOf(['vip', 'dnsrr']), defaultEndpointSpec.mode),
  ports: withDefault(listOf(port), defaultEndpointSpec.ports),
  sessionAffinity: optional(oneOf(['none', 'client-ip'])),
});

type ModeOf<K extends ServiceMode['kind']> = Extract<ServiceMode, { kind: K }>;

const modeReaders: { readonly [K in ServiceMode['kind']]: Reader<ModeOf<K>> } = {
  replicated: object<ModeOf<'replicated'>>({
    kind: required(oneOf(['replicated'])),
    replicas: withDefault(integer(0, REPLICAS_MAX), 1),
  }),
  global: object<ModeOf<'global'>>({ kind: required(oneOf(['global'])) }),
  'replicated-job': object<ModeOf<'replicated-job'>>({
    kind: required(oneOf(['replicated-job'])),
    maxConcurrent: withDefault(integer(0, REPLICAS_MAX), 1),
    totalCompletions: withDefault(integer(0, REPLICAS_MAX), 1),
  }),
  'global-job': object<ModeOf<'global-job'>>({ kind: required(oneOf(['global-job'])) }),
};

const modeKind = oneOf(['replicated', 'global', 'replicated-job', 'global-job']);

const mode: Reader<ServiceMode> = described(
  (value: unknown, path: string, problems: Problems) => {
    const known = problems.length;
    const hasKind = typeof value === 'object' && value !== null && 'kind' in value;
    const kind = hasKind ? modeKind(value.kind, `${path}.kind`, problems) : 'replicated';
    return problems.length > known ? defaultServiceSpec.mode : modeReaders[kind](value, path, problems);
  },
  () => ({ anyOf: Object.values(modeReaders).map(schemaOf) }),
);

/** Reads a service spec, filling defaults. */
export const readServiceSpec: Reader<ServiceSpec> = object<ServiceSpec>({
  name: required(text),
  labels: withDefault(labels, defaultServiceSpec.labels),
  task: required(task),
  mode: withDefault(mode, defaultServiceSpec.mode),
  update: withDefault(updateConfig, defaultServiceSpec.update),
  rollback: withDefault(updateConfig, defaultServiceSpec.rollback),
  endpoint: withDefault(endpoint, defaultServiceSpec.endpoint),
  rebalance: optional(rebalance),
  schedule: optional(schedule),
  autoscale: optional(autoscale),
  dockerEcho: optional(text),
});
