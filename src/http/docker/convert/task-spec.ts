/** Converts task specs to and from Docker's format: resources, restart policy, placement, networks and log driver. */
import { defaultRestartPolicy } from '../../../model/defaults.ts';
import type { NetworkId } from '../../../model/ids.ts';
import type {
  NetworkAttachmentConfig,
  Placement,
  ResourceAmount,
  ResourceRequirements,
  RestartPolicy,
  TaskSpec,
} from '../../../model/spec.ts';
import { containerFromDocker, containerToDocker } from './container.ts';
import { withStoredStorage } from './storage.ts';
import { DockerError } from '../errors.ts';
import type {
  DockerGenericResource,
  DockerNetworkAttachment,
  DockerPlacement,
  DockerResources,
  DockerTaskSpec,
} from '../schema.ts';
import { compact, omitEmptyObject, omitZero, milliseconds, nanoseconds, keepIfEquivalent } from './values.ts';
import { taskSettings, restartSettings } from '../../../model/settings/task.ts';
import { placementSettings } from '../../../model/settings/placement.ts';
import { keptSettings } from '../../../model/settings/kept.ts';
import { omitEmptyList } from '../../../base/compact.ts';

type DockerLimits = NonNullable<DockerResources['Limits']>;
type DockerReservations = NonNullable<DockerResources['Reservations']>;
type DockerRestartPolicy = NonNullable<DockerTaskSpec['RestartPolicy']>;

export function taskSpecToDocker(spec: TaskSpec): DockerTaskSpec {
  const { logDriver } = spec;
  return compact<DockerTaskSpec>({
    ContainerSpec: containerToDocker(spec.container),
    PluginSpec: undefined,
    NetworkAttachmentSpec: undefined,
    Resources: resourcesToDocker(spec.resources),
    RestartPolicy: restartToDocker(spec.restart),
    Placement: placementToDocker(spec.placement),
    Networks: omitEmptyList(spec.networks.map(attachmentToDocker)),
    LogDriver:
      logDriver === undefined
        ? undefined
        : compact<NonNullable<DockerTaskSpec['LogDriver']>>({
            Name: logDriver.name,
            Options: omitEmptyObject(logDriver.options),
          }),
    ForceUpdate: spec.forceUpdate,
    Runtime: 'container',
  });
}

/** @param stored the spec before an update; it supplies the settings that Docker's API cannot express. */
export function taskSpecFromDocker(
  spec: DockerTaskSpec,
  networks: readonly DockerNetworkAttachment[] | undefined,
  stored: TaskSpec | undefined,
): TaskSpec {
  requireContainer(spec);
  const { LogDriver: log } = spec;
  const container = withStoredStorage(
    containerFromDocker(spec.ContainerSpec ?? {}, stored?.container),
    stored?.container,
  );
  const resources = resourcesFromDocker(spec.Resources, stored?.resources);
  const placement = placementFromDocker(spec.Placement, stored?.placement);
  return compact<TaskSpec>({
    ...keptSettings('docker', taskSettings, stored),
    runtime: stored?.runtime === 'process' && container.image === '' ? 'process' : 'docker',
    container: keepIfEquivalent(stored?.container, container, containerToDocker),
    resources: keepIfEquivalent(stored?.resources, resources, resourcesToDocker),
    restart: keepIfEquivalent(
      stored?.restart,
      {
        ...restartFromDocker(spec.RestartPolicy),
        ...keptSettings('docker', restartSettings, stored?.restart),
      },
      restartToDocker,
    ),
    placement: keepIfEquivalent(stored?.placement, placement, placementToDocker),
    networks: (omitEmptyList(spec.Networks) ?? networks ?? []).map((one) =>
      attachmentFromDocker(one, stored),
    ),
    logDriver:
      omitZero(log?.Name) === undefined && omitEmptyObject(log?.Options) === undefined
        ? undefined
        : { name: log?.Name ?? '', options: log?.Options ?? {} },
    forceUpdate: spec.ForceUpdate ?? 0,
    apiAccess: container.image === '' ? stored?.apiAccess : undefined,
  });
}

const runtimes: readonly string[] = ['', 'container', 'plugin', 'attachment'];

function requireContainer(spec: DockerTaskSpec): void {
  const runtime = spec.Runtime ?? '';
  const isContainer = runtime === '' || runtime === 'container';
  if (spec.PluginSpec !== undefined && isContainer === false) {
    throw new DockerError(400, 'plugins as services are not supported by swarmd');
  }
  if (!runtimes.includes(runtime) || runtime === 'attachment')
    throw new DockerError(400, 'unsupported runtime');
  if (!isContainer || spec.ContainerSpec === undefined) {
    throw new DockerError(400, 'mismatched Runtime and *Spec fields');
  }
}

export function genericToDocker(
  generic: Readonly<Record<string, number>> | undefined,
): readonly DockerGenericResource[] | undefined {
  return omitEmptyList(
    Object.entries(generic ?? {}).map(([Kind, Value]) => ({ DiscreteResourceSpec: { Kind, Value } })),
  );
}

