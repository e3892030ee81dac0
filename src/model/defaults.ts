/** Defaults of every spec, with units. docs/LIMITS.md lists them. */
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

/** What rebalancing does where a service asks for it and says no more. */
export const defaultRebalanceConfig: RebalanceConfig = { maxMoves: 1, margin: 2, cooldownMs: 60_000 };

/** What a schedule is where no more than its expression is given. UTC is the same on every machine that asks. */
export const defaultScheduleConfig: Omit<ScheduleConfig, 'cron'> = {
  timeZone: 'UTC',
  whenRunning: 'forbid',
  suspended: false,
};

/** What autoscaling does where a service says no more than its bounds and targets: as Kubernetes does. */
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

/** A replicated service of one task; the caller gives the name and what differs. */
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

/** UDP port of the traffic between tasks of different nodes. Docker's is 4789; the two may run side by side. */
export const DATA_PATH_PORT = 4790;

/** Bounds of the time between heartbeats. */
export const HEARTBEAT_MS_MIN = 100;
export const HEARTBEAT_MS_MAX = 3_600_000;

/** Bounds of a node certificate's life. A removed node is refused for the longest, so longer ones cannot be had. */
export const CERTIFICATE_LIFETIME_MS_MIN = 3_600_000;
export const CERTIFICATE_LIFETIME_MS_MAX = 90 * 24 * 3_600_000;

/** A node is DOWN after this many heartbeat periods without a heartbeat. */
export const HEARTBEATS_MISSED_MAX = 3;

/**
 * A worker that heard of no leader for this many heartbeat periods ends the tasks that ask for it. More than a change of
 * leader takes: a cluster that elects one must not lose them.
 */
export const PARTITIONED_HEARTBEATS = 6;
/**
 * Time a leader grants such a worker besides, for clocks that differ and an engine that is slow to kill; one second of it
 * is for watches, whose two ends may have heard of each other at times so far apart.
 */
export const FENCE_MARGIN_MS = 4_000;

/** First and last port given to published ports without a number. */
export const DYNAMIC_PORT_FIRST = 30_000;
export const DYNAMIC_PORT_LAST = 32_767;

/** Smallest resource amounts accepted: 0.001 CPU, 4 MiB. */
export const NANO_CPUS_MIN = 1_000_000;
export const MEMORY_BYTES_MIN = 4 * 1024 * 1024;

/** Payload bounds of configs and secrets, bytes. */
export const SECRET_BYTES_MAX = 500 * 1024;
export const CONFIG_BYTES_MAX = 1000 * 1024;
/** All configs and secrets together, bytes: each manager has them in memory and on disk, and sends them to new ones. */
export const PAYLOADS_BYTES_MAX = 384 * 1024 * 1024;

/** A replacement waits at most this long for the task before it to stop. */
export const STOP_WAIT_MS = 60_000;

/** A task of an update that makes no progress towards RUNNING for this long counts as a failure. */
export const UPDATE_START_DEADLINE_MS = 600_000;

/** Most restarts counted inside a window; a higher `maxAttempts` with a window acts as this. */
export const WINDOW_RESTARTS_MAX = 1_000;

/** Options of the overlay driver: the size of packets in bytes, and encryption between nodes. */
export const MTU_OPTION = 'com.docker.network.driver.mtu';
export const ENCRYPTED_OPTION = 'encrypted';

/** Whether traffic of the network is to be encrypted between nodes. */
export function isEncrypted({
  encrypted,
  driverOptions,
}: Pick<NetworkSpec, 'encrypted' | 'driverOptions'>): boolean {
  return encrypted === true || driverOptions[ENCRYPTED_OPTION] !== undefined;
}
