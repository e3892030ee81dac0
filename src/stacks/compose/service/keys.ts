/** The keys of each mapping in a compose file: supported, ignored with a warning, or rejected. */
import { allEntries } from '../../../model/settings/entries.ts';

/** The keys of a mapping: `known` ones are read, and `ignored` ones produce a warning with the given reason. */
export interface KeyTable {
  readonly known: readonly string[];
  /** Known keys that are not converted, because a cluster does what they ask for anyway or they are already applied. */
  readonly satisfied?: readonly string[];
  readonly ignored?: Readonly<Record<string, string>>;
  /** Keys that would change the meaning of the file if they were ignored. */
  readonly refused?: Readonly<Record<string, string>>;
}

const ONE_HOST = 'it belongs to a single host and has no effect in a cluster; remove the key';
const USE_DEPLOY = 'use deploy.resources';

export const rootKeys: KeyTable = {
  known: ['version', 'name', 'include', 'services', 'networks', 'volumes', 'secrets', 'configs'],
  satisfied: ['name'],
  ignored: { models: 'models are not supported; remove the key' },
};

export const serviceKeys: KeyTable = {
  known: [
    'image',
    'build',
    'runtime',
    'command',
    'entrypoint',
    'environment',
    'env_file',
    'ports',
    'volumes',
    'volumes_from',
    'tmpfs',
    'networks',
    'network_mode',
    'deploy',
    'scale',
    'restart',
    'depends_on',
    'healthcheck',
    'stop_grace_period',
    'stop_signal',
    'user',
    'group_add',
    'working_dir',
    'hostname',
    'x-domainname',
    'tty',
    'stdin_open',
    'read_only',
    'init',
    'cap_add',
    'cap_drop',
    'sysctls',
    'ulimits',
    'extra_hosts',
    'dns',
    'dns_search',
    'dns_opt',
    'logging',
    'labels',
    'configs',
    'secrets',
    'cpus',
    'mem_limit',
    'mem_reservation',
    'pids_limit',
    'platform',
    'expose',
    'attach',
    'label_file',
    'profiles',
    'devices',
    'gpus',
    'ipc',
    'pid',
    'shm_size',
    'isolation',
    'security_opt',
    'credential_spec',
    'oom_score_adj',
    'mem_swappiness',
    'memswap_limit',
    'privileged',
    'pull_policy',
    'pull_refresh_after',
    'container_name',
    'links',
  ],
  // Every port is reachable on a service's networks, and deploying attaches to no output.
  satisfied: ['expose', 'attach', 'profiles'],
  ignored: {
    annotations: 'annotations are not supported; remove the key',
    blkio_config: ONE_HOST,
    cgroup: ONE_HOST,
    cgroup_parent: ONE_HOST,
    cgroupns_mode: ONE_HOST,
    cpu_count: USE_DEPLOY,
    cpu_percent: USE_DEPLOY,
    cpu_period: USE_DEPLOY,
    cpu_quota: USE_DEPLOY,
    cpu_rt_period: USE_DEPLOY,
    cpu_rt_runtime: USE_DEPLOY,
    cpu_shares: USE_DEPLOY,
    cpuset: USE_DEPLOY,
    develop: 'it is for development on one machine; move it to a file that you do not deploy',
    device_cgroup_rules: ONE_HOST,
    domainname: 'only `swarmd up` applies it; use `x-domainname`',
    external_links: 'connect the services with a network instead',
    mac_address: ONE_HOST,
    models: 'models are not supported; remove the key',
    oom_kill_disable: ONE_HOST,
    post_start: 'only `swarmd up` runs it; use `x-hooks`',
    pre_start: 'hooks are not run; use `x-init-containers`',
    pre_stop: 'only `swarmd up` runs it; use `x-hooks`',
    provider: 'providers are not run; run that service yourself',
    storage_opt: ONE_HOST,
    use_api_socket: ONE_HOST,
    userns_mode: ONE_HOST,
    uts: ONE_HOST,
    volume_driver: 'set the driver on the volume, under top-level `volumes`',
  },
};

/** A project also applies some of the keys that Swarm ignores. */
export const projectServiceKeys: KeyTable = {
  ...serviceKeys,
  known: [...serviceKeys.known, 'domainname', 'post_start', 'pre_stop'],
};

/** The extension keys for init containers and sidecars, by spec field. */
export const podKeys = { initContainers: 'x-init-containers', sidecars: 'x-sidecars' } as const;

const OF_TASK = [
  'runtime',
  'ports',
  'networks',
  'network_mode',
  'scale',
  'restart',
  'depends_on',
  'logging',
  'platform',
  'mem_reservation',
];

/** Keys of an init container or a sidecar. */
export const podContainerKeys: KeyTable = {
  ...serviceKeys,
  known: [
    ...serviceKeys.known.filter(
      (key) =>
        !['deploy', 'build', 'container_name', 'links', 'profiles', 'volumes_from', ...OF_TASK].includes(key),
    ),
    'sidecar',
    'may_exit',
  ],
  ignored: {
    ...serviceKeys.ignored,
    build: 'only services are built; name the image of a service that has a `build`',
    container_name: 'set it on the service',
    links: 'set it on the service',
    profiles: 'set it on the service',
  },
  refused: {
    ...Object.fromEntries(OF_TASK.map((key) => [key, 'it belongs to the whole task; set it on the service'])),
    deploy: 'it belongs to the service; limit this container with `cpus`, `mem_limit` and `pids_limit`',
    volumes_from: 'list the paths to share under `volumes`, here and on the service',
  },
};

