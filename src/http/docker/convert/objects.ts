/** Converts services, nodes, networks, secrets and configs to Docker's response format. */
import { compareTexts } from '../../../base/order.ts';
import type { NodeView, ServiceView } from '../../../model/api.ts';
import type { Config, Meta, Network, Secret, Service, UpdateStatus } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { map, struct, text } from '../go-json.ts';
import { decodedEcho, filledIn } from './echo.ts';
import { endpointToDocker, isJobMode, portToDocker, shownServiceSpec } from './service-spec.ts';
import { shownPreviousSpec, shownUpdateStatus } from './last-update.ts';
import { genericToDocker } from './task-spec.ts';
import { omitEmptyObject, timestamp } from './values.ts';
import { isIgnoredOption } from './network.ts';

const networkEcho = struct('echo', {
  Options: map(text),
  IPAMOptions: map(text),
  IPv6Config: struct('echo', { IPRange: text, Gateway: text }),
});
const nodeEcho = struct('echo', { Name: text });

/** The fields common to all objects. */
export function commonFields(id: string, meta: Meta): object {
  return {
    ID: id,
    Version: { Index: meta.version },
    CreatedAt: timestamp(meta.createdAt),
    UpdatedAt: timestamp(meta.updatedAt),
  };
}

export interface ServiceOptions {
  readonly insertDefaults?: boolean;
  /** Include task counts. */
  readonly status?: boolean;
}

export function serviceToDocker(service: ServiceView, options: ServiceOptions = {}): object {
  const [spec, previousSpec] = [service.spec, shownPreviousSpec(service)];
  return {
    ...serviceFields(service, options),
    Spec: shownServiceSpec(spec, options.insertDefaults),
    ...(previousSpec === undefined ? {} : { PreviousSpec: shownServiceSpec(previousSpec) }),
  };
}

/** Caches the JSON of service specs, which rarely change between two list requests. */
const specTexts = new WeakMap<ServiceSpec, string>();

function specText(spec: ServiceSpec): string {
  return specTexts.getOrInsertComputed(spec, () => JSON.stringify(shownServiceSpec(spec)));
}

/** Serializes a service using the cached JSON of its specs; for long lists. */
export function serviceText(service: ServiceView, options: ServiceOptions): string {
  const [spec, previousSpec] = [service.spec, shownPreviousSpec(service)];
  const previous = previousSpec === undefined ? '' : `,"PreviousSpec":${specText(previousSpec)}`;
  const fields = JSON.stringify(serviceFields(service, options));
  return `${fields.slice(0, -1)},"Spec":${specText(spec)}${previous}}`;
}

/** The fields of a service other than its specs. */
function serviceFields(service: ServiceView, options: ServiceOptions): object {
  const { spec, taskCounts } = service;
  const updateStatus = shownUpdateStatus(service);
  return {
    ...commonFields(service.id, service.meta),
    Endpoint: endpointOf(service),
    ...(updateStatus === undefined ? {} : { UpdateStatus: updateStatusToDocker(updateStatus, service) }),
    ...(options.status === true
      ? {
          ServiceStatus: {
            RunningTasks: service.selection?.ready ?? taskCounts.running,
            DesiredTasks: service.selection?.selected ?? taskCounts.desired,
            CompletedTasks: taskCounts.completed,
          },
        }
      : {}),
    ...(isJobMode(spec.mode)
      ? {
          JobStatus: {
            JobIteration: { Index: service.jobIteration ?? 0 },
            ...lastExecution(service),
          },
        }
      : {}),
  };
}

/** When a job last ran; absent for a scheduled job that has not run yet. */
function lastExecution({ scheduleStatus, meta }: Service): object {
  if (scheduleStatus === undefined) return { LastExecution: timestamp(meta.updatedAt) };
  const { lastRun } = scheduleStatus;
  return lastRun === undefined ? {} : { LastExecution: timestamp(lastRun.startedAt) };
}

function endpointOf({ endpoint, spec }: Service): object {
  return {
    Spec: endpointToDocker(spec.endpoint),
    ...(endpoint.ports.length === 0 ? {} : { Ports: endpoint.ports.map(portToDocker) }),
    ...(endpoint.virtualIps.length === 0
      ? {}
      : {
          VirtualIPs: endpoint.virtualIps.map(({ networkId, address }) => ({
            NetworkID: networkId,
            Addr: address,
          })),
        }),
  };
}

/** Docker's clients wait while an update is in progress and fail if it is paused, so ready canaries complete it. */
function updateStatusToDocker(stored: UpdateStatus, { canaryStatus }: Service): object {
  const status: UpdateStatus =
    canaryStatus?.state === 'ready'
      ? { ...stored, state: 'completed', completedAt: canaryStatus.readyAt }
      : stored;
  return {
    State: status.state,
    StartedAt: timestamp(status.startedAt),
    ...(status.completedAt === undefined ? {} : { CompletedAt: timestamp(status.completedAt) }),
    Message: status.message,
  };
}

