/** Classifies every field of the specs by the access to a node that it gives. It depends on no state. */
import { capabilityName } from '../../model/access/grant.ts';
import { ENCRYPTED_OPTION, MTU_OPTION } from '../../model/defaults.ts';
import type {
  Annotations,
  ConfigSpec,
  ContainerSpec,
  EndpointSpec,
  NetworkAttachmentConfig,
  NetworkDriver,
  NetworkSpec,
  Placement,
  PodContainer,
  PortConfig,
  Privileges,
  ResourceAmount,
  ResourceRequirements,
  RestartPolicy,
  RuntimeKind,
  UpdateConfig,
  SecretSpec,
  ServiceSpec,
  TaskSpec,
} from '../../model/spec.ts';
import { filePaths, lentMountNeeds, mountNeeds, podBorrowers, bindNeeds } from './mounts.ts';
import { below, classify, each, need, type Need, type Rules, settingRules } from './needs.ts';
import { literalPath } from './patterns.ts';
import { isNodeOnly, readAuthUrl } from '../../model/routes/forward-auth.ts';
import type { ForwardAuth } from '../../model/routes/route.ts';
import { containerSettings } from '../../model/settings/container.ts';
import { limitSettings, placementSettings } from '../../model/settings/placement.ts';
import { endpointSettings, serviceSettings } from '../../model/settings/service.ts';
import { restartSettings, taskSettings } from '../../model/settings/task.ts';
import { updateSettings } from '../../model/settings/update.ts';
import { RUN_LABELS } from '../../model/workload/run-labels.ts';

/** Every container has these, so adding one back after `cap_drop: [ALL]` gains nothing. */
const DEFAULT_CAPABILITIES = new Set(
  'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'.split(
    ' ',
  ),
);
/** Those of the IPC, UTS and network namespaces. Joining one of the host's needs its own grant. */
const NAMESPACED_SYSCTL =
  /^(?:kernel\.(?:msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced|domainname)|(?:net|fs\.mqueue)(?:\.[\w-]+)+)$/;
/** The limits that let a task take the CPU from the node's daemons. */
const SCHEDULING_ULIMITS = new Set(['RTPRIO', 'NICE']);
/** Other drivers write to the node's journal, or connect from the node's network namespace. '' is the engine's default. */
const LOCAL_LOG_DRIVERS = new Set(['', 'json-file', 'local', 'none']);
const LOCAL_LOG_OPTION =
  /^(?:max-size|max-file|compress|mode|max-buffer-size|tag|(?:labels|env)(?:-regex)?)$/;
/**
 * Workers read these from containers. `swarmd.docker-socket` only matters with a mount that needs a grant, and the labels
 * that a pod gets from its manifest affect only its own network namespace and lookups.
 */
const RESERVED_LABEL = /^(?:swarmd\.(?!(?:docker-socket|namespace|annotations)$)|com\.docker\.swarm\.)/;
/** They are no wider than the default, and cannot be another machine's. */
const OWN_ADDRESSES = new Set(['0.0.0.0', '::', '127.0.0.1', '::1']);

function when(isNeeded: boolean, one: Need): Need[] {
  return isNeeded ? [one] : [];
}

const privilegeRules: Rules<Privileges, null> = {
  noNewPrivileges: 'safe',
  seccomp: ({ mode }) => when(mode !== 'default', need('security-opt', 'seccomp')),
  appArmor: (mode) => when(mode !== 'default', need('security-opt', 'apparmor')),
  seLinux: (labels) =>
    when(
      Object.values(labels).some((value) => value !== false && value !== ''),
      need('security-opt', 'selinux'),
    ),
  credentialSpec: () => [need('security-opt', 'credential-spec')],
};