export const deployKeys: KeyTable = {
  known: [
    'mode',
    'replicas',
    'labels',
    'update_config',
    'rollback_config',
    'restart_policy',
    'resources',
    'placement',
    'endpoint_mode',
  ],
};

/** The standard keys of a section that holds only settings. */
function declaredKeys(section: string): KeyTable {
  const keys = allEntries.flatMap(({ key }) => (key?.startsWith(section) ? key.slice(section.length) : []));
  return { known: keys.filter((key) => !key.startsWith('x-')) };
}

export const updateKeys = declaredKeys('deploy.update_config.');
export const rollbackKeys = declaredKeys('deploy.rollback_config.');
export const restartKeys = declaredKeys('deploy.restart_policy.');
export const placementKeys = declaredKeys('deploy.placement.');

export const resourcesKeys: KeyTable = { known: ['limits', 'reservations'] };
export const limitsKeys: KeyTable = {
  known: ['cpus', 'memory', 'pids'],
  ignored: {
    devices: 'devices can only be reserved; put them under reservations',
    generic_resources: 'generic resources can only be reserved; put them under reservations',
  },
};
export const reservationsKeys: KeyTable = {
  known: ['cpus', 'memory', 'generic_resources', 'devices'],
  ignored: {
    pids: 'processes cannot be reserved; put it under limits',
  },
};

export const healthKeys: KeyTable = {
  known: ['test', 'interval', 'timeout', 'retries', 'start_period', 'start_interval', 'disable'],
};

export const portKeys: KeyTable = {
  known: ['name', 'target', 'published', 'host_ip', 'protocol', 'mode'],
  ignored: {
    app_protocol: 'the application protocol is not used; remove the key',
  },
};

export const volumeMountKeys: KeyTable = {
  known: ['type', 'source', 'target', 'read_only', 'bind', 'volume', 'tmpfs', 'consistency', 'image'],
};
export const imageMountKeys: KeyTable = {
  known: [],
  refused: { subpath: 'the whole image is mounted; mount it and use the directory inside' },
};
export const bindKeys: KeyTable = {
  known: ['propagation', 'create_host_path', 'recursive'],
  ignored: { selinux: 'labelling is left to the host; label the path on each node' },
};
export const projectBindKeys: KeyTable = { known: [...bindKeys.known, 'selinux'] };
export const volumeOptionKeys: KeyTable = {
  known: ['nocopy', 'labels', 'subpath'],
};
export const tmpfsKeys: KeyTable = { known: ['size', 'mode'] };

export const serviceNetworkKeys: KeyTable = {
  known: ['aliases', 'ipv4_address', 'ipv6_address', 'driver_opts', 'x-names-only'],
  ignored: {
    link_local_ips: 'the cluster allocates addresses; remove the key',
    mac_address: 'the cluster allocates addresses; remove the key',
    priority: 'networks are joined in the order given; reorder them instead',
    gw_priority: 'networks are joined in the order given; reorder them instead',
    interface_name: 'interfaces are named by the engine; remove the key',
  },
};

export const networkKeys: KeyTable = {
  known: [
    'name',
    'driver',
    'driver_opts',
    'internal',
    'attachable',
    'external',
    'labels',
    'ipam',
    'enable_ipv6',
    'x-subnet-size',
  ],
  ignored: { enable_ipv4: 'networks always have IPv4; remove the key' },
};
export const ipamKeys: KeyTable = {
  known: ['config', 'driver'],
  ignored: { options: 'address management has no options; remove the key' },
};
export const ipamConfigKeys: KeyTable = {
  known: ['subnet', 'gateway', 'ip_range'],
  ignored: { aux_addresses: 'reserve addresses with ip_range' },
};

export const volumeKeys: KeyTable = {
  known: ['name', 'driver', 'driver_opts', 'external', 'labels'],
};

export const payloadKeys: KeyTable = {
  known: ['name', 'file', 'environment', 'content', 'external', 'labels', 'template_driver'],
  refused: {
    driver: 'secret drivers are not supported; provide the value in `file` or `environment`',
  },
  ignored: { driver_opts: 'secret drivers are not supported; remove the key' },
};

export const fileReferenceKeys: KeyTable = { known: ['source', 'target', 'uid', 'gid', 'mode'] };
export const loggingKeys: KeyTable = { known: ['driver', 'options'] };
export const ulimitKeys: KeyTable = { known: ['soft', 'hard', 'single'] };
export const envFileKeys: KeyTable = { known: ['path', 'required', 'format'] };
export const deviceRequestKeys: KeyTable = {
  known: ['capabilities', 'count', 'device_ids', 'driver', 'options'],
};
export const extendsKeys: KeyTable = { known: ['service', 'file'] };
export const includeKeys: KeyTable = { known: ['path', 'project_directory', 'env_file'] };
