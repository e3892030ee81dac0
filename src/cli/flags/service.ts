/** The flags of `service create` and `service update`. */
import type { SwarmdCommand } from '../command.ts';
import { addPlacementFlags as addWishFlags, placementLists } from './placement.ts';
import { addScheduleFlags } from './schedule.ts';

type Mode = 'create' | 'update';

/** Adds the flags both commands have. */
export function addServiceFlags(command: SwarmdCommand, mode: Mode): void {
  const update = mode === 'update';
  command.value('--replicas <count>', 'number of tasks');
  addListFlags(command, update, commonLists);
  if (!update) command.list('--env-file <file>', 'file of environment variables');
  command.optionsGroup('This command:');
  command
    .flag('-d, --detach', 'do not wait for the tasks to run')
    .flag('-q, --quiet', 'no progress')
    .value('--timeout <duration>', 'longest wait (default: until the tasks run, or plainly will not)')
    .flag('--dry-run', 'show where the tasks would go; nothing is changed')
    .flag('--strict', 'exit with 1 when an automatic rollback undid the change')
    .flag('--with-registry-auth', 'give the nodes your credentials for the registry of the image')
    .flag('--no-resolve-image', 'pull the image by its tag, whatever that means by then');
  command.optionsGroup('Health:');
  addHealthFlags(command);
  command.optionsGroup('Restarts, updates and rollbacks:');
  addRestartFlags(command);
  addUpdateFlags(command, 'update');
  addUpdateFlags(command, 'rollback');
  command.optionsGroup('Resources:');
  addResourceFlags(command);
  addListFlags(command, update, resourceLists);
  command.optionsGroup('Where tasks run:');
  addListFlags(command, update, placeLists);
  addPlacementFlags(command);
  addWishFlags(command);
  command.optionsGroup('Jobs:');
  command.value('--max-concurrent <count>', 'tasks of a job that run at a time');
  addScheduleFlags(command, update);
  command.optionsGroup('Network:');
  command
    .value('--endpoint-mode <mode>', 'vip or dnsrr')
    .value('--session-affinity <kind>', 'client-ip keeps a client with its task; none');
  addListFlags(command, update, networkLists);
  command.optionsGroup('Containers:');
  addContainerFlags(command);
  addListFlags(command, update, containerLists);
  command
    .list('--cap-add <capability>', 'add a capability')
    .list('--cap-drop <capability>', 'drop a capability');
  command.optionsGroup('Connection:');
}

function addResourceFlags(command: SwarmdCommand): void {
  command
    .value('--limit-cpu <count>', 'CPUs a task may use')
    .value('--limit-memory <bytes>', 'memory a task may use')
    .value('--limit-pids <count>', 'processes a task may have')
    .value('--reserve-cpu <count>', 'CPUs kept for a task')
    .value('--reserve-memory <bytes>', 'memory kept for a task')
    .value('--memory-swap <bytes>', 'swap a task may use besides its memory (-1: unlimited)')
    .value('--memory-swappiness <count>', 'readiness to swap, 0 to 100 (-1: as the node)')
    .value('--oom-score-adj <count>', 'when memory runs out: -1000 (last to be killed) to 1000 (first)');
}

function addContainerFlags(command: SwarmdCommand): void {
  command
    .value('--entrypoint <command>', "replaces the image's entrypoint")
    .value('--hostname <name>', 'host name of the tasks')
    .value('-u, --user <user>', 'user (and group) to run as')
    .value('-w, --workdir <path>', 'working folder inside the task')
    .flag('-t, --tty', 'give the tasks a terminal')
    .flag('--read-only', 'root file system read only')
    .flag('--api-access', "process runtime: give the tasks their node's API socket")
    .flag('--init', 'run an init inside each container')
    .value('--stop-signal <signal>', 'signal that asks a task to stop')
    .value('--stop-grace-period <duration>', 'time between that signal and SIGKILL (10s)')
    .value('--isolation <type>', 'Windows: default, process or hyperv')
    .value('--credential-spec <spec>', 'Windows: config://NAME, file://NAME or registry://KEY')
    .value('--log-driver <name>', 'log driver of the containers')
    .list('--log-opt <option>', 'option of the log driver');
}