const containerRules: Rules<ContainerSpec, Annotations> = settingRules(containerSettings, {
  labels: (labels) =>
    Object.keys(labels).flatMap((key) =>
      when(RESERVED_LABEL.test(key) && !RUN_LABELS.includes(key), need('label', key)),
    ),
  mounts: (mounts, container, service) => {
    const context = { service, files: filePaths(container) };
    return each(mounts, (mount) => mountNeeds(mount, context));
  },
  capabilityAdd: (names) =>
    names
      .map(capabilityName)
      .flatMap((name) => when(!DEFAULT_CAPABILITIES.has(name), need('capability', name))),
  sysctls: (sysctls) =>
    Object.keys(sysctls).flatMap((name) => when(!NAMESPACED_SYSCTL.test(name), need('sysctl', name))),
  ulimits: (limits) =>
    each(limits, ({ name, hard }) =>
      when(SCHEDULING_ULIMITS.has(name.toUpperCase()) && hard !== 0, need('priority')),
    ),
  privileged: (isPrivileged) => when(isPrivileged, need('privileged')),
  privileges: (privileges) => classify(privilegeRules, privileges, null),
  oomScoreAdj: (score) => when(score < 0, need('priority')),
  devices: (devices) => each(devices, ({ source }) => [need('device', literalPath(source))]),
  // The driver `cdi` hands out any device that the node describes.
  deviceRequests: (requests) =>
    each(requests, ({ driver }) => [
      driver === '' || driver === 'nvidia' ? need('gpu') : need('device', '/*'),
    ]),
  ipc: (mode) => when(!['none', 'private', 'shareable'].includes(mode), need('host-namespace', 'ipc')),
  pid: () => [need('host-namespace', 'pid')],
  artifacts: (artifacts) =>
    when(artifacts.length > 0, {
      ...need('process'),
      why: 'the node fetches them itself, and this grant amounts to root there; a config or the image can carry the files instead',
    }),
});

const amountRules: Rules<ResourceAmount, null> = settingRules(limitSettings, {});
const restartRules: Rules<RestartPolicy, null> = settingRules(restartSettings, {});
const updateRules: Rules<UpdateConfig, null> = settingRules(updateSettings, {});

const amountNeeds = (amount: ResourceAmount): Need[] => classify(amountRules, amount, null);
const resourceRules: Rules<ResourceRequirements, null> = { limits: amountNeeds, reservations: amountNeeds };

const podRules: Rules<PodContainer, Annotations> = {
  name: 'safe',
  container: (container, _member, service) => classify(containerRules, container, service),
  limits: amountNeeds,
  sidecar: 'safe',
  mayExit: 'safe',
};

const placementRules: Rules<Placement, null> = settingRules(placementSettings, {
  directories: (all) => each(all, ({ path }) => bindNeeds(literalPath(path), false)),
  tolerations: (list) =>
    each(list, ({ key = '*', effect }) => when(effect !== 'prefer-no-schedule', need('toleration', key))),
});

const attachmentRules: Rules<NetworkAttachmentConfig, null> = {
  target: 'reference',
  aliases: 'reference',
  driverOptions: (options) => when(Object.keys(options).length > 0, need('network-options')),
  // The allocator gives only a free address of the network.
  ipv4Address: 'safe',
  ipv6Address: 'safe',
  // Being on the node's network needs a grant of its own: for the network `host`, or for processes.
  namesOnly: 'safe',
};

const runtimeNeeds: Readonly<Record<RuntimeKind, Need[]>> = { docker: [], process: [need('process')] };

const taskRules: Rules<TaskSpec, Annotations> = settingRules(taskSettings, {
  runtime: (runtime) => runtimeNeeds[runtime],
  // Even `runc`: a node's default may be a sandbox.
  engineRuntime: (name) => [need('runtime', name)],
  container: (container, _task, service) => classify(containerRules, container, service),
  initContainers: (members, _task, service) => each(members, (one) => classify(podRules, one, service)),
  sidecars: (members, _task, service) => each(members, (one) => classify(podRules, one, service)),
  resources: (resources) => classify(resourceRules, resources, null),
  restart: (config) => classify(restartRules, config, null),
  placement: (placement) => classify(placementRules, placement, null),
  networks: (attachments) => each(attachments, (one) => classify(attachmentRules, one, null)),
  logDriver: ({ name, options }) =>
    when(
      !LOCAL_LOG_DRIVERS.has(name) || !Object.keys(options).every((key) => LOCAL_LOG_OPTION.test(key)),
      need('log-driver', name === '' ? '*' : name),
    ),
  apiAccess: (hasAccess) => when(hasAccess, need('engine-socket')),
});

