/**
 * The request objects of the Docker API. Each definition gives both the decoder and the TypeScript type, which
 * responses use too. Fields are named as on the wire.
 */
import {
  bool,
  bytes,
  counter,
  type Decoded,
  duration,
  float,
  int64,
  list,
  map,
  omitEmpty,
  struct,
  text,
  uint32,
  uint64,
} from './go-json.ts';

const texts = list(text);
const labels = map(text);
const annotations = { Name: 'Annotations', Labels: 'Annotations' };

const driver = struct('swarm.Driver', { Name: text, Options: labels });

export const mount = struct('mount.Mount', {
  Type: text,
  Source: text,
  Target: text,
  ReadOnly: bool,
  Consistency: text,
  BindOptions: struct('mount.BindOptions', {
    Propagation: text,
    NonRecursive: bool,
    CreateMountpoint: bool,
    ReadOnlyNonRecursive: bool,
    ReadOnlyForceRecursive: bool,
  }),
  VolumeOptions: struct('mount.VolumeOptions', {
    NoCopy: bool,
    Labels: labels,
    Subpath: text,
    DriverConfig: struct('mount.Driver', { Name: text, Options: labels }),
  }),
  ImageOptions: struct('mount.ImageOptions', { Subpath: text }),
  TmpfsOptions: struct('mount.TmpfsOptions', { SizeBytes: int64, Mode: uint32, Options: list(texts) }),
  ClusterOptions: struct('mount.ClusterOptions', {}),
});

export const healthConfig = struct('container.HealthConfig', {
  Test: texts,
  Interval: duration,
  Timeout: duration,
  StartPeriod: duration,
  StartInterval: duration,
  Retries: int64,
});

export const privileges = struct('swarm.Privileges', {
  CredentialSpec: struct('swarm.CredentialSpec', { Config: text, File: text, Registry: text }),
  SELinuxContext: struct('swarm.SELinuxContext', {
    Disable: bool,
    User: text,
    Role: text,
    Type: text,
    Level: text,
  }),
  Seccomp: struct('swarm.SeccompOpts', { Mode: text, Profile: bytes }),
  AppArmor: struct('swarm.AppArmorOpts', { Mode: text }),
  NoNewPrivileges: bool,
});

const fileTarget = struct('swarm.SecretReferenceFileTarget', {
  Name: text,
  UID: text,
  GID: text,
  Mode: uint32,
});

export const secretReference = struct('swarm.SecretReference', {
  File: fileTarget,
  SecretID: text,
  SecretName: text,
});

export const configReference = struct('swarm.ConfigReference', {
  File: fileTarget,
  Runtime: struct('swarm.ConfigReferenceRuntimeTarget', {}),
  ConfigID: text,
  ConfigName: text,
});

export const containerSpec = struct('swarm.ContainerSpec', {
  Image: text,
  Labels: labels,
  Command: texts,
  Args: texts,
  Hostname: text,
  Env: texts,
  Dir: text,
  User: text,
  Groups: texts,
  Privileges: privileges,
  Init: bool,
  StopSignal: text,
  TTY: bool,
  OpenStdin: bool,
  ReadOnly: bool,
  Mounts: list(mount),
  StopGracePeriod: duration,
  Healthcheck: healthConfig,
  Hosts: texts,
  DNSConfig: struct('swarm.DNSConfig', { Nameservers: texts, Search: texts, Options: texts }),
  Secrets: list(secretReference),
  Configs: list(configReference),
  Isolation: text,
  Sysctls: labels,
  CapabilityAdd: texts,
  CapabilityDrop: texts,
  Ulimits: list(struct('container.Ulimit', { Name: text, Hard: int64, Soft: int64 })),
  OomScoreAdj: int64,
});

export const genericResource = struct('swarm.GenericResource', {
  NamedResourceSpec: struct('swarm.NamedGenericResource', { Kind: text, Value: text }),
  DiscreteResourceSpec: struct('swarm.DiscreteGenericResource', { Kind: text, Value: omitEmpty(int64) }),
});