function addHealthFlags(command: SwarmdCommand): void {
  command
    .value('--health-cmd <command>', 'command that checks the health')
    .value('--health-interval <duration>', 'time between checks')
    .value('--health-timeout <duration>', 'time one check may take')
    .value('--health-start-period <duration>', 'time in which failures do not count')
    .value('--health-start-interval <duration>', 'time between checks in that period')
    .value('--health-retries <count>', 'failures in a row that mean unhealthy')
    .flag('--no-healthcheck', "turn the image's health check off")
    .value(
      '--startup-probe <probe>',
      'probe that must pass before the other two count (as --readiness-probe)',
    )
    .value(
      '--readiness-probe <probe>',
      'only tasks that pass are sent to: interval=5s,http:8080/health, tcp:5432, exec:CMD',
    )
    .value('--liveness-probe <probe>', 'tasks that fail it are replaced (as --readiness-probe)');
}

function addPlacementFlags(command: SwarmdCommand): void {
  command
    .value('--replicas-max-per-node <count>', 'most tasks one node may run (0: no limit)')
    .value(
      '--rebalance <options>',
      'move tasks to nodes that join or return: on, off, or max-moves=1,margin=2,cooldown=1m',
    )
    .value(
      '--autoscale <options>',
      'find the number of tasks by what they use: off, or min=2,max=10,cpu=70%,memory=300M',
    );
}

function addRestartFlags(command: SwarmdCommand): void {
  command
    .value('--restart-condition <condition>', 'none, on-failure or any')
    .value('--restart-delay <duration>', 'time before a restart (5s)')
    .value('--restart-max-attempts <count>', 'restarts before giving up (0: no limit)')
    .value('--restart-window <duration>', 'time in which restarts are counted');
}

function addUpdateFlags(command: SwarmdCommand, kind: 'update' | 'rollback'): void {
  command
    .value(
      `--${kind}-parallelism <count>`,
      `tasks changed at a time by an ${kind} (0: all)`.replace('an rollback', 'a rollback'),
    )
    .value(`--${kind}-delay <duration>`, 'time between them')
    .value(
      `--${kind}-failure-action <action>`,
      kind === 'update' ? 'pause, continue or rollback' : 'pause or continue',
    )
    .value(`--${kind}-monitor <duration>`, 'time after which a new task counts as good (5s)')
    .value(`--${kind}-max-failure-ratio <ratio>`, 'failed tasks tolerated, 0 to 1')
    .value(`--${kind}-order <order>`, 'stop-first or start-first');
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
  ['', 'mount', 'mount', 'type=bind|volume|tmpfs,source=…,target=…'],
  ['', 'network', 'network', 'attach to a network: NAME or name=NAME,alias=OTHER'],
  ['', 'secret', 'secret', 'give a secret: NAME or source=NAME,target=FILE'],
  ['', 'config', 'config', 'give a config: NAME or source=NAME,target=PATH'],
  ['-l', 'label', 'name=value', 'label of the service'],
];

const resourceLists: readonly List[] = [
  ['', 'generic-resource', 'kind=count', 'reserve generic resources, such as gpu=1'],
];

const placeLists: readonly List[] = [
  ['', 'constraint', 'expression', 'condition on nodes: node.role==worker, "node.labels.zone in (a, b)"'],
  ['', 'placement-pref', 'spread=key', 'spread tasks over the values of a label'],
  ...placementLists.map(([name, value, text]) => ['', name, value, text] as const),
];

const networkLists: readonly List[] = [
  ['', 'host', 'host:address', 'line of the hosts file'],
  ['', 'dns', 'address', 'name server'],
  ['', 'dns-search', 'domain', 'search domain'],
  ['', 'dns-option', 'option', 'resolver option'],
];

const containerLists: readonly List[] = [
  ['', 'container-label', 'name=value', 'label of the containers'],
  ['', 'group', 'group', 'additional group'],
  ['', 'sysctl', 'name=value', 'kernel setting'],
  ['', 'ulimit', 'limit', 'limit, such as nofile=1024:2048'],
  ['', 'artifact', 'source', 'process runtime: file, folder, http address or config:NAME it is made of'],
];

function addListFlags(command: SwarmdCommand, update: boolean, lists: readonly List[]): void {
  for (const [short, name, value, text] of lists) {
    if (!update) command.list(`${short === '' ? '' : `${short}, `}--${name} <${value}>`, text);
    else
      command.list(`--${name}-add <${value}>`, `add: ${text}`).list(`--${name}-rm <name>`, `remove: ${text}`);
  }
}
