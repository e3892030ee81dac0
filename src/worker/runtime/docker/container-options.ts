/**
 * Pure translation of a task into the engine's container create options.
 *
 * A task runs once, so the engine's restart policy is always off. Labels identify swarmd's containers. Networks after
 * the first are connected between create and start.
 */
import { engineImage } from '../../../model/images/reference.ts';
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import { hasShortForm } from '../../../model/placement/engine-requirements.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { barePath } from '../../../model/pod.ts';
import { isBound } from '../../../model/network/port-addresses.ts';
import { isOneOff, ONE_OFF_LABEL } from '../../../model/stack/one-off.ts';
import type { SecretId } from '../../../model/ids.ts';
import type {
  FileReference,
  HealthCheck,
  Mount,
  PortConfig,
  ResourceRequirements,
} from '../../../model/spec.ts';
import { taskName } from '../../../model/task-template.ts';
import { type ArchiveFile, configPath, secretPath } from './files.ts';
import { mountSettings, shortBind, shortTmpfs } from './mounts.ts';
import { resolvConfFiles } from './resolv-conf.ts';
import { RUN_LABEL, IMAGE_LABEL } from './runs.ts';
import { isolationSettings } from './security.ts';
import { withDirectories } from './storage/directories.ts';
import { CONCEALED_LABEL } from '../../../model/variables/concealed.ts';
import { hasSameTarget } from '../../../model/variables/node-ports.ts';
import { PAUSE } from '../../../model/workload/member-id.ts';
import { isOnHostNetwork } from '../../core/variables/start-facts.ts';
import type { TaskNetworking, TaskSetup } from '../../types.ts';
import { earlyHostname } from '../../../model/network/endpoint-names.ts';
import { INGRESS_ENGINE_PREFIX } from '../../../model/network/engine-names.ts';
import { exposedPorts } from '../../../model/network/expose.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { FIRST_IMAGE_LABEL, STDIN_ONCE_LABEL } from '../../../model/workload/run-labels.ts';

/** Labels that identify swarmd's containers. */
export const CLUSTER_LABEL = 'swarmd.cluster';
/** On every container of a pod: its shape as JSON. */
export const POD_LABEL = 'swarmd.pod';
/** `HOSTNAME:PATH` of the data directory of the node that created the container. */
export const DATA_DIR_LABEL = 'swarmd.data-dir';
/** The ports that were settled before its creation: `20417:80/tcp,20033:1/udp/dynamic`. */
export const PORTS_LABEL = 'swarmd.ports';
/** The engine's name of the task's first network, on a container that has several besides the ingress network. */
export const NETWORK_LABEL = 'swarmd.network';
export const NODE_LABEL = 'com.docker.swarm.node.id';

export interface ContainerIdentity {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly dataDir?: string;
}

type Attachment = TaskNetworking['attachments'][number];

/** A container's attachment to an engine network. */
export interface NetworkJoin {
  readonly network: string;
  readonly endpoint: Dockerode.EndpointSettings;
}

/** Everything needed to create a task's container. */
export interface ContainerPlan {
  readonly name: string;
  readonly body: Dockerode.ContainerCreateOptions;
  /** Networks to connect after the first, which is in `body`. */
  readonly furtherNetworks: readonly NetworkJoin[];
  /** Files to mount over their paths; `body` does not have these mounts yet (task-files.ts). */
  readonly files: readonly ArchiveFile[];
}

