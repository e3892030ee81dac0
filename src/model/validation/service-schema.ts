/**
 * The schema of a service spec: the type, range and default of every field. Those of plain settings follow from
 * `model/settings/`. Rules that span fields are in service.ts and task.ts.
 */
import * as z from 'zod';
import {
  defaultEndpointSpec,
  defaultPlacement,
  defaultRestartPolicy,
  defaultServiceSpec,
  defaultTaskSpec,
  defaultUpdateConfig,
} from '../defaults.ts';
import { dependencySchema } from './dependencies.ts';
import { routeSchema } from './routes/schema.ts';
import { integer, list, nonEmptyText, object, portNumber, record, text, variants } from './schema.ts';
import type { NetworkId } from '../ids.ts';
import type {
  AffinityTerm,
  EndpointSpec,
  NetworkAttachmentConfig,
  Placement,
  PlacementStrategy,
  PodContainer,
  PortConfig,
  ResourceAmount,
  ResourceRequirements,
  RestartPolicy,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from '../spec.ts';
import { containerSchema as container } from './container-schema.ts';
import * as workload from './workload/schema.ts';
import { shareSchema } from './sharing.ts';
import { canarySchema } from './workload/canary.ts';
import { REPLICAS_MAX } from '../settings/limits.ts';
import { limitSettings, placementSettings } from '../settings/placement.ts';
import { endpointSettings, serviceSettings } from '../settings/service.ts';
import { restartSettings, taskSettings } from '../settings/task.ts';
import { updateSettings } from '../settings/update.ts';
import { settingsSchema, valueSchema } from './settings-schema.ts';
import { PORT_MAX } from '../network/port-syntax.ts';
import { volumePolicySchema } from './workload/volume-policies.ts';
import { directorySchema, copySchema } from './workload/directories.ts';

const texts = list(text);
const labels = record(text);

const resourceAmount = settingsSchema<ResourceAmount, typeof limitSettings>(
  limitSettings,
  {},
  { generic: record(integer(1)).optional() },
);

const restart = settingsSchema<RestartPolicy, typeof restartSettings>(
  restartSettings,
  defaultRestartPolicy,
  {},
);
const updateConfig = settingsSchema<UpdateConfig, typeof updateSettings>(
  updateSettings,
  defaultUpdateConfig,
  {},
);

const resources = object<ResourceRequirements>({
  limits: resourceAmount.optional(),
  reservations: resourceAmount.optional(),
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
export const placementStrategy: z.ZodType<PlacementStrategy> = valueSchema(placementSettings.strategy.value);

export const placement: z.ZodType<Placement> = settingsSchema<Placement, typeof placementSettings>(
  placementSettings,
  defaultPlacement,
  {
    preferences: list(object<Placement['preferences'][number]>({ spread: nonEmptyText })).default(
      defaultPlacement.preferences,
    ),
    platforms: list(
      object<Placement['platforms'][number]>({
        os: text.default(''),
        architecture: text.default(''),
      }),
    ).default(defaultPlacement.platforms),
    affinities: list(affinity).optional(),
    anyOf: list(texts).optional(),
    tolerations: list(workload.tolerationSchema).optional(),
    spreadLimits: list(workload.spreadLimitSchema).optional(),
    replicaLimits: list(workload.replicaLimitSchema).optional(),
    directories: list(directorySchema).optional(),
    copies: list(copySchema).optional(),
  },
);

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

const task = settingsSchema<TaskSpec, typeof taskSettings>(taskSettings, defaultTaskSpec, {
  container: container.default(defaultTaskSpec.container),
  initContainers: list(podContainer).optional(),
  sidecars: list(podContainer).optional(),
  resources: resources.default(defaultTaskSpec.resources),
  restart: restart.default(defaultTaskSpec.restart),
  placement: placement.default(defaultTaskSpec.placement),
  networks: list(attachment).default(defaultTaskSpec.networks),
  logDriver: logDriver.optional(),
  shares: list(shareSchema).optional(),
});

const port = object<PortConfig>({
  name: text.optional(),
  protocol: z.enum(['tcp', 'udp', 'sctp']).default('tcp'),
  targetPort: portNumber,
  publishedPort: integer(0, PORT_MAX).default(0),
  publishMode: z.enum(['ingress', 'host']).default('ingress'),
  hostIps: list(text).optional(),
  proxyProtocol: z.enum(['v1', 'v2']).optional(),
  dynamic: z.boolean().optional(),
});

const endpoint = settingsSchema<EndpointSpec, typeof endpointSettings>(
  endpointSettings,
  defaultEndpointSpec,
  {
    ports: list(port).default(defaultEndpointSpec.ports),
    exposed: list(workload.exposedPortSchema).optional(),
  },
);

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
export const serviceSpecSchema = settingsSchema<ServiceSpec, typeof serviceSettings>(
  serviceSettings,
  defaultServiceSpec,
  {
    name: text,
    task,
    mode: mode.default(defaultServiceSpec.mode),
    update: updateConfig.default(defaultServiceSpec.update),
    rollback: updateConfig.default(defaultServiceSpec.rollback),
    endpoint: endpoint.default(defaultServiceSpec.endpoint),
    canary: canarySchema.optional(),
    dependsOn: list(dependencySchema).optional(),
    routes: list(routeSchema).optional(),
    selector: workload.selectorSchema.optional(),
    networkPolicy: workload.networkPolicySchema.optional(),
    volumePolicies: list(volumePolicySchema).optional(),
  },
);
