/** The help of the program itself: the daily commands on one screen, and all of them in `swarmd help all`. */
import type { Command, Help } from 'commander';

const DAILY = [
  'up',
  'status',
  'ps',
  'logs',
  'exec',
  'down',
  'service',
  'stack',
  'node',
  'route',
  'secret',
  'dashboard',
  'doctor',
];

/** Every visible command is in one group; a test checks that. */
const commandGroups: Readonly<Record<string, readonly string[]>> = {
  Applications: ['up', 'down', 'compose', 'service', 'stack', 'package', 'image', 'framework'],
  Resources: ['route', 'network', 'volume', 'backup-target', 'secret', 'config'],
  Tasks: ['ps', 'exec', 'logs', 'attach', 'cp', 'stats', 'port-forward', 'task'],
  Cluster: [
    'status',
    'node',
    'dashboard',
    'doctor',
    'info',
    'swarm',
    'join-token',
    'whatif',
    'snapshot',
    'log',
  ],
  Access: [
    'context',
    'login',
    'logout',
    'whoami',
    'token',
    'api-cert',
    'kubeconfig',
    'oidc',
    'grant',
    'quota',
  ],
  History: ['events', 'timeline', 'diff', 'audit', 'webhook'],
  Setup: ['quickstart', 'install', 'uninstall', 'init', 'join', 'leave', 'daemon', 'import', 'completion'],
};

type Row = readonly [term: string, text: string];

const FIRST_STEPS: readonly Row[] = [
  ['swarmd quickstart', 'try one node with a sample stack'],
  ['swarmd init', 'create a cluster on this machine'],
  ['swarmd node add ssh://root@HOST', 'add another machine'],
  ['swarmd stack deploy -c FILE NAME', 'deploy a file as Docker Swarm does'],
];

function section(help: Help, title: string, rows: readonly Row[], termWidth = 0): string {
  const width = Math.max(termWidth, ...rows.map(([term]) => term.length));
  const items = rows.map(([term, text]) => help.formatItem(term, width, text, help));
  return [help.styleTitle(`${title}:`), ...items].join('\n');
}

function commandRows(program: Command, names: readonly string[]): Row[] {
  return names
    .flatMap((name) => program.commands.filter((one) => one.name() === name))
    .map((command) => {
      const verbs = command.commands.map((one) => one.name()).join(', ');
      return [command.name(), verbs === '' ? command.description() : `${command.description()}: ${verbs}`];
    });
}

export function overview(program: Command, help: Help): string {
  const others = Object.entries(commandGroups).map(
    ([title, names]): Row => [title, names.filter((name) => !DAILY.includes(name)).join(', ')],
  );
  const options = help.visibleOptions(program).map((one): Row => [one.flags, one.description]);
  return [
    `${help.styleTitle('Usage:')} ${help.commandUsage(program)}`,
    section(help, 'Daily commands', commandRows(program, DAILY)),
    section(help, 'First steps', FIRST_STEPS),
    section(help, 'More commands', others),
    section(help, 'Options', options),
    'Run "swarmd help all" for every command, or "swarmd COMMAND --help" for one.\n',
  ].join('\n\n');
}

export function commandList(program: Command, help: Help): string {
  const width = Math.max(...program.commands.map((one) => one.name().length));
  const sections = Object.entries(commandGroups).map(([title, names]) =>
    section(help, title, commandRows(program, names), width),
  );
  return `${sections.join('\n\n')}\n`;
}
