/**
 * The schema of a service spec: the type, range and default of every field. Rules that span fields are in service.ts
 * and task.ts.
 */
import * as z from 'zod';
import {
  defaultAutoscaleConfig,
  defaultEndpointSpec,
  defaultPlacement,
  defaultRebalanceConfig,
  defaultRestartPolicy,
  defaultScheduleConfig,
  defaultServiceSpec,
  defaultTaskSpec,
  defaultUpdateConfig,
} from '../defaults.ts';
import { dependencySchema } from './dependencies.ts';
import { routeSchema } from './routes/schema.ts';
import { integer, list, nonEmptyText, number, object, record, text, variants } from './schema.ts';
import type { NetworkId } from '../ids.ts';
import type {
  AffinityTerm,
  AutoscaleConfig,
  EndpointSpec,
  NetworkAttachmentConfig,
  Placement,
  PlacementStrategy,
  PodContainer,
  PortConfig,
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
import {
  AUTO_UPDATE_INTERVAL_MS,
  POLL_INTERVAL_MS_MAX,
  POLL_INTERVAL_MS_MIN,
} from '../follow/auto-update.ts';
import { containerSchema as container } from './container-schema.ts';
import * as workload from './workload/schema.ts';
import { shareSchema } from './sharing.ts';
import { canarySchema } from './workload/canary.ts';
import { PRIORITY_MAX, PRIORITY_MIN } from '../placement/priority.ts';

/** The most replicas of one service, so that a typo cannot fill the cluster. */
export const REPLICAS_MAX = 100_000;

/** The range of a target for requests a second or open requests. */
export const TRAFFIC_TARGET_MIN = 0.1;
export const TRAFFIC_TARGET_MAX = 1_000_000;
/** The range of the idle time before a service is scaled to zero. */
export const IDLE_AFTER_MS_MIN = 5_000;
export const IDLE_AFTER_MS_MAX = 86_400_000;
/** The highest autoscaling target, as a percentage of the reservation. */
export const TARGET_PERCENT_MAX = 1_000;
/** The shortest scale-down stabilization window: a few samples. */
export const SHRINK_AFTER_MS_MIN = 30_000;
/** The longest scale-down stabilization window, whose samples are kept in memory. */
export const SHRINK_AFTER_MS_MAX = 3_600_000;

const PORT_MAX = 65_535;

const texts = list(text);
const labels = record(text);
const durationMs = number(0);

const resourceAmount = object<ResourceAmount>({
  nanoCpus: integer(0).optional(),
  memoryBytes: integer(0).optional(),
  pids: integer(-1).optional(),
  swapBytes: integer(-1).optional(),
  swappiness: integer(0, 100).optional(),
  generic: record(integer(1)).optional(),
});

const resources = object<ResourceRequirements>({
  limits: resourceAmount.optional(),
  reservations: resourceAmount.optional(),
});

const restart = object<RestartPolicy>({
  condition: z.enum(['none', 'on-failure', 'any']).default(defaultRestartPolicy.condition),
  delayMs: durationMs.default(defaultRestartPolicy.delayMs),
  maxAttempts: integer(0).default(defaultRestartPolicy.maxAttempts),
  windowMs: durationMs.default(defaultRestartPolicy.windowMs),
  backoff: workload.backoffSchema.optional(),
});

const affinity = object<AffinityTerm>({
  kind: z.enum(['affinity', 'anti-affinity']),
  service: nonEmptyText.optional(),
  label: nonEmptyText.optional(),
  topology: nonEmptyText.optional(),
  required: z.boolean().default(true),
});

/** The schema of a log driver. */
export const logDriver = object<NonNullable<TaskSpec['logDriver']>>({
  name: text,
  options: labels.default({}),
});

/** The schema of a placement strategy. */
export const placementStrategy: z.ZodType<PlacementStrategy> = z.enum(['spread', 'binpack', 'least-used']);

const placement = object<Placement>({
  constraints: texts.default(defaultPlacement.constraints),
  preferences: list(object<Placement['preferences'][number]>({ spread: nonEmptyText })).default(
    defaultPlacement.preferences,
  ),
  maxReplicasPerNode: integer(0).default(defaultPlacement.maxReplicasPerNode),
  platforms: list(
    object<Placement['platforms'][number]>({
      os: text.default(''),
      architecture: text.default(''),
    }),
  ).default(defaultPlacement.platforms),
  affinities: list(affinity).optional(),
  strategy: placementStrategy.optional(),
  volumeAffinity: z.enum(['preferred', 'required']).optional(),
  preferredConstraints: texts.optional(),
  anyOf: list(texts).optional(),
  tolerations: list(workload.tolerationSchema).optional(),
  spreadLimits: list(workload.spreadLimitSchema).optional(),
  replicaLimits: list(workload.replicaLimitSchema).optional(),
});

const attachment = object<NetworkAttachmentConfig>({
  target: nonEmptyText as z.ZodType<string> as z.ZodType<NetworkId>,
  aliases: texts.default([]),
  driverOptions: labels.optional(),
  ipv4Address: text.optional(),
  ipv6Address: text.optional(),
  namesOnly: z.boolean().optional(),
});

const podContainer = object<PodContainer>({
  name: text,
  container,
  limits: resourceAmount.optional(),
  sidecar: z.boolean().optional(),
  mayExit: z.boolean().optional(),
});

const task = object<TaskSpec>({
  runtime: z.enum(['docker', 'process']).default(defaultTaskSpec.runtime),
  engineRuntime: text.optional(),
  container: container.default(defaultTaskSpec.container),
  initContainers: list(podContainer).optional(),
  sidecars: list(podContainer).optional(),
  resources: resources.default(defaultTaskSpec.resources),
  restart: restart.default(defaultTaskSpec.restart),
  placement: placement.default(defaultTaskSpec.placement),
  networks: list(attachment).default(defaultTaskSpec.networks),
  logDriver: logDriver.optional(),
  forceUpdate: integer(0).default(defaultTaskSpec.forceUpdate),
  whenCutOff: z.enum(['keep', 'stop']).optional(),
  apiAccess: z.boolean().optional(),
  shares: list(shareSchema).optional(),
  discoveryVariables: z.boolean().optional(),
});

const updateConfig = object<UpdateConfig>({
  parallelism: integer(0).default(defaultUpdateConfig.parallelism),
  delayMs: durationMs.default(defaultUpdateConfig.delayMs),
  failureAction: z.enum(['pause', 'continue', 'rollback']).default(defaultUpdateConfig.failureAction),
  monitorMs: durationMs.default(defaultUpdateConfig.monitorMs),
  maxFailureRatio: number(0, 1).default(defaultUpdateConfig.maxFailureRatio),
  order: z.enum(['stop-first', 'start-first']).default(defaultUpdateConfig.order),
  maxSurge: workload.taskCountSchema.optional(),
  maxUnavailable: workload.taskCountSchema.optional(),
});

const rebalance = object<RebalanceConfig>({
  maxMoves: integer(1, REPLICAS_MAX).default(defaultRebalanceConfig.maxMoves),
  margin: integer(2, REPLICAS_MAX).default(defaultRebalanceConfig.margin),
  cooldownMs: durationMs.default(defaultRebalanceConfig.cooldownMs),
});

const schedule = object<ScheduleConfig>({
  cron: nonEmptyText,
  timeZone: text.default(defaultScheduleConfig.timeZone),
  whenRunning: z.enum(['forbid', 'replace']).default(defaultScheduleConfig.whenRunning),
  startDeadlineMs: durationMs.optional(),
  suspended: z.boolean().default(defaultScheduleConfig.suspended),
});

const useTarget = object<UseTarget>({
  percent: integer(1, TARGET_PERCENT_MAX).optional(),
  amount: integer(1).optional(),
});

const autoscale = object<AutoscaleConfig>({
  min: integer(0, REPLICAS_MAX).default(defaultAutoscaleConfig.min),
  max: integer(1, REPLICAS_MAX),
  cpu: useTarget.optional(),
  memory: useTarget.optional(),
  rps: number(TRAFFIC_TARGET_MIN, TRAFFIC_TARGET_MAX).optional(),
  concurrency: number(TRAFFIC_TARGET_MIN, TRAFFIC_TARGET_MAX).optional(),
  idleAfterMs: number(IDLE_AFTER_MS_MIN, IDLE_AFTER_MS_MAX).optional(),
  growMax: integer(1, REPLICAS_MAX).optional(),
  shrinkMax: integer(1, REPLICAS_MAX).optional(),
  shrinkAfterMs: number(SHRINK_AFTER_MS_MIN, SHRINK_AFTER_MS_MAX).default(
    defaultAutoscaleConfig.shrinkAfterMs,
  ),
});

const port = object<PortConfig>({
  name: text.optional(),
  protocol: z.enum(['tcp', 'udp', 'sctp']).default('tcp'),
  targetPort: integer(1, PORT_MAX),
  publishedPort: integer(0, PORT_MAX).default(0),
  publishMode: z.enum(['ingress', 'host']).default('ingress'),
  hostIps: list(text).optional(),
  proxyProtocol: z.enum(['v1', 'v2']).optional(),
  dynamic: z.boolean().optional(),
});

const endpoint = object<EndpointSpec>({
  mode: z.enum(['vip', 'dnsrr']).default(defaultEndpointSpec.mode),
  ports: list(port).default(defaultEndpointSpec.ports),
  sessionAffinity: z.enum(['none', 'client-ip']).optional(),
  exposed: list(workload.exposedPortSchema).optional(),
});

const mode = variants<ServiceMode>({
  replicated: { replicas: integer(0, REPLICAS_MAX).default(1) },
  global: {},
  'replicated-job': {
    maxConcurrent: integer(0, REPLICAS_MAX).default(1),
    totalCompletions: integer(0, REPLICAS_MAX).default(1),
    indexed: z.literal(true).optional(),
    gang: z.literal(true).optional(),
  },
  'global-job': {},
});

/** The schema of a service spec, with defaults. */
export const serviceSpecSchema = object<ServiceSpec>({
  name: text,
  labels: labels.default(defaultServiceSpec.labels),
  task,
  mode: mode.default(defaultServiceSpec.mode),
  update: updateConfig.default(defaultServiceSpec.update),
  rollback: updateConfig.default(defaultServiceSpec.rollback),
  endpoint: endpoint.default(defaultServiceSpec.endpoint),
  canary: canarySchema.optional(),
  rebalance: rebalance.optional(),
  autoUpdate: object<NonNullable<ServiceSpec['autoUpdate']>>({
    intervalMs: number(POLL_INTERVAL_MS_MIN, POLL_INTERVAL_MS_MAX).default(AUTO_UPDATE_INTERVAL_MS),
  }).optional(),
  schedule: schedule.optional(),
  autoscale: autoscale.optional(),
  dependsOn: list(dependencySchema).optional(),
  routes: list(routeSchema).optional(),
  dockerEcho: text.optional(),
  selector: workload.selectorSchema.optional(),
  identity: workload.identitySchema.optional(),
  disruptionBudget: workload.disruptionBudgetSchema.optional(),
  priority: integer(PRIORITY_MIN, PRIORITY_MAX).optional(),
  preemption: z.enum(['never']).optional(),
  networkPolicy: workload.networkPolicySchema.optional(),
});