const resources = struct('swarm.ResourceRequirements', {
  Limits: struct('swarm.Limit', { NanoCPUs: int64, MemoryBytes: int64, Pids: int64 }),
  Reservations: struct('swarm.Resources', {
    NanoCPUs: int64,
    MemoryBytes: int64,
    GenericResources: list(genericResource),
  }),
  SwapBytes: int64,
  MemorySwappiness: int64,
});

export const placementPreference = struct('swarm.PlacementPreference', {
  Spread: struct('swarm.SpreadOver', { SpreadDescriptor: text }),
});

const placement = struct('swarm.Placement', {
  Constraints: texts,
  Preferences: list(placementPreference),
  MaxReplicas: uint64,
  Platforms: list(struct('swarm.Platform', { Architecture: text, OS: text })),
});

export const networkAttachment = struct('swarm.NetworkAttachmentConfig', {
  Target: text,
  Aliases: texts,
  DriverOpts: labels,
});

export const taskSpec = struct('swarm.TaskSpec', {
  ContainerSpec: containerSpec,
  PluginSpec: struct('runtime.PluginSpec', {}),
  NetworkAttachmentSpec: struct('swarm.NetworkAttachmentSpec', { ContainerID: text }),
  Resources: resources,
  RestartPolicy: struct('swarm.RestartPolicy', {
    Condition: text,
    Delay: duration,
    MaxAttempts: uint64,
    Window: duration,
  }),
  Placement: placement,
  Networks: list(networkAttachment),
  LogDriver: driver,
  ForceUpdate: counter,
  Runtime: text,
});

export const updateConfig = struct('swarm.UpdateConfig', {
  Parallelism: uint64,
  Delay: duration,
  FailureAction: text,
  Monitor: duration,
  MaxFailureRatio: float,
  Order: text,
});

export const portConfig = struct('swarm.PortConfig', {
  Name: text,
  Protocol: text,
  TargetPort: uint32,
  PublishedPort: uint32,
  PublishMode: text,
});

export const endpointSpec = struct('swarm.EndpointSpec', { Mode: text, Ports: list(portConfig) });

export const serviceSpec = struct(
  'swarm.ServiceSpec',
  {
    Name: text,
    Labels: labels,
    TaskTemplate: taskSpec,
    Mode: struct('swarm.ServiceMode', {
      Replicated: struct('swarm.ReplicatedService', { Replicas: uint64 }),
      Global: struct('swarm.GlobalService', {}),
      ReplicatedJob: struct('swarm.ReplicatedJob', { MaxConcurrent: uint64, TotalCompletions: uint64 }),
      GlobalJob: struct('swarm.GlobalJob', {}),
    }),
    UpdateConfig: updateConfig,
    RollbackConfig: updateConfig,
    Networks: list(networkAttachment),
    EndpointSpec: endpointSpec,
  },
  annotations,
);

export const nodeSpec = struct(
  'swarm.NodeSpec',
  { Name: text, Labels: labels, Role: text, Availability: text },
  annotations,
);

/** The spec of a secret or a config. */
export const payloadSpec = struct(
  'swarm.SecretSpec',
  { Name: text, Labels: labels, Data: bytes, Driver: driver, Templating: driver },
  annotations,
);

export const ipamConfig = struct('network.IPAMConfig', {
  Subnet: text,
  IPRange: text,
  Gateway: text,
  AuxiliaryAddresses: labels,
});

export const networkCreate = struct('network.CreateRequest', {
  Name: text,
  CheckDuplicate: bool,
  Driver: text,
  Scope: text,
  EnableIPv4: bool,
  EnableIPv6: bool,
  IPAM: struct('network.IPAM', { Driver: text, Options: labels, Config: list(ipamConfig) }),
  Internal: bool,
  Attachable: bool,
  Ingress: bool,
  ConfigOnly: bool,
  ConfigFrom: struct('network.ConfigReference', { Network: text }),
  Options: labels,
  Labels: labels,
});

