/** Defaults and limits of specs. docs/reference/limits.md lists them. */
import type {
  ClusterSpec,
  ContainerSpec,
  EndpointSpec,
  NetworkSpec,
  Placement,
  RebalanceConfig,
  RestartPolicy,
  ScheduleConfig,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from './spec.ts';

export const defaultRestartPolicy: RestartPolicy = {
  condition: 'any',
  delayMs: 5_000,
  maxAttempts: 0,
  windowMs: 0,
};

export const defaultUpdateConfig: UpdateConfig = {
  parallelism: 1,
  delayMs: 0,
  failureAction: 'pause',
  monitorMs: 5_000,
  maxFailureRatio: 0,
  order: 'stop-first',
};

/** Defaults for a service that enables rebalancing. */
export const defaultRebalanceConfig: RebalanceConfig = { maxMoves: 1, margin: 2, cooldownMs: 60_000 };

/** Defaults of a schedule. The zone is UTC so that it does not depend on the client's machine. */
export const defaultScheduleConfig: Omit<ScheduleConfig, 'cron'> = {
  timeZone: 'UTC',
  whenRunning: 'forbid',
  suspended: false,
};

/** Defaults for a service that enables autoscaling; the same as in Kubernetes. */
export const defaultAutoscaleConfig = { min: 1, shrinkAfterMs: 300_000 } as const;

export const defaultPlacement: Placement = {
  constraints: [],
  preferences: [],
  maxReplicasPerNode: 0,
  platforms: [],
};

export const defaultEndpointSpec: EndpointSpec = { mode: 'vip', ports: [] };

export const defaultContainerSpec: ContainerSpec = {
  image: '',
  env: [],
  labels: {},
  stopGraceMs: 10_000,
  mounts: [],
  secrets: [],
  configs: [],
};

export const defaultTaskSpec: TaskSpec = {
  runtime: 'docker',
  container: defaultContainerSpec,
  resources: {},
  restart: defaultRestartPolicy,
  placement: defaultPlacement,
  networks: [],
  forceUpdate: 0,
};

/** A replicated service with one task; the caller adds the name. */
export const defaultServiceSpec: Omit<ServiceSpec, 'name'> = {
  labels: {},
  task: defaultTaskSpec,
  mode: { kind: 'replicated', replicas: 1 },
  update: defaultUpdateConfig,
  rollback: defaultUpdateConfig,
  endpoint: defaultEndpointSpec,
};

export const defaultClusterSpec: ClusterSpec = {
  labels: {},
  taskHistoryLimit: 5,
  heartbeatMs: 1_000,
  orphanAfterMs: 24 * 3_600_000,
  defaultAddressPool: ['10.0.0.0/8'],
  subnetSize: 24,
};

/** The VXLAN port. It differs from Docker's 4789 so that both can run on one host. */
export const DATA_PATH_PORT = 4790;

/** The range of the heartbeat period. */
export const HEARTBEAT_MS_MIN = 100;
export const HEARTBEAT_MS_MAX = 3_600_000;

/**
 * The range of a node certificate's lifetime. A removed node stays blocked for the maximum, so none may last longer.
 */
export const CERTIFICATE_LIFETIME_MS_MIN = 3_600_000;
export const CERTIFICATE_LIFETIME_MS_MAX = 90 * 24 * 3_600_000;

/** A node is DOWN after this many heartbeat periods without a heartbeat. */
export const HEARTBEATS_MISSED_MAX = 3;

/**
 * Heartbeat periods without a leader after which a worker stops its `whenCutOff: 'stop'` tasks, unless its lease
 * has a floor (session/lease.ts).
 */
export const PARTITIONED_HEARTBEATS = 6;
/**
 * Extra time that the leader allows a partitioned worker, for clock drift and an engine that is slow to kill. One
 * second of it covers keepalive connections, whose two ends may last have seen each other that far apart.
 */
export const FENCE_MARGIN_MS = 4_000;

/** The range from which published ports without a number are allocated. */
export const DYNAMIC_PORT_FIRST = 30_000;
export const DYNAMIC_PORT_LAST = 32_767;

/** Smallest resource amounts accepted: 0.001 CPU, 4 MiB. */
export const NANO_CPUS_MIN = 1_000_000;
export const MEMORY_BYTES_MIN = 4 * 1024 * 1024;

/** Payload size limits of secrets and configs. */
export const SECRET_BYTES_MAX = 500 * 1024;
export const CONFIG_BYTES_MAX = 1000 * 1024;
/**
 * The total size of all configs and secrets. Every manager keeps them in memory and on disk, and sends them to new
 * managers.
 */
export const PAYLOADS_BYTES_MAX = 384 * 1024 * 1024;

/** How long a replacement task waits at most for its predecessor to stop. */
export const STOP_WAIT_MS = 60_000;

/** During an update, a task that makes no progress towards RUNNING for this long counts as failed. */
export const UPDATE_START_DEADLINE_MS = 600_000;

/** The most restarts tracked within a window; with a window, `maxAttempts` is capped at this. */
export const WINDOW_RESTARTS_MAX = 1_000;

/** Options of the overlay driver: the MTU in bytes, and encryption between nodes. */
export const MTU_OPTION = 'com.docker.network.driver.mtu';
export const ENCRYPTED_OPTION = 'encrypted';

/** Whether the network's traffic between nodes is encrypted. */
export function isEncrypted({
  encrypted,
  driverOptions,
}: Pick<NetworkSpec, 'encrypted' | 'driverOptions'>): boolean {
  return encrypted === true || driverOptions[ENCRYPTED_OPTION] !== undefined;
}

/** A node that is down for less than this keeps its containers. */
export const OUTAGE_GRACE_MS = 30_000;
