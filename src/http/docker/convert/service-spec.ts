/** Converts service specs to and from Docker's format. */
import { defaultUpdateConfig } from '../../../model/defaults.ts';
import type {
  EndpointSpec,
  PortConfig,
  ServiceMode,
  ServiceSpec,
  UpdateConfig,
} from '../../../model/spec.ts';
import { decodedEcho, echoOf, filledIn, omittedZeros } from './echo.ts';
import { DockerError } from '../errors.ts';
import {
  type DockerEndpointSpec,
  type DockerServiceSpec,
  type DockerUpdateConfig,
  serviceSpec,
} from '../schema.ts';
import { taskSpecFromDocker, taskSpecToDocker } from './task-spec.ts';
import { compact, omitZero, milliseconds, nanoseconds, keepIfEquivalent } from './values.ts';
import { updateSettings } from '../../../model/settings/update.ts';
import { endpointSettings, serviceSettings } from '../../../model/settings/service.ts';
import { keptSettings } from '../../../model/settings/kept.ts';
import { largeEcho, widened } from './large-integers.ts';
import { serviceRules } from './substitute-rules.ts';
import { asSent } from './substitutes.ts';
import { omitEmptyList } from '../../../base/compact.ts';

type DockerMode = NonNullable<DockerServiceSpec['Mode']>;
type DockerPort = NonNullable<DockerEndpointSpec['Ports']>[number];

/**
 * Converts a spec to Docker's format.
 *
 * @param insertDefaults include update and rollback settings even if they are the defaults and no client sent them.
 * Without it a job has none, which is required when a client sends the spec back.
 */
export function serviceSpecToDocker(spec: ServiceSpec, insertDefaults = false): DockerServiceSpec {
  const echo = decodedEcho(serviceSpec, spec);
  const response = compact<DockerServiceSpec>({
    Name: spec.name,
    Labels: spec.labels,
    TaskTemplate: taskSpecToDocker(spec.task),
    Mode: modeToDocker(spec.mode),
    UpdateConfig: updateToDocker(spec.update, insertDefaults || 'UpdateConfig' in echo),
    RollbackConfig: updateToDocker(spec.rollback, insertDefaults || 'RollbackConfig' in echo),
    Networks: undefined,
    EndpointSpec: endpointToDocker(spec.endpoint),
  });
  return asSent(serviceRules, filledIn(response, omittedZeros(echo, response)), echoOf(spec)['Sent']);
}

/** Like {@link serviceSpecToDocker}, with exact 64-bit integers. */
export function shownServiceSpec(spec: ServiceSpec, insertDefaults = false): object {
  return widened(serviceSpec, serviceSpecToDocker(spec, insertDefaults), decodedEcho(largeEcho, spec).Large);
}

/** The settings in `sent` that would be lost in its conversion to `spec`. */
export function serviceEcho(sent: DockerServiceSpec, spec: ServiceSpec): object {
  return {
    ...(sent.UpdateConfig === undefined ? {} : { UpdateConfig: {} }),
    ...(sent.RollbackConfig === undefined ? {} : { RollbackConfig: {} }),
    ...(omittedZeros(sent, serviceSpecToDocker(spec, true)) as object | undefined),
  };
}

/** @param stored the spec before an update; it supplies the settings that Docker's API cannot express. */
export function serviceSpecFromDocker(spec: DockerServiceSpec, stored?: ServiceSpec): ServiceSpec {
  const task = taskSpecFromDocker(spec.TaskTemplate ?? {}, spec.Networks, stored?.task);
  const mode = modeFromDocker(spec.Mode ?? {}, stored);
  return compact<ServiceSpec>({
    ...keptSettings('docker', serviceSettings, stored),
    name: spec.Name ?? '',
    labels: spec.Labels ?? {},
    task,
    mode,
    update: {
      ...updateFromDocker(spec.UpdateConfig),
      ...keptSettings('docker', updateSettings, stored?.update),
    },
    rollback: {
      ...updateFromDocker(spec.RollbackConfig),
      ...keptSettings('docker', updateSettings, stored?.rollback),
    },
    endpoint: keepIfEquivalent(
      stored?.endpoint,
      endpointFromDocker(spec.EndpointSpec, stored?.endpoint),
      endpointToDocker,
    ),
  });
}

/** Whether the mode's tasks run to completion. */
export function isJobMode({ kind }: ServiceMode): boolean {
  return kind === 'replicated-job' || kind === 'global-job';
}

function modeToDocker(mode: ServiceMode): DockerMode {
  switch (mode.kind) {
    case 'replicated':
      return { Replicated: { Replicas: mode.replicas } };
    case 'global':
      return { Global: {} };
    case 'replicated-job':
      return {
        ReplicatedJob: { MaxConcurrent: mode.maxConcurrent, TotalCompletions: mode.totalCompletions },
      };
    case 'global-job':
      return { GlobalJob: {} };
  }
}