function resourcesToDocker({ limits = {}, reservations = {} }: ResourceRequirements): DockerResources {
  return compact<DockerResources>({
    Limits: omitEmptyObject(
      compact<DockerLimits>({
        NanoCPUs: omitZero(limits.nanoCpus),
        MemoryBytes: omitZero(limits.memoryBytes),
        Pids: omitZero(limits.pids),
      }),
    ),
    Reservations: omitEmptyObject(
      compact<DockerReservations>({
        NanoCPUs: omitZero(reservations.nanoCpus),
        MemoryBytes: omitZero(reservations.memoryBytes),
        GenericResources: genericToDocker(reservations.generic),
      }),
    ),
    SwapBytes: limits.swapBytes,
    MemorySwappiness: limits.swappiness,
  });
}

function resourcesFromDocker(
  { Limits: limits = {}, Reservations: reservations = {}, ...swap }: DockerResources = {},
  stored: ResourceRequirements | undefined,
): ResourceRequirements {
  return compact<ResourceRequirements>({
    limits: omitEmptyObject(
      compact<ResourceAmount>({
        nanoCpus: omitZero(limits.NanoCPUs),
        memoryBytes: omitZero(limits.MemoryBytes),
        pids: omitZero(limits.Pids),
        // Older clients do not send these fields.
        swapBytes: swap.SwapBytes ?? stored?.limits?.swapBytes,
        swappiness: swap.MemorySwappiness ?? stored?.limits?.swappiness,
        generic: undefined,
      }),
    ),
    reservations: omitEmptyObject(
      compact<ResourceAmount>({
        nanoCpus: omitZero(reservations.NanoCPUs),
        memoryBytes: omitZero(reservations.MemoryBytes),
        pids: undefined,
        swapBytes: undefined,
        swappiness: undefined,
        generic: genericFromDocker(reservations.GenericResources),
      }),
    ),
  });
}

/** A resource that is asked for by name counts as one of its kind. */
export function genericFromDocker(
  resources: DockerReservations['GenericResources'] = [],
): ResourceAmount['generic'] {
  const counts = new Map<string, number>();
  for (const { DiscreteResourceSpec: counted } of resources)
    if (counted?.Value) counts.set(counted.Kind ?? '', counted.Value);
  for (const { NamedResourceSpec: named } of resources)
    if (named !== undefined) counts.set(named.Kind ?? '', (counts.get(named.Kind ?? '') ?? 0) + 1);
  return omitEmptyObject(Object.fromEntries(counts));
}

function restartToDocker(restart: RestartPolicy): DockerRestartPolicy {
  return compact<DockerRestartPolicy>({
    Condition: restart.condition,
    Delay: nanoseconds(restart.delayMs),
    MaxAttempts: restart.maxAttempts,
    Window: omitZero(nanoseconds(restart.windowMs)),
  });
}

function restartFromDocker(restart: DockerRestartPolicy = {}): RestartPolicy {
  const condition = omitZero(restart.Condition) ?? 'any';
  if (condition !== 'any' && condition !== 'none' && condition !== 'on-failure') {
    throw new DockerError(400, `invalid RestartCondition: "${condition}"`);
  }
  return {
    condition,
    delayMs: milliseconds(restart.Delay) ?? defaultRestartPolicy.delayMs,
    maxAttempts: restart.MaxAttempts ?? defaultRestartPolicy.maxAttempts,
    windowMs: milliseconds(restart.Window) ?? defaultRestartPolicy.windowMs,
  };
}

function placementToDocker(placement: Placement): DockerPlacement {
  return compact<DockerPlacement>({
    Constraints: omitEmptyList(placement.constraints),
    Preferences: omitEmptyList(
      placement.preferences.map(({ spread }) => ({ Spread: { SpreadDescriptor: spread } })),
    ),
    MaxReplicas: omitZero(placement.maxReplicasPerNode),
    Platforms: omitEmptyList(
      placement.platforms.map(({ os, architecture }) =>
        compact<{ Architecture?: string; OS?: string }>({
          Architecture: omitZero(architecture),
          OS: omitZero(os),
        }),
      ),
    ),
  });
}

function placementFromDocker(placement: DockerPlacement = {}, stored: Placement | undefined): Placement {
  return compact<Placement>({
    ...keptSettings('docker', placementSettings, stored),
    constraints: placement.Constraints ?? [],
    // Docker ignores preferences other than spread.
    preferences: (placement.Preferences ?? []).flatMap(({ Spread }) =>
      Spread === undefined ? [] : [{ spread: Spread.SpreadDescriptor ?? '' }],
    ),
    maxReplicasPerNode: placement.MaxReplicas ?? 0,
    platforms: (placement.Platforms ?? []).map(({ OS = '', Architecture = '' }) => ({
      os: OS,
      architecture: Architecture,
    })),
  });
}

function attachmentToDocker(attachment: NetworkAttachmentConfig): DockerNetworkAttachment {
  return compact<DockerNetworkAttachment>({
    Target: attachment.target,
    Aliases: omitEmptyList(attachment.aliases),
    DriverOpts: omitEmptyObject(attachment.driverOptions),
  });
}

function attachmentFromDocker(
  { Target = '', Aliases = [], DriverOpts }: DockerNetworkAttachment,
  stored: TaskSpec | undefined,
): NetworkAttachmentConfig {
  const before = stored?.networks.find((one) => one.target === Target);
  return compact<NetworkAttachmentConfig>({
    target: Target as NetworkId,
    aliases: Aliases,
    driverOptions: omitEmptyObject(DriverOpts),
    ipv4Address: before?.ipv4Address,
    ipv6Address: before?.ipv6Address,
    namesOnly: before?.namesOnly,
  });
}