/** `nodeNanoCpus` is what the engine has; 0 if that is not known. */
export function containerCreateOptions(
  task: Task,
  setup: TaskSetup,
  identity: ContainerIdentity,
  nodeNanoCpus = 0,
): ContainerPlan {
  const { container } = task.spec;
  const [first, ...furtherNetworks] = networkJoins(setup.networking);
  const files = containerFiles(task, setup);
  const ports = portBindings(task, setup);
  // The engine refuses them for a container in another one's network namespace.
  const exposed = first?.network.startsWith('container:') === true ? [] : exposedPorts(container.labels);
  const { pod } = setup;
  const whole = pod === undefined ? task : { ...task, id: pod.shape.taskId };
  const podLabels =
    pod === undefined ? {} : { [TASK_LABEL]: task.id, [POD_LABEL]: JSON.stringify(pod.shape) };
  const origin =
    identity.dataDir === undefined ? {} : { [DATA_DIR_LABEL]: `${setup.hostname}:${identity.dataDir}` };
  const hasClient = task.id === whole.id && isOneOff(task.serviceAnnotations);
  const hostname = hostnameOf(task, setup.networking);
  const body: Dockerode.ContainerCreateOptions = {
    Image: engineImage(container.image),
    Env: [...container.env, ...genericResourceEnv(task)],
    Labels: {
      ...containerLabels(whole, identity, pod?.name === PAUSE),
      ...podLabels,
      ...(pod?.shape.hasPause && { [RUN_LABEL]: pod.history ? JSON.stringify(pod.history) : '' }),
      ...(FIRST_IMAGE_LABEL in container.labels && { [IMAGE_LABEL]: container.image }),
      ...origin,
      ...(hasClient && { [ONE_OFF_LABEL]: '' }),
      ...setupLabels(setup),
    },
    StopTimeout: Math.ceil(container.stopGraceMs / 1_000),
    ExposedPorts: Object.fromEntries([...exposed, ...Object.keys(ports)].map((port) => [port, {}])),
    ...(container.command === undefined ? {} : { Entrypoint: [...container.command] }),
    ...(container.args === undefined ? {} : { Cmd: [...container.args] }),
    ...(hostname === undefined ? {} : { Hostname: hostname }),
    ...engineDomain(task, setup),
    ...(container.user === undefined ? {} : { User: container.user }),
    ...(container.dir === undefined ? {} : { WorkingDir: container.dir }),
    ...(container.tty === undefined ? {} : { Tty: container.tty }),
    ...(container.openStdin === undefined ? {} : { OpenStdin: container.openStdin }),
    ...(hasClient || STDIN_ONCE_LABEL in container.labels ? { StdinOnce: true } : {}),
    ...(container.stopSignal === undefined ? {} : { StopSignal: container.stopSignal }),
    ...(container.healthCheck === undefined ? {} : { Healthcheck: healthConfig(container.healthCheck) }),
    HostConfig: {
      ...hostConfig(task, setup),
      ...limits(task.spec.resources, nodeNanoCpus),
      PortBindings: ports,
      ...(first === undefined ? {} : { NetworkMode: first.network }),
    },
    ...(first === undefined || isBuiltin(first.network)
      ? {}
      : { NetworkingConfig: { EndpointsConfig: { [first.network]: first.endpoint } } }),
  };
  const name = pod === undefined || pod.name === '' ? taskName(task) : `${taskName(whole)}_${pod.name}`;
  return {
    name: pod?.history?.restarts ? `${name}.${pod.history.restarts}` : name,
    body,
    furtherNetworks,
    files,
  };
}

/** Scripts find a service's containers by its name, and do not mean a pause container. */
function containerLabels(task: Task, identity: ContainerIdentity, isPause: boolean): Record<string, string> {
  const stack = task.serviceAnnotations.labels[STACK_LABEL];
  const name = taskName(task);
  return {
    ...task.spec.container.labels,
    ...(stack === undefined ? {} : { [STACK_LABEL]: stack }),
    [NODE_LABEL]: identity.nodeId,
    'com.docker.swarm.service.id': task.serviceId,
    ...(!isPause && { 'com.docker.swarm.service.name': task.serviceAnnotations.name }),
    'com.docker.swarm.task': '',
    'com.docker.swarm.task.id': task.id,
    'com.docker.swarm.task.name': name,
    [TASK_LABEL]: task.id,
    [CLUSTER_LABEL]: identity.clusterId,
  };
}

/** The label of the ports is always set: one from the image or the service would direct traffic to any port of the node. */
function setupLabels({ earlyPorts = [], concealed, networking }: TaskSetup): Record<string, string> {
  const [first = '', second] = declaredAttachments(networking).map(({ engineNetwork }) => engineNetwork);
  const ports = earlyPorts.map(
    ({ hostPort, targetPort, protocol, dynamic }) =>
      `${hostPort}:${targetPort}/${protocol}${dynamic ? '/dynamic' : ''}`,
  );
  return {
    [PORTS_LABEL]: ports.join(),
    ...(second === undefined ? {} : { [NETWORK_LABEL]: first }),
    ...(concealed === undefined ? {} : { [CONCEALED_LABEL]: JSON.stringify(concealed) }),
  };
}