function modeFromDocker(
  { Replicated, Global, ReplicatedJob, GlobalJob }: DockerMode,
  stored: ServiceSpec | undefined,
): ServiceMode {
  const named = [Replicated, Global, ReplicatedJob, GlobalJob].filter((mode) => mode !== undefined);
  if (named.length > 1) throw new DockerError(400, 'must specify only one service mode');
  if (Global !== undefined) return { kind: 'global' };
  if (GlobalJob !== undefined) return { kind: 'global-job' };
  if (ReplicatedJob === undefined) {
    const replicas = Replicated?.Replicas ?? autoscaledReplicas(stored) ?? 1;
    return { kind: 'replicated', replicas };
  }
  const maxConcurrent = ReplicatedJob.MaxConcurrent ?? 1;
  return {
    ...(stored?.mode.kind === 'replicated-job' && stored.mode),
    kind: 'replicated-job',
    maxConcurrent,
    totalCompletions: ReplicatedJob.TotalCompletions ?? maxConcurrent,
  };
}

/** The current replica count of an autoscaled service. */
function autoscaledReplicas(stored: ServiceSpec | undefined): number | undefined {
  return stored?.autoscale !== undefined && stored.mode.kind === 'replicated'
    ? stored.mode.replicas
    : undefined;
}

function updateToDocker(config: UpdateConfig, insertDefaults: boolean): DockerUpdateConfig | undefined {
  const isDefault = (Object.keys(defaultUpdateConfig) as (keyof UpdateConfig)[]).every(
    (key) => config[key] === defaultUpdateConfig[key],
  );
  if (isDefault && !insertDefaults) return undefined;
  return compact<DockerUpdateConfig>({
    Parallelism: config.parallelism,
    Delay: omitZero(nanoseconds(config.delayMs)),
    FailureAction: config.failureAction,
    Monitor: nanoseconds(config.monitorMs),
    MaxFailureRatio: config.maxFailureRatio,
    Order: config.order,
  });
}

const failureActions = ['pause', 'continue', 'rollback'] as const;
const orders = ['stop-first', 'start-first'] as const;

function updateFromDocker(config: DockerUpdateConfig | undefined): UpdateConfig {
  if (config === undefined) return defaultUpdateConfig;
  const action = omitZero(config.FailureAction) ?? 'pause';
  const failureAction = failureActions.find((known) => known === action);
  if (failureAction === undefined) {
    throw new DockerError(400, `unrecognized update failure action ${action}`);
  }
  const requested = omitZero(config.Order) ?? 'stop-first';
  const order = orders.find((known) => known === requested);
  if (order === undefined) throw new DockerError(400, `unrecognized update order ${requested}`);
  return {
    parallelism: config.Parallelism ?? 0,
    delayMs: milliseconds(config.Delay) ?? defaultUpdateConfig.delayMs,
    failureAction,
    monitorMs: milliseconds(config.Monitor) ?? defaultUpdateConfig.monitorMs,
    maxFailureRatio: config.MaxFailureRatio ?? defaultUpdateConfig.maxFailureRatio,
    order,
  };
}

export function portToDocker(port: PortConfig): DockerPort {
  return compact<DockerPort>({
    Name: omitZero(port.name),
    Protocol: port.protocol,
    TargetPort: omitZero(port.targetPort),
    PublishedPort: omitZero(port.publishedPort),
    PublishMode: port.publishMode,
  });
}

export function endpointToDocker(endpoint: EndpointSpec): DockerEndpointSpec {
  return compact<DockerEndpointSpec>({
    Mode: endpoint.mode,
    Ports: omitEmptyList(endpoint.ports.map(portToDocker)),
  });
}

function endpointFromDocker(
  { Mode, Ports = [] }: DockerEndpointSpec = {},
  stored: EndpointSpec | undefined,
): EndpointSpec {
  if (!['', 'vip', 'dnsrr'].includes(Mode ?? ''))
    throw new DockerError(400, `invalid resolution mode: ${JSON.stringify(Mode)}`);
  return compact<EndpointSpec>({
    ...keptSettings('docker', endpointSettings, stored),
    mode: Mode === 'dnsrr' ? 'dnsrr' : 'vip',
    ports: Ports.map((port) => portFromDocker(port, stored)),
  });
}

function portFromDocker(port: DockerPort, stored: EndpointSpec | undefined): PortConfig {
  // Docker treats any other value as the default.
  const protocol = port.Protocol === 'udp' || port.Protocol === 'sctp' ? port.Protocol : 'tcp';
  const { TargetPort: targetPort = 0, PublishedPort: publishedPort = 0 } = port;
  const before = stored?.ports.find(
    (one) =>
      one.protocol === protocol && one.targetPort === targetPort && one.publishedPort === publishedPort,
  );
  return compact<PortConfig>({
    name: omitZero(port.Name),
    protocol,
    targetPort,
    publishedPort,
    publishMode: port.PublishMode === 'host' ? 'host' : 'ingress',
    hostIps: before?.hostIps,
    proxyProtocol: before?.proxyProtocol,
    dynamic:
      port.PublishMode === 'host'
        ? stored?.ports.find(
            (one) => one.dynamic && one.protocol === protocol && one.targetPort === targetPort,
          )?.dynamic
        : undefined,
  });
}
