/** The flags of `service create` and `service update`. */
import { routeOptionNames } from '../../model/routes/parse-options.ts';
import type { SwarmdCommand } from '../command.ts';
import { addPolicyFlags } from './network-policy.ts';
import { addPlacementFlags, placementLists } from './placement.ts';
import { addScheduleFlags } from './schedule.ts';
import { addCanaryFlags } from './canary.ts';
import { addSelectorFlags } from './selector.ts';

type Mode = 'create' | 'update';

/** Adds the flags both commands have. */
export function addServiceFlags(command: SwarmdCommand, mode: Mode): void {
  const update = mode === 'update';
  command.value('--replicas <count>', 'number of tasks');
  addRouteFlags(command, update);
  addListFlags(command, update, commonLists);
  if (!update) command.list('--env-file <file>', 'file of environment variables');
  command.optionsGroup('This command:');
  command
    .flag('-d, --detach', 'do not wait for the tasks to run')
    .flag('-q, --quiet', 'suppress progress output')
    .value('--timeout <duration>', 'how long to wait (default: until the tasks run or stop making progress)')
    .flag('--dry-run', 'show where the tasks would go; nothing is changed')
    .flag('--strict', 'exit with 1 when an automatic rollback undid the change')
    .flag('--with-registry-auth', 'forward your registry credentials to the nodes')
    .flag('--no-resolve-image', 'do not pin the image tag to its current digest');
  command.optionsGroup('Health:');
  addHealthFlags(command);
  command.optionsGroup('Restarts, updates and rollbacks:');
  addRestartFlags(command);
  addUpdateFlags(command, 'update');
  addUpdateFlags(command, 'rollback');
  command.optionsGroup('Resources:');
  addResourceFlags(command);
  addListFlags(command, update, resourceLists);
  command.optionsGroup('Placement:');
  addListFlags(command, update, allPlacementLists);
  addScalingFlags(command);
  addPlacementFlags(command);
  command.optionsGroup('Jobs:');
  command
    .value('--max-concurrent <count>', 'maximum number of concurrent tasks of a job')
    .flag('--indexed', 'give each task of a replicated job its index, from 0, in JOB_COMPLETION_INDEX')
    .flag('--gang', 'start all tasks of a replicated job together or none, and restart them together');
  addScheduleFlags(command, update);
  command.optionsGroup('Network:');
  command
    .value('--endpoint-mode <mode>', 'vip or dnsrr')
    .value('--session-affinity <kind>', 'none, or client-ip to route each client to the same task');
  addListFlags(command, update, networkLists);
  addPolicyFlags(command, update);
  addSelectorFlags(command, update);
  command.optionsGroup('Containers:');
  addContainerFlags(command);
  addListFlags(command, update, containerLists);
  command
    .list('--cap-add <capability>', 'add a capability')
    .list('--cap-drop <capability>', 'drop a capability');
  command.optionsGroup('Connection:');
}

function addRouteFlags(command: SwarmdCommand, update: boolean): void {
  const text = `serve over HTTP(S): https://shop.example.com/api=8080[,OPTION[=VALUE]...]; options: ${routeOptionNames.join(', ')}`;
  if (!update) command.list('--route <url=port>', text);
  else {
    command
      .list('--route-add <url=port>', `add or replace a route; ${text}`)
      .list(
        '--route-update <url,options>',
        'change some options of a route: shop.example.com,maintenance=off',
      )
      .list('--route-rm <url>', 'remove a route');
  }
}

function addResourceFlags(command: SwarmdCommand): void {
  command
    .value('--limit-cpu <count>', 'CPU limit per task')
    .value('--limit-memory <bytes>', 'memory limit per task')
    .value('--limit-pids <count>', 'process limit per task')
    .value('--reserve-cpu <count>', 'CPUs reserved per task')
    .value('--reserve-memory <bytes>', 'memory reserved per task')
    .value('--memory-swap <bytes>', 'swap limit per task, in addition to memory (-1: unlimited)')
    .value('--memory-swappiness <count>', "swappiness, 0 to 100 (-1: the node's default)")
    .value('--oom-score-adj <count>', 'OOM killer preference: -1000 (killed last) to 1000 (killed first)');
}