/** Whether a port is one of the nodes' own. */
type IsReserved = (port: number) => boolean;

const portRules: Rules<PortConfig, IsReserved> = {
  name: 'safe',
  protocol: 'safe',
  targetPort: 'safe',
  publishedPort: (port, _config, isReserved) =>
    when(isReserved(port), { ...need('port', String(port)), why: 'the nodes use this port themselves' }),
  publishMode: 'safe',
  hostIps: (addresses) => addresses.flatMap((one) => when(!OWN_ADDRESSES.has(one), need('address', one))),
  proxyProtocol: 'safe',
  dynamic: 'safe',
};

const endpointRules: Rules<EndpointSpec, IsReserved> = settingRules(endpointSettings, {
  ports: (ports, _endpoint, isReserved) => each(ports, (port) => classify(portRules, port, isReserved)),
});

/** A host needs its grant even while it has a route, since the router calls whatever DNS names once that is removed. */
function authHostNeeds(auth: ForwardAuth | undefined): Need[] {
  const address = auth && readAuthUrl(auth);
  if (address === undefined || address.namesService) return [];
  return isNodeOnly(address.host)
    ? [
        {
          setting: '',
          grant: null,
          why: 'its URL is a loopback, link-local or metadata address of the nodes',
        },
      ]
    : [{ ...need('forward-auth', address.host), why: "routers would call it from the nodes' network" }];
}

const serviceRules: Rules<ServiceSpec, IsReserved> = settingRules(serviceSettings, {
  task: (task, service) => classify(taskRules, task, service),
  update: (config) => classify(updateRules, config, null),
  rollback: (config) => classify(updateRules, config, null),
  endpoint: (endpoint, _service, isReserved) => classify(endpointRules, endpoint, isReserved),
  routes: (routes) => each(routes, ({ forwardAuth }) => below('forwardAuth', authHostNeeds(forwardAuth))),
  // Even without preemption it goes before the tasks of other stacks, and does not yield to them.
  priority: (priority) => when(priority > 0, need('service-priority', String(priority))),
});

const driverNeeds: Readonly<Record<NetworkDriver, Need[]>> = {
  overlay: [],
  bridge: [],
  null: [],
  host: [need('host-namespace', 'network')],
  macvlan: [need('network-driver', 'macvlan')],
  ipvlan: [need('network-driver', 'ipvlan')],
};

const networkRules: Rules<NetworkSpec, null> = {
  name: 'reference',
  labels: 'reference',
  dockerEcho: 'safe',
  driver: (driver) => driverNeeds[driver],
  internal: 'safe',
  // Only an admin attaches containers.
  attachable: 'safe',
  ingress: (isIngress) =>
    when(isIngress, { setting: '', grant: null, why: 'it carries the ports of all stacks' }),
  // They can name a device of the node.
  driverOptions: (options) =>
    when(
      Object.keys(options).some((key) => key !== MTU_OPTION && key !== ENCRYPTED_OPTION),
      need('network-options'),
    ),
  // Nodes route a subnet to the network, and so would send it what is meant for other machines.
  subnet: (subnet) => [need('subnet', subnet)],
  subnet6: (subnet) => [need('subnet', subnet)],
  subnetSize: 'safe',
  gateway: 'safe',
  ipRange: 'safe',
  ipv6: 'safe',
  encrypted: 'safe',
  configFrom: () => [need('network-options')],
  // Containers that belong to no stack are on it.
  defaultBridge: () => [need('network-driver', 'default-bridge')],
};

const fileRules: Rules<SecretSpec & ConfigSpec, null> = {
  name: 'reference',
  labels: 'reference',
  data: 'safe',
  allowEmpty: 'safe',
  // A template reads only the secrets, configs and variables of its own container.
  templating: 'safe',
};

export function serviceAccess(spec: ServiceSpec, isReserved: IsReserved): Need[] {
  return [...classify(serviceRules, spec, isReserved), ...lentMountNeeds(spec, podBorrowers(spec.task))];
}

export function networkAccess(spec: NetworkSpec): Need[] {
  return classify(networkRules, spec, null);
}

export function fileAccess(spec: SecretSpec | ConfigSpec): Need[] {
  return classify(fileRules, spec, null);
}
