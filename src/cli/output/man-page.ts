/** The manual page, generated from the command tree so that it always matches `--help`. */
import type { Command } from 'commander';
import { type CommandHelp, renderManPage } from '../../host/install/man-page.ts';
import { fullName } from '../command.ts';

/** swarmd(1) in roff. */
export function manPage(program: Command, version: string): string {
  return renderManPage(version, helpOf(program), descendants(program).map(helpOf));
}

function descendants(command: Command): Command[] {
  // Commander lists an implicit `help` among the visible commands of every group.
  const visible = command.createHelp().visibleCommands(command);
  return visible.filter((one) => command.commands.includes(one)).flatMap((one) => [one, ...descendants(one)]);
}

function helpOf(command: Command): CommandHelp {
  const help = command.createHelp();
  const operands = help
    .visibleArguments(command)
    .map((one) => ({ term: help.argumentTerm(one), text: help.argumentDescription(one) }));
  const options = help
    .visibleOptions(command)
    .filter((one) => one.long !== '--help' || command.parent === null)
    .map((one) => ({ term: help.optionTerm(one), text: help.optionDescription(one) }));
  return {
    name: fullName(command),
    usage: command.usage(),
    description: command.description(),
    entries: [...operands, ...options],
  };
}