/** A network as embedded in a task's `NetworksAttachments`. */
export function attachedNetwork(network: Network): object {
  const { spec } = network;
  return {
    ...commonFields(network.id, network.meta),
    Spec: {
      Name: spec.name,
      Labels: spec.labels,
      DriverConfiguration: { Name: spec.driver },
      ...(spec.internal ? { Internal: true } : {}),
      ...(spec.attachable ? { Attachable: true } : {}),
      ...(spec.ingress ? { Ingress: true } : {}),
      IPAMOptions: { Driver: { Name: 'default' } },
      Scope: 'swarm',
    },
    DriverState: { Name: spec.driver, Options: networkOptions(network) },
    IPAMOptions: { Driver: { Name: 'default' }, Configs: ipamConfigs(network) },
  };
}

/** A swarm-scoped network as returned by `GET /networks`. */
export function networkToDocker(network: Network): object {
  const { spec } = network;
  return {
    Name: spec.name,
    Id: network.id,
    Created: timestamp(network.meta.createdAt),
    Scope: 'swarm',
    Driver: spec.driver,
    EnableIPv4: true,
    EnableIPv6: spec.ipv6 === true,
    IPAM: {
      Driver: 'default',
      Options: decodedEcho(networkEcho, spec).IPAMOptions ?? null,
      Config: ipamConfigs(network),
    },
    Internal: spec.internal,
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    ConfigFrom: { Network: spec.configFrom ?? '' },
    ConfigOnly: false,
    Containers: null,
    Options: networkOptions(network),
    Labels: omitEmptyObject(spec.labels) ?? null,
  };
}

function networkOptions({ spec, vni }: Network): Readonly<Record<string, string>> {
  const echoed = Object.entries(decodedEcho(networkEcho, spec).Options ?? {});
  return {
    ...(spec.encrypted === undefined ? {} : { encrypted: spec.encrypted ? '' : 'false' }),
    ...spec.driverOptions,
    ...(vni === 0 ? {} : { 'com.docker.network.driver.overlay.vxlanid_list': String(vni) }),
    ...Object.fromEntries(echoed.filter(([name]) => isIgnoredOption(spec, name))),
  };
}

function ipamConfigs({ spec, subnet: allocated }: Network): readonly object[] {
  const subnet = allocated === '' ? (spec.subnet ?? '') : allocated;
  const range = spec.ipRange === undefined ? {} : { IPRange: spec.ipRange };
  const four =
    subnet === '' ? [] : [{ Subnet: subnet, ...range, Gateway: spec.gateway ?? firstAddress(subnet) }];
  if (spec.subnet6 === undefined) return four;
  return [...four, filledIn({ Subnet: spec.subnet6 }, decodedEcho(networkEcho, spec).IPv6Config)];
}

/** The first host address of an IPv4 subnet, which is the default gateway. */
function firstAddress(subnet: string): string {
  const [address = ''] = subnet.split('/');
  return address.replace(/\d+$/, (last) => String(Number(last) + 1));
}

/** The cluster's root certificate, as in Docker's `TLSInfo`. */
export interface TrustInfo {
  readonly TrustRoot: string;
  readonly CertIssuerSubject: string;
  readonly CertIssuerPublicKey: string;
}

export function nodeToDocker(node: NodeView, trust: TrustInfo): object {
  const { description, managerStatus, spec, status } = node;
  const generic = genericToDocker(description.resources.generic);
  return {
    ...commonFields(node.id, node.meta),
    Spec: {
      ...decodedEcho(nodeEcho, spec),
      Labels: spec.labels,
      Role: spec.role,
      Availability: spec.availability,
    },
    Description: {
      Hostname: description.hostname,
      Platform: { Architecture: description.platform.architecture, OS: description.platform.os },
      Resources: {
        NanoCPUs: description.resources.nanoCpus,
        MemoryBytes: description.resources.memoryBytes,
        ...(generic === undefined ? {} : { GenericResources: generic }),
      },
      Engine: {
        // A node without an engine reports swarmd's version.
        EngineVersion:
          description.engineVersion === '' ? description.swarmdVersion : description.engineVersion,
        ...(omitEmptyObject(description.engineLabels) === undefined
          ? {}
          : { Labels: description.engineLabels }),
        Plugins: description.plugins
          .toSorted((a, b) => compareTexts(a.type, b.type) || compareTexts(a.name, b.name))
          .map(({ type, name }) => ({ Type: type, Name: name })),
      },
      TLSInfo: trust,
    },
    Status: {
      State: status.state,
      ...(status.message === '' ? {} : { Message: status.message }),
      Addr: status.address,
    },
    ...(managerStatus === undefined
      ? {}
      : {
          ManagerStatus: {
            ...(managerStatus.leader ? { Leader: true } : {}),
            Reachability: managerStatus.reachable ? 'reachable' : 'unreachable',
            Addr: managerStatus.address,
          },
        }),
  };
}

/** Converts a secret or config. A secret's payload is never included. */
export function payloadToDocker(object: Secret | Config): object {
  const { spec } = object;
  return {
    ...commonFields(object.id, object.meta),
    Spec: {
      Name: spec.name,
      Labels: spec.labels,
      ...(spec.data === '' ? {} : { Data: spec.data }),
      ...(spec.templating === undefined ? {} : { Templating: { Name: spec.templating } }),
    },
  };
}