function genericResourceEnv(task: Task): string[] {
  return Object.entries(task.genericResources ?? {}).map(([kind, count]) => {
    const name = `DOCKER_RESOURCE_${kind.toUpperCase().replace(/[^A-Z0-9]/g, '_')}`;
    return `${name}=${task.genericNames?.[kind]?.join(',') ?? count}`;
  });
}

const nanoseconds = (ms: number): number => Math.round(ms * 1e6);

function healthConfig(check: HealthCheck): Dockerode.HealthConfig {
  return {
    Test: [...check.test],
    ...(check.intervalMs === undefined ? {} : { Interval: nanoseconds(check.intervalMs) }),
    ...(check.timeoutMs === undefined ? {} : { Timeout: nanoseconds(check.timeoutMs) }),
    ...(check.startPeriodMs === undefined ? {} : { StartPeriod: nanoseconds(check.startPeriodMs) }),
    ...(check.startIntervalMs === undefined ? {} : { StartInterval: nanoseconds(check.startIntervalMs) }),
    ...(check.retries === undefined ? {} : { Retries: check.retries }),
  } as Dockerode.HealthConfig;
}

function hostConfig(task: Task, setup: TaskSetup): Dockerode.HostConfig {
  const { container, engineRuntime, logDriver } = task.spec;
  const dns = [...setup.networking.dnsServers, ...(container.dns?.nameservers ?? [])];
  const hosts = [...ownHosts(task, setup), ...(container.hosts ?? []).flatMap(extraHosts)];
  const binds = container.mounts.filter(hasShortForm).map(shortBind);
  const tmpfs = container.mounts.filter((mount) => mount.tmpfs?.options !== undefined);
  const mounts = container.mounts
    .filter((mount) => !hasShortForm(mount) && !tmpfs.includes(mount))
    .map((mount) => mountSettings(shared(mount, setup)));
  return {
    RestartPolicy: { Name: 'no' },
    Isolation: 'default',
    ...(engineRuntime === undefined ? {} : { Runtime: engineRuntime }),
    Mounts: mounts,
    ...(tmpfs.length === 0 ? {} : { Tmpfs: Object.fromEntries(tmpfs.map(shortTmpfs)) }),
    ...(binds.length === 0 ? {} : { Binds: binds }),
    ...isolationSettings(container, setup.configs),
    ...(setup.namespaces?.ipc === undefined ? {} : { IpcMode: `container:${setup.namespaces.ipc}` }),
    ...(setup.namespaces?.pid === undefined ? {} : { PidMode: `container:${setup.namespaces.pid}` }),
    ...(dns.length === 0 ? {} : { Dns: dns }),
    ...(container.dns === undefined
      ? {}
      : { DnsSearch: [...container.dns.search], DnsOptions: [...container.dns.options] }),
    ...(setup.networking.dnsOptions === undefined ? {} : { DnsOptions: [...setup.networking.dnsOptions] }),
    ...(hosts.length === 0 ? {} : { ExtraHosts: hosts }),
    ...(container.init === undefined ? {} : { Init: container.init }),
    ...(container.readOnly === undefined ? {} : { ReadonlyRootfs: container.readOnly }),
    ...(container.groups === undefined ? {} : { GroupAdd: [...container.groups] }),
    ...(container.capabilityAdd === undefined ? {} : { CapAdd: [...container.capabilityAdd] }),
    ...(container.capabilityDrop === undefined ? {} : { CapDrop: [...container.capabilityDrop] }),
    ...(container.sysctls === undefined ? {} : { Sysctls: { ...container.sysctls } }),
    Ulimits: (container.ulimits ?? []).map(({ name, soft, hard }) => ({
      Name: name,
      Soft: soft,
      Hard: hard,
    })),
    ...(logDriver === undefined
      ? {}
      : { LogConfig: { Type: logDriver.name, Config: { ...logDriver.options } } }),
  };
}

function shared(mount: Mount, { sharedVolumes }: TaskSetup): Mount {
  const source = sharedVolumes?.get(barePath(mount) ?? '');
  return source === undefined ? mount : { ...mount, source };
}

/** The kernel refuses a quota below 1 ms in each period of 100 ms, and the engine more CPUs than it has. 0 is no limit. */
function enforceableCpus(nanoCpus: number, nodeNanoCpus: number): number {
  return nanoCpus === 0 ? 0 : Math.min(Math.max(nanoCpus, 10_000_000), nodeNanoCpus || Infinity);
}