function addContainerFlags(command: SwarmdCommand): void {
  command
    .value('--entrypoint <command>', "override the image's entrypoint")
    .value('--hostname <name>', 'host name of the tasks')
    .value('--domainname <name>', 'domain that completes the host name; empty for none')
    .value('-u, --user <user>', 'user (and group) to run as')
    .value('-w, --workdir <path>', 'working directory inside the task')
    .value('--artifacts-dir <path>', "target of the task volume that gets a container's artifacts")
    .flag('-t, --tty', 'allocate a pseudo-terminal')
    .flag('--read-only', 'mount the root file system read-only')
    .flag('--privileged', 'give the containers all capabilities and devices of their node')
    .value(
      '--pull <policy>',
      'when nodes pull the image: always, missing, never, daily, weekly, every_12h or default',
    )
    .flag('--expand-variables', 'replace $(NAME) in variables and in the command')
    .flag('--discovery-variables', 'set NAME_SERVICE_HOST and its relatives for selector services')
    .flag('--api-access', "process runtime: give the tasks their node's API socket")
    .flag('--init', 'run an init inside each container')
    .value('--stop-signal <signal>', 'signal that stops a task')
    .value('--stop-grace-period <duration>', 'time between that signal and SIGKILL (default: 10s)')
    .value('--isolation <type>', 'Windows: default, process or hyperv')
    .value('--credential-spec <spec>', 'Windows: config://NAME, file://NAME or registry://KEY')
    .value('--log-driver <name>', 'log driver of the containers')
    .list('--log-opt <option>', 'option of the log driver');
}

function addHealthFlags(command: SwarmdCommand): void {
  command
    .value('--health-cmd <command>', 'health check command')
    .value('--health-interval <duration>', 'time between checks')
    .value('--health-timeout <duration>', 'timeout of one check')
    .value('--health-start-period <duration>', 'startup period in which failures are ignored')
    .value('--health-start-interval <duration>', 'time between checks in that period')
    .value('--health-retries <count>', 'consecutive failures before a task is unhealthy')
    .flag('--no-healthcheck', "disable the image's health check")
    .value(
      '--startup-probe <probe>',
      'probe that must pass before the other two start (syntax of --readiness-probe)',
    )
    .value(
      '--readiness-probe <probe>',
      'probe that a task must pass to receive traffic: interval=5s,http:8080/health, tcp:5432, grpc:9090, exec:CMD',
    )
    .value(
      '--post-start <hook>',
      'action after a task starts: exec:CMD, http:8080/path, tcp:5432, sleep:5s, off',
    )
    .value('--pre-stop <hook>', 'action before the stop signal (syntax of --post-start)')
    .value('--liveness-probe <probe>', 'probe whose failure replaces the task (syntax of --readiness-probe)');
}

function addScalingFlags(command: SwarmdCommand): void {
  command
    .value('--replicas-max-per-node <count>', 'maximum number of tasks per node (0: no limit)')
    .value(
      '--rebalance <options>',
      'move tasks to nodes that join or return: on, off, or max-moves=1,margin=2,cooldown=1m',
    )
    .value(
      '--identity <options>',
      'stable slots and host names: ordered, parallel, off, or start=ordered,first-ordinal=0,partition=0',
    )
    .value(
      '--disruption-budget <options>',
      'ready tasks that drains and preemption keep: off, min-available=COUNT or max-unavailable=COUNT, and group=NAME',
    )
    .value('--priority <number>', 'higher ones are placed first, and may preempt lower ones (default 0)')
    .value('--preemption <policy>', 'whom it preempts when nothing else fits: lower (default) or never')
    .value(
      '--auto-update <options>',
      "update the service when its image's tag moves: on, off, or interval=15m",
    )
    .value('--autoscale <options>', 'scale by usage or traffic: off, or min=2,max=10,cpu=70%,rps=100');
}