/** The body of `/networks/ID/connect` and `/networks/ID/disconnect`. */
const endpointSettings = struct('network.EndpointSettings', {
  IPAMConfig: struct('network.EndpointIPAMConfig', {
    IPv4Address: text,
    IPv6Address: text,
    LinkLocalIPs: texts,
  }),
  Aliases: texts,
  Links: texts,
  DriverOpts: map(text),
  GwPriority: int64,
  MacAddress: text,
});

export const networkConnect = struct('network.ConnectOptions', {
  Container: text,
  EndpointConfig: endpointSettings,
});

/** The fields of a container create request that can name a cluster network. */
export const containerCreate = struct('container.CreateRequest', {
  HostConfig: struct('container.HostConfig', { NetworkMode: text }),
  NetworkingConfig: struct('network.NetworkingConfig', {
    EndpointsConfig: map(endpointSettings),
  }),
});

const externalCa = struct('swarm.ExternalCA', { Protocol: text, URL: text, Options: labels, CACert: text });

export const swarmSpec = struct(
  'swarm.Spec',
  {
    Name: text,
    Labels: labels,
    Orchestration: struct('swarm.OrchestrationConfig', { TaskHistoryRetentionLimit: int64 }),
    Raft: struct('swarm.RaftConfig', {
      SnapshotInterval: uint64,
      KeepOldSnapshots: uint64,
      LogEntriesForSlowFollowers: uint64,
      ElectionTick: int64,
      HeartbeatTick: int64,
    }),
    Dispatcher: struct('swarm.DispatcherConfig', { HeartbeatPeriod: duration }),
    CAConfig: struct('swarm.CAConfig', {
      NodeCertExpiry: duration,
      ExternalCAs: list(externalCa),
      SigningCACert: text,
      SigningCAKey: text,
      ForceRotate: counter,
    }),
    TaskDefaults: struct('swarm.TaskDefaults', { LogDriver: driver }),
    EncryptionConfig: struct('swarm.EncryptionConfig', { AutoLockManagers: bool }),
  },
  annotations,
);

export const initRequest = struct('swarm.InitRequest', {
  ListenAddr: text,
  AdvertiseAddr: text,
  DataPathAddr: text,
  DataPathPort: uint32,
  ForceNewCluster: bool,
  Spec: swarmSpec,
  AutoLockManagers: bool,
  Availability: text,
  DefaultAddrPool: texts,
  SubnetSize: uint32,
});

export const joinRequest = struct('swarm.JoinRequest', {
  ListenAddr: text,
  AdvertiseAddr: text,
  DataPathAddr: text,
  RemoteAddrs: texts,
  JoinToken: text,
  Availability: text,
});

export const unlockRequest = struct('swarm.UnlockRequest', { UnlockKey: text });

export type DockerMount = Decoded<typeof mount>;
export type DockerPrivileges = Decoded<typeof privileges>;
export type DockerHealthConfig = Decoded<typeof healthConfig>;
export type DockerSecretReference = Decoded<typeof secretReference>;
export type DockerConfigReference = Decoded<typeof configReference>;
export type DockerContainerSpec = Decoded<typeof containerSpec>;
export type DockerGenericResource = Decoded<typeof genericResource>;
export type DockerResources = Decoded<typeof resources>;
export type DockerPlacement = Decoded<typeof placement>;
export type DockerNetworkAttachment = Decoded<typeof networkAttachment>;
export type DockerTaskSpec = Decoded<typeof taskSpec>;
export type DockerUpdateConfig = Decoded<typeof updateConfig>;
export type DockerEndpointSpec = Decoded<typeof endpointSpec>;
export type DockerServiceSpec = Decoded<typeof serviceSpec>;
export type DockerNodeSpec = Decoded<typeof nodeSpec>;
export type DockerPayloadSpec = Decoded<typeof payloadSpec>;
export type DockerNetworkCreate = Decoded<typeof networkCreate>;
export type DockerSwarmSpec = Decoded<typeof swarmSpec>;
