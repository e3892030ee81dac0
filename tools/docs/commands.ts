/** Generates the command reference and the table of refused flags from the command tree. */
import type { Command, Option } from 'commander';
import { fullName, type SwarmdCommand } from '../../src/cli/command.ts';
import { examplesOf } from '../../src/cli/help/examples.ts';
import { loadProgram } from '../../src/cli/program.ts';
import { systemEnv } from '../../src/cli/system-env.ts';
import { code, inline, table } from './markdown.ts';

const createProgram = await loadProgram();
const system = systemEnv();
// No command runs here, so the signal handlers are not needed.
system.close();

/** Builds a new command tree. */
export function commandTree(): SwarmdCommand {
  return createProgram({ cli: system.cli, exitCode: 0 });
}

/** Whether the command only groups others. `join-token` has subcommands, and also runs by itself. */
function isGroup(command: Command): boolean {
  return command.commands.length > 0 && command.registeredArguments.length === 0;
}

/** Every command that is no mere group, hidden ones included, by its name without `swarmd`. */
export function allCommands(program: SwarmdCommand = commandTree()): ReadonlyMap<string, SwarmdCommand> {
  const leaves = (command: Command): SwarmdCommand[] => [
    ...(isGroup(command) ? [] : [command as SwarmdCommand]),
    ...command.commands.flatMap(leaves),
  ];
  return new Map(leaves(program).map((command) => [shortName(command), command]));
}

function shortName(command: Command): string {
  return fullName(command).replace(/^swarmd /, '');
}

/** The subcommands that `--help` lists, without commander's implicit `help`. */
function subcommands(command: Command): Command[] {
  const visible = command.createHelp().visibleCommands(command);
  return visible.filter((one) => command.commands.includes(one));
}

function descendants(command: Command): Command[] {
  return subcommands(command).flatMap((one) => [one, ...descendants(one)]);
}

function optionsOf(command: Command): Option[] {
  return command.options.filter((option) => !option.hidden);
}

function link(command: Command): string {
  return `[${code(shortName(command))}](#${fullName(command).replaceAll(' ', '-')})`;
}

function optionTable(command: Command, options: readonly Option[]): string {
  const help = command.createHelp();
  const rows = options.map((option) => [code(option.flags), help.optionDescription(option)]);
  return table(['flag', 'description'], rows);
}

function commandTable(command: Command): string {
  const rows = subcommands(command).map((one) => [link(one), one.description()]);
  return table(['command', 'description'], rows);
}

/** The section of one command. Flags that are among `globals` are only named. */
function section(command: Command, globals: readonly Option[]): string[] {
  const heading = `${command.parent?.parent === null ? '##' : '###'} ${fullName(command)}`;
  if (isGroup(command)) return [heading, commandTable(command)];
  const help = command.createHelp();
  const isGlobal = ({ flags, description }: Option): boolean =>
    globals.some((one) => one.flags === flags && one.description === description);
  const shared = optionsOf(command).filter(isGlobal);
  const own = optionsOf(command).filter((option) => !isGlobal(option));
  const groups = Map.groupBy(own, (option) => option.helpGroupHeading ?? '');
  const operands = help
    .visibleArguments(command)
    .map((one) => [code(help.argumentTerm(one)), help.argumentDescription(one)]);
  const examples = examplesOf(command);
  const aliases = command.aliases().map(code).join(', ');
  return [
    heading,
    `${code(`${fullName(command)} ${command.usage()}`)}: ${inline(command.description())}`,
    aliases && `Aliases: ${aliases}.`,
    examples.length > 0 ? ['```sh', ...examples, '```'].join('\n') : '',
    operands.length > 0 ? table(['argument', 'description'], operands) : '',
    ...[...groups].flatMap(([title, options]) => [
      groups.size > 1 && title !== '' ? `**${title.replace(/:$/, '')}**` : '',
      optionTable(command, options),
    ]),
    shared.length > 0
      ? `Global flags: ${shared.map((option) => code(`--${option.name()}`)).join(', ')}.`
      : '',
    command.commands.length > 0 ? commandTable(command) : '',
  ].filter((block) => block !== '');
}

export function commandReference(): string {
  const program = commandTree();
  const globals = optionsOf(program);
  return [
    commandTable(program),
    '## Global flags',
    optionTable(program, globals),
    ...descendants(program).flatMap((command) => section(command, globals)),
  ].join('\n\n');
}

export function refusedFlags(): string {
  const refusals = [...allCommands()]
    // `init` is an alias of `swarm init`.
    .filter(([name]) => name !== 'init')
    .flatMap(([name, command]) => [...command.refused].map(([flag, reason]) => ({ name, flag, reason })));
  const groups = Map.groupBy(refusals, ({ flag, reason }) => `${flag} ${reason}`);
  const rows = [...groups.values()].map((group) => [
    group.map(({ name }) => code(name)).join(', '),
    ...group.slice(0, 1).flatMap(({ flag, reason }) => [code(`--${flag}`), reason]),
  ]);
  return table(['command', 'flag', 'reason'], rows);
}
