/** The settings of a container: the main one, an init container or a sidecar. */
import { CONTAINER_SETTINGS_LEVEL, WORKLOADS_LEVEL } from '../../base/feature-level.ts';
import type { ContainerSpec } from '../spec.ts';
import { flag, safeInDocker, type Settings } from './setting.ts';
import {
  boolean,
  bytes,
  choice,
  duration,
  integer,
  nonEmptyText,
  text,
  textList,
  textMap,
} from './values.ts';

export const containerSettings = {
  image: {
    value: text,
    flag: { name: 'image' },
    key: 'image',
    irregular: ['flag', 'key'],
    access: 'safe',
    docker: true,
  },
  command: {
    value: textList,
    flag: flag('containers', '--entrypoint <command>', "override the image's entrypoint"),
    key: 'entrypoint',
    irregular: ['flag', 'key'],
    access: 'safe',
    docker: true,
  },
  args: { value: textList, key: 'command', irregular: ['key'], access: 'safe', docker: true },
  clearArgs: {
    value: boolean,
    key: 'command',
    irregular: ['key'],
    since: { level: CONTAINER_SETTINGS_LEVEL, name: "clearing the image's command", workers: true },
    access: 'safe',
  },
  pullPolicy: {
    value: text,
    flag: flag(
      'containers',
      '--pull <policy>',
      'when nodes pull the image: always, missing, never, daily, weekly, every_12h or default',
    ),
    key: 'pull_policy',
    irregular: ['key'],
    off: 'default',
    line: { label: 'Pull policy', group: 'Image' },
    since: { level: CONTAINER_SETTINGS_LEVEL, name: 'a pull policy', workers: true },
    access: 'safe',
  },
  env: {
    value: textList,
    flag: flag('common', '-e, --env <name=value>', 'environment variable', 'add-rm'),
    otherFlags: [
      flag(
        'common',
        '--env-secret <name=secret>',
        'environment variable with the content of a secret',
        'add-rm',
      ),
      flag(
        'common',
        '--env-config <name=config>',
        'environment variable with the content of a config',
        'add-rm',
      ),
    ],
    key: 'environment',
    irregular: ['flag', 'key'],
    line: { label: 'Environment' },
    access: 'safe',
    docker: true,
  },
  labels: {
    value: textMap,
    flag: flag('containers', '--container-label <name=value>', 'label of the containers', 'add-rm'),
    key: 'labels',
    irregular: ['key'],
    line: { label: 'Container labels', group: 'Container' },
    access: 'grant',
    docker: true,
  },
  hostname: {
    value: text,
    flag: flag('containers', '--hostname <name>', 'host name of the tasks'),
    key: 'hostname',
    line: { label: 'Hostname', group: 'Network' },
    access: 'reference',
    docker: true,
  },
  // Safe, because only the task's own /etc/hosts has it.
  domainname: {
    value: nonEmptyText,
    flag: flag('containers', '--domainname <name>', 'domain that completes the host name; empty for none'),
    key: 'x-domainname',
    off: '',
    line: { label: 'Domain name', group: 'Network' },
    since: { level: WORKLOADS_LEVEL, name: 'a domain name', workers: true },
    access: 'safe',
  },
  ...safeInDocker({
    user: {
      value: text,
      flag: flag('containers', '-u, --user <user>', 'user (and group) to run as'),
      key: 'user',
      line: { label: 'User', group: 'Container' },
    },
    groups: {
      value: textList,
      flag: flag('containers', '--group <group>', 'additional group', 'add-rm'),
      key: 'group_add',
      line: { label: 'Groups', group: 'Container' },
    },
    dir: {
      value: text,
      flag: flag('containers', '-w, --workdir <path>', 'working directory inside the task'),
      key: 'working_dir',
      line: { label: 'Directory', group: 'Container' },
    },
    tty: {
      value: boolean,
      flag: flag('containers', '-t, --tty', 'allocate a pseudo-terminal'),
      key: 'tty',
    },
    openStdin: { value: boolean, key: 'stdin_open' },
    readOnly: {
      value: boolean,
      flag: flag('containers', '--read-only', 'mount the root file system read-only'),
      key: 'read_only',
      line: { label: 'Read-only root', group: 'Container' },
    },
    init: {
      value: boolean,
      flag: flag('containers', '--init', 'run an init inside each container'),
      key: 'init',
      line: { label: 'Init', group: 'Container' },
    },
    stopSignal: {
      value: text,
      flag: flag('containers', '--stop-signal <signal>', 'signal that stops a task'),
      key: 'stop_signal',
    },
    stopGraceMs: {
      value: duration(),
      flag: flag(
        'containers',
        '--stop-grace-period <duration>',
        'time between that signal and SIGKILL (default: 10s)',
      ),
      key: 'stop_grace_period',
    },
    healthCheck: {
      key: 'healthcheck',
      line: { label: 'Health check', group: 'Health checks' },
      parts: {
        test: {
          flag: flag('health', '--health-cmd <command>', 'health check command'),
          otherFlags: [flag('health', '--no-healthcheck', "disable the image's health check")],
          key: 'healthcheck.test',
        },
        intervalMs: {
          flag: flag('health', '--health-interval <duration>', 'time between checks'),
          key: 'healthcheck.interval',
        },
        timeoutMs: {
          flag: flag('health', '--health-timeout <duration>', 'timeout of one check'),
          key: 'healthcheck.timeout',
        },
        startPeriodMs: {
          flag: flag(
            'health',
            '--health-start-period <duration>',
            'startup period in which failures are ignored',
          ),
          key: 'healthcheck.start_period',
        },
        startIntervalMs: {
          flag: flag('health', '--health-start-interval <duration>', 'time between checks in that period'),
          key: 'healthcheck.start_interval',
        },
        retries: {
          flag: flag('health', '--health-retries <count>', 'consecutive failures before a task is unhealthy'),
          key: 'healthcheck.retries',
        },
      },
    },
    hosts: {
      value: textList,
      flag: flag('network', '--host <host:address>', '/etc/hosts entry', 'add-rm'),
      key: 'extra_hosts',
      irregular: ['flag', 'key'],
      line: { label: 'Hosts', group: 'Network' },
    },
    dns: {
      key: 'dns',
      parts: {
        nameservers: {
          flag: flag('network', '--dns <address>', 'name server', 'add-rm'),
          key: 'dns',
          line: { label: 'DNS servers', group: 'Network' },
        },
        search: {
          flag: flag('network', '--dns-search <domain>', 'search domain', 'add-rm'),
          key: 'dns_search',
        },
        options: {
          flag: flag('network', '--dns-option <option>', 'resolver option', 'add-rm'),
          key: 'dns_opt',
        },
      },
    },
  }),
  mounts: {
    flag: flag('common', '--mount <mount>', 'type=bind|volume|tmpfs,source=…,target=…', 'add-rm'),
    key: 'volumes',
    line: { label: 'Mounts' },
    access: 'grant',
    docker: true,
  },
  secrets: {
    flag: flag('common', '--secret <secret>', 'mount a secret: NAME or source=NAME,target=FILE', 'add-rm'),
    key: 'secrets',
    line: { label: 'Secrets' },
    access: 'reference',
    docker: true,
  },
  configs: {
    flag: flag('common', '--config <config>', 'mount a config: NAME or source=NAME,target=PATH', 'add-rm'),
    key: 'configs',
    line: { label: 'Configs' },
    access: 'reference',
    docker: true,
  },
  capabilityAdd: {
    value: textList,
    flag: flag('containers', '--cap-add <capability>', 'add a capability', 'as-is'),
    key: 'cap_add',
    irregular: ['flag', 'key'],
    line: { label: 'Capabilities added', group: 'Container' },
    access: 'grant',
    docker: true,
  },
  capabilityDrop: {
    value: textList,
    flag: flag('containers', '--cap-drop <capability>', 'drop a capability', 'as-is'),
    key: 'cap_drop',
    irregular: ['flag', 'key'],
    line: { label: 'Capabilities dropped', group: 'Container' },
    access: 'safe',
    docker: true,
  },
  sysctls: {
    value: textMap,
    flag: flag('containers', '--sysctl <name=value>', 'kernel parameter', 'add-rm'),
    key: 'sysctls',
    line: { label: 'Sysctls', group: 'Container' },
    access: 'grant',
    docker: true,
  },
  ulimits: {
    flag: flag('containers', '--ulimit <limit>', 'limit, such as nofile=1024:2048', 'add-rm'),
    key: 'ulimits',
    line: { label: 'Ulimits', group: 'Resources' },
    access: 'grant',
    docker: true,
  },
  privileged: {
    value: boolean,
    flag: flag(
      'containers',
      '--privileged',
      'give the containers all capabilities and devices of their node',
    ),
    key: 'privileged',
    irregular: ['key'],
    absent: false,
    line: { label: 'Privileged', group: 'Container' },
    since: { level: CONTAINER_SETTINGS_LEVEL, name: 'a privileged container', workers: true },
    access: 'grant',
  },
  privileges: {
    key: 'security_opt',
    access: 'grant',
    docker: true,
    parts: {
      credentialSpec: {
        flag: flag(
          'containers',
          '--credential-spec <spec>',
          'Windows: config://NAME, file://NAME or registry://KEY',
        ),
        key: 'credential_spec',
      },
    },
  },
  isolation: {
    value: choice('default', 'process', 'hyperv'),
    flag: flag('containers', '--isolation <type>', 'Windows: default, process or hyperv'),
    key: 'isolation',
    access: 'safe',
    docker: true,
  },
  oomScoreAdj: {
    value: integer(-1000, 1000),
    flag: flag(
      'resources',
      '--oom-score-adj <count>',
      'OOM killer preference: -1000 (killed last) to 1000 (killed first)',
    ),
    key: 'oom_score_adj',
    access: 'grant',
    docker: true,
  },
  shmSizeBytes: { value: bytes, key: 'shm_size', absent: 0, access: 'safe' },
  devices: { key: 'devices', access: 'grant' },
  deviceRequests: { access: 'grant' },
  ipc: {
    value: choice('none', 'private', 'shareable', 'host'),
    key: 'ipc',
    irregular: ['key'],
    access: 'grant',
  },
  pid: { value: choice('host'), key: 'pid', irregular: ['key'], access: 'grant' },
  // Safe, because they reach only the task's own address, or run inside it.
  probes: {
    key: 'x-probes',
    access: 'safe',
    parts: {
      startup: {
        flag: flag(
          'health',
          '--startup-probe <probe>',
          'probe that must pass before the other two start (syntax of --readiness-probe)',
        ),
        key: 'x-probes.startup',
        line: { label: 'Startup probe', group: 'Health checks' },
      },
      readiness: {
        flag: flag(
          'health',
          '--readiness-probe <probe>',
          'probe that a task must pass to receive traffic: interval=5s,http:8080/health, tcp:5432, grpc:9090, exec:CMD',
        ),
        key: 'x-probes.readiness',
        line: { label: 'Readiness probe', group: 'Health checks' },
      },
      liveness: {
        flag: flag(
          'health',
          '--liveness-probe <probe>',
          'probe whose failure replaces the task (syntax of --readiness-probe)',
        ),
        key: 'x-probes.liveness',
        line: { label: 'Liveness probe', group: 'Health checks' },
      },
    },
  },
  artifacts: {
    flag: flag(
      'containers',
      '--artifact <source>',
      'file, directory, URL or config:NAME that the task needs',
      'add-rm',
    ),
    key: 'x-artifacts',
    line: { label: 'Artifacts', group: 'Files and storage' },
    access: 'grant',
  },
  artifactsDirectory: {
    value: nonEmptyText,
    flag: flag(
      'containers',
      '--artifacts-dir <path>',
      "target of the task volume that gets a container's artifacts",
    ),
    key: 'x-artifacts-directory',
    off: '',
    line: { label: 'Artifacts directory', group: 'Files and storage' },
    since: { level: WORKLOADS_LEVEL, name: 'artifacts in a container', workers: true },
    access: 'safe',
  },
  expandVariables: {
    value: boolean,
    flag: flag('containers', '--expand-variables', 'replace $(NAME) in variables and in the command'),
    key: 'x-expand-variables',
    absent: false,
    line: { label: 'Expand variables', group: 'Container' },
    since: { level: WORKLOADS_LEVEL, name: 'expanding variables', workers: true },
    access: 'safe',
  },
  hooks: {
    key: 'x-hooks',
    since: { level: WORKLOADS_LEVEL, name: 'a start or stop hook', workers: true },
    access: 'safe',
    parts: {
      postStart: {
        flag: flag(
          'health',
          '--post-start <hook>',
          'action after a task starts: exec:CMD, http:8080/path, tcp:5432, sleep:5s, off',
        ),
        key: 'x-hooks.post_start',
        line: { label: 'Post-start hook', group: 'Container' },
      },
      preStop: {
        flag: flag('health', '--pre-stop <hook>', 'action before the stop signal (syntax of --post-start)'),
        key: 'x-hooks.pre_stop',
        line: { label: 'Pre-stop hook', group: 'Container' },
      },
    },
  },
} satisfies Settings<ContainerSpec>;
