/** The flags of `service create` and `service update`. */
import { routeOptionNames } from '../../model/routes/parse-options.ts';
import type { SwarmdCommand } from '../command.ts';
import { addPolicyFlags } from './network-policy.ts';
import { addScheduleFlags } from './schedule.ts';
import { addSelectorFlags } from './selector.ts';
import { allEntries, inOrder } from '../../model/settings/entries.ts';
import type { HelpSection } from '../../model/settings/setting.ts';

type Mode = 'create' | 'update';

/** The reading order of the help. A flag that is not listed comes last in its section. */
const HELP_ORDER = `
  publish env env-secret env-config mount network secret config label health-cmd health-interval
  health-timeout health-start-period health-start-interval health-retries no-healthcheck startup-probe
  readiness-probe post-start pre-stop liveness-probe restart-condition restart-delay restart-max-attempts
  restart-window restart-backoff update-parallelism update-delay update-failure-action update-monitor
  update-max-failure-ratio update-order update-max-surge update-max-unavailable update-canary
  canary-weight canary-analysis rollback-parallelism rollback-delay rollback-failure-action
  rollback-monitor rollback-max-failure-ratio rollback-order rollback-max-surge rollback-max-unavailable
  limit-cpu limit-memory limit-pids reserve-cpu reserve-memory memory-swap memory-swappiness oom-score-adj
  generic-resource constraint placement-pref prefer affinity anti-affinity any-of toleration spread-limit
  replica-limit replicas-max-per-node rebalance identity disruption-budget priority preemption auto-update
  autoscale placement-strategy volume-affinity when-cut-off max-concurrent indexed gang endpoint-mode
  session-affinity host dns dns-search dns-option entrypoint hostname domainname user workdir
  artifacts-dir tty read-only privileged pull expand-variables discovery-variables api-access init
  stop-signal stop-grace-period isolation credential-spec log-driver log-opt container-label group sysctl
  ulimit artifact cap-add cap-drop`;

const settingFlags = inOrder(
  allEntries.flatMap(({ flag = [], otherFlags = [] }) => [flag, otherFlags].flat()),
  HELP_ORDER,
  ({ name }) => name,
);

/** Adds the flags both commands have. */
export function addServiceFlags(command: SwarmdCommand, mode: Mode): void {
  const update = mode === 'update';
  command.value('--replicas <count>', 'number of tasks');
  addRouteFlags(command, update);
  addSettingFlags(command, update, 'common');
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
  addSettingFlags(command, update, 'health');
  command.optionsGroup('Restarts, updates and rollbacks:');
  addSettingFlags(command, update, 'updates');
  command.optionsGroup('Resources:');
  addSettingFlags(command, update, 'resources');
  command.optionsGroup('Placement:');
  addSettingFlags(command, update, 'placement');
  command.optionsGroup('Jobs:');
  addSettingFlags(command, update, 'jobs');
  addScheduleFlags(command, update);
  command.optionsGroup('Network:');
  addSettingFlags(command, update, 'network');
  addPolicyFlags(command, update);
  addSelectorFlags(command, update);
  command.optionsGroup('Containers:');
  addSettingFlags(command, update, 'containers');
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

/** Adds the flags that the table of settings declares for a section of the help. */
function addSettingFlags(command: SwarmdCommand, update: boolean, section: HelpSection): void {
  for (const { name, help, repeats } of settingFlags) {
    if (help?.section !== section) continue;
    const { usage, text } = help;
    const operand = /<.*>/.exec(usage)?.[0];
    if (operand === undefined) command.flag(usage, text);
    else if (repeats === undefined) command.value(usage, text);
    else if (repeats === 'as-is' || !update) command.list(usage, text);
    else
      command.list(`--${name}-add ${operand}`, `add: ${text}`).list(`--${name}-rm <name>`, `remove: ${text}`);
  }
}