/** Applies limits only. Reservations affect just the scheduler, as in Docker's Swarm mode. */
function limits({ limits: max }: ResourceRequirements, nodeNanoCpus: number): Dockerode.HostConfig {
  return {
    ...(max?.nanoCpus === undefined ? {} : { NanoCpus: enforceableCpus(max.nanoCpus, nodeNanoCpus) }),
    ...(max?.memoryBytes === undefined ? {} : { Memory: max.memoryBytes }),
    ...(max?.pids === undefined ? {} : { PidsLimit: max.pids }),
    ...(max?.swapBytes === undefined ? {} : { MemorySwap: memoryAndSwap(max.memoryBytes, max.swapBytes) }),
    ...(max?.swappiness === undefined ? {} : { MemorySwappiness: max.swappiness }),
  };
}

/** The engine's swap limit includes memory; -1 means unlimited. */
function memoryAndSwap(memoryBytes = 0, swapBytes: number): number {
  return swapBytes === -1 ? -1 : memoryBytes + swapBytes;
}

/** The task's attachments without the one to the ingress network. */
export function declaredAttachments({ attachments }: TaskNetworking): Attachment[] {
  return attachments.filter(({ engineNetwork }) => !engineNetwork.startsWith(INGRESS_ENGINE_PREFIX));
}

function hostnameOf(task: Task, { isPaired }: TaskNetworking): string | undefined {
  return task.spec.container.hostname ?? (isPaired && earlyHostname(task));
}

const KERNEL_DOMAIN_LENGTH_MAX = 64;

/** The engine puts the domain into its hosts file and into the kernel. */
function engineDomain(task: Task, setup: TaskSetup): Pick<Dockerode.ContainerCreateOptions, 'Domainname'> {
  const { domainname } = task.spec.container;
  if (domainname === undefined) return {};
  const isInKernel =
    traitsOf(task.serviceAnnotations).setsKernelDomain && domainname.length <= KERNEL_DOMAIN_LENGTH_MAX;
  return isInKernel || ownHosts(task, setup).length === 0 ? { Domainname: domainname } : {};
}

/**
 * The hosts entry of the host name. Where the engine's file stays (hosts-files.ts), its own entries follow, and may begin
 * with the address on the ingress network. The engine writes the two names of an entry as they are.
 */
function ownHosts(task: Task, { networking }: TaskSetup): string[] {
  const { domainname, hosts = [] } = task.spec.container;
  const hostname = hostnameOf(task, networking) ?? '';
  // The ingress network is the task's last.
  const address = task.networks[0]?.address.split('/')[0] ?? '';
  if (hostname === '' || address === '') return [];
  if (!networking.attachments.some((one) => one.address === address)) return [];
  // With one address the engine's entry is right, and it follows a kept container to its next address.
  const fitsEngine =
    networking.attachments.length === 1 && (domainname ?? '').length <= KERNEL_DOMAIN_LENGTH_MAX;
  if (fitsEngine && !networking.isPaired && traitsOf(task.serviceAnnotations).keepsContainer) return [];
  if (domainname !== undefined) return [`${hostname}.${domainname} ${hostname}:${address}`];
  const isOverridden = hosts.flatMap(extraHosts).some((entry) => entry.startsWith(`${hostname}:`));
  const isEarly = networking.isPaired === true && traitsOf(task.serviceAnnotations).resolvesOwnNames;
  return isEarly && !isOverridden ? [`${hostname}:${address}`] : [];
}

/** `IP host [alias...]` as `host:IP` entries. */
function extraHosts(line: string): string[] {
  const [address, ...names] = line.trim().split(/\s+/);
  return names.map((name) => `${name}:${address}`);
}

/** Host port bindings: for host-mode ports, and with `publishOnNode` for ingress ports too. */
function portBindings(task: Task, { networking, earlyPorts = [] }: TaskSetup): Record<string, PortBinding[]> {
  const bindings: Record<string, PortBinding[]> = {};
  for (const port of task.endpointPorts) {
    const early = earlyPorts.find((one) => hasSameTarget(one, port));
    if (port.publishMode === 'ingress' && (!networking.publishOnNode || early?.dynamic === true)) continue;
    if (early !== undefined && isOnHostNetwork(networking)) continue;
    const publishedPort = port.publishedPort || (early?.hostPort ?? 0);
    const list = (bindings[
      `${early?.dynamic === true ? early.hostPort : port.targetPort}/${port.protocol}`
    ] ??= []);
    for (const binding of bindingsOf({ ...port, publishedPort }, task.endpointPorts)) {
      const isKnown = list.some(
        ({ HostIp, HostPort }) => HostIp === binding.HostIp && HostPort === binding.HostPort,
      );
      if (!isKnown) list.push(binding);
    }
  }
  return bindings;
}