function addRestartFlags(command: SwarmdCommand): void {
  command
    .value('--restart-condition <condition>', 'none, on-failure or any')
    .value('--restart-delay <duration>', 'delay before a restart (default: 5s)')
    .value('--restart-max-attempts <count>', 'restarts before giving up (0: no limit)')
    .value('--restart-window <duration>', 'window in which restarts are counted')
    .value(
      '--restart-backoff <options>',
      'let the delay grow with each restart in a row: on, off, or factor=2,max-delay=5m,reset-after=10m',
    );
}

function addUpdateFlags(command: SwarmdCommand, kind: 'update' | 'rollback'): void {
  command
    .value(`--${kind}-parallelism <count>`, `tasks replaced at a time during the ${kind} (0: all)`)
    .value(`--${kind}-delay <duration>`, 'delay between batches')
    .value(
      `--${kind}-failure-action <action>`,
      kind === 'update' ? 'pause, continue or rollback' : 'pause or continue',
    )
    .value(`--${kind}-monitor <duration>`, 'how long each new task is monitored for failure (default: 5s)')
    .value(`--${kind}-max-failure-ratio <ratio>`, 'tolerated fraction of failed tasks, 0 to 1')
    .value(`--${kind}-order <order>`, 'stop-first or start-first')
    .value(
      `--${kind}-max-surge <count>`,
      'most tasks above the replica count: a number, a percentage, or off',
    )
    .value(
      `--${kind}-max-unavailable <count>`,
      'most tasks that are not ready: a number, a percentage, or off',
    );
  if (kind === 'update') addCanaryFlags(command);
}

/** A flag that may be given several times: `--env` on create is `--env-add` and `--env-rm` on update. */
type List = readonly [short: string, name: string, value: string, text: string];

const commonLists: readonly List[] = [
  [
    '-p',
    'publish',
    'port',
    'publish a port: 8080:80, 127.0.0.1:8080:80 or published=8080,target=80,mode=host',
  ],
  ['-e', 'env', 'name=value', 'environment variable'],
  ['', 'env-secret', 'name=secret', 'environment variable with the content of a secret'],
  ['', 'env-config', 'name=config', 'environment variable with the content of a config'],
  ['', 'mount', 'mount', 'type=bind|volume|tmpfs,source=…,target=…'],
  ['', 'network', 'network', 'attach to a network: NAME or name=NAME,alias=OTHER,names-only=true'],
  ['', 'secret', 'secret', 'mount a secret: NAME or source=NAME,target=FILE'],
  ['', 'config', 'config', 'mount a config: NAME or source=NAME,target=PATH'],
  ['-l', 'label', 'name=value', 'label of the service'],
];

const resourceLists: readonly List[] = [
  ['', 'generic-resource', 'kind=count', 'reserve generic resources, such as gpu=1'],
];

const allPlacementLists: readonly List[] = [
  ['', 'constraint', 'expression', 'placement constraint: node.role==worker, "node.labels.zone in (a, b)"'],
  ['', 'placement-pref', 'spread=key', 'spread tasks over the values of a label'],
  ...placementLists.map(([name, value, text]) => ['', name, value, text] as const),
];

const networkLists: readonly List[] = [
  ['', 'host', 'host:address', '/etc/hosts entry'],
  ['', 'dns', 'address', 'name server'],
  ['', 'dns-search', 'domain', 'search domain'],
  ['', 'dns-option', 'option', 'resolver option'],
];

const containerLists: readonly List[] = [
  ['', 'container-label', 'name=value', 'label of the containers'],
  ['', 'group', 'group', 'additional group'],
  ['', 'sysctl', 'name=value', 'kernel parameter'],
  ['', 'ulimit', 'limit', 'limit, such as nofile=1024:2048'],
  ['', 'artifact', 'source', 'file, directory, URL or config:NAME that the task needs'],
];

function addListFlags(command: SwarmdCommand, update: boolean, lists: readonly List[]): void {
  for (const [short, name, value, text] of lists) {
    if (!update) command.list(`${short === '' ? '' : `${short}, `}--${name} <${value}>`, text);
    else
      command.list(`--${name}-add <${value}>`, `add: ${text}`).list(`--${name}-rm <name>`, `remove: ${text}`);
  }
}