interface PortBinding {
  readonly HostIp?: string;
  readonly HostPort: string;
}

function bindingsOf(port: PortConfig, all: readonly PortConfig[]): PortBinding[] {
  const { protocol, targetPort, publishedPort, publishMode, hostIps } = port;
  if (publishMode === 'host') {
    const HostPort = publishedPort > 0 ? String(publishedPort) : '';
    return hostIps?.map((HostIp) => ({ HostIp, HostPort })) ?? [{ HostPort }];
  }
  // The ingress proxies connect to this port. Bind it to loopback unless the target is public anyway.
  const isPublic = all.some(
    (one) => one.protocol === protocol && one.targetPort === targetPort && !isBound(one),
  );
  return [isPublic ? { HostPort: '' } : { HostIp: '127.0.0.1', HostPort: '' }];
}

function isBuiltin(network: string): boolean {
  return ['host', 'none', 'bridge'].includes(network) || network.startsWith('container:');
}

/** The networks of a task, in order. */
export function networkJoins({ attachments }: TaskNetworking): NetworkJoin[] {
  return attachments.map((attachment, i) => ({
    network: attachment.engineNetwork,
    endpoint: isBuiltin(attachment.engineNetwork)
      ? {}
      : endpointSettings(attachment, attachments.length - 1 - i),
  }));
}

/** No container has this name: it is longer than the 64 bytes of a host name, and cannot begin a container name. */
const NO_CONTAINER = '-'.repeat(65);

/** The network with the highest `priority` provides the default route. Engines before 28 go by name instead. */
function endpointSettings(attachment: Attachment, priority: number): Dockerode.EndpointSettings {
  const settings: Dockerode.EndpointSettings & { GwPriority?: number } = {
    ...(attachment.address === '' ? {} : { IPAMConfig: addressConfig(attachment) }),
    ...(attachment.mac === undefined ? {} : { MacAddress: attachment.mac }),
    ...(attachment.driverOptions === undefined ? {} : { DriverOpts: { ...attachment.driverOptions } }),
    ...(attachment.aliases.length === 0 ? {} : { Aliases: [...attachment.aliases] }),
    // The engine looks up a link's target instead of its name, and goes on to the next network if there is none.
    ...(attachment.hiddenNames === undefined
      ? {}
      : { Links: attachment.hiddenNames.map((name) => `${NO_CONTAINER}:${name}`) }),
    ...(priority === 0 ? {} : { GwPriority: priority }),
  };
  return settings;
}

function addressConfig({ address, address6 }: Attachment): Dockerode.EndpointSettings['IPAMConfig'] {
  return { IPv4Address: address, ...(address6 === undefined ? {} : { IPv6Address: address6 }) };
}

/** What is mounted for the container's secrets and configs, and with `networking` for its resolver. */
export function containerFiles(
  task: Task,
  contents: Pick<TaskSetup, 'secrets' | 'configs'> & Partial<Pick<TaskSetup, 'networking'>>,
): readonly ArchiveFile[] {
  const { container } = task.spec;
  const files = [
    ...(contents.networking === undefined ? [] : resolvConfFiles(task, contents.networking)),
    ...container.secrets.map((use) => archiveFile(use, secretPath, contents.secrets.get(use.id))),
    ...container.configs.map((use) => archiveFile(use, configPath, contents.configs.get(use.id))),
  ];
  return withDirectories(files, container.mounts, Object.keys(container.liveDirectories ?? {}));
}

function archiveFile(
  { file: { name, uid, gid, mode }, directory, onChange }: Omit<FileReference<SecretId>, 'id'>,
  pathOf: (name: string) => string,
  content: Uint8Array = new Uint8Array(),
): ArchiveFile {
  const place =
    directory === undefined
      ? { path: pathOf(name) }
      : { path: resolve(directory, name), directory: resolve(directory) };
  return { ...place, uid: Number(uid), gid: Number(gid), mode, content, ...(onChange && { isFixed: true }) };
}
