/** Chooses the layout of a command's help. */
import { type Command, Help } from 'commander';
import { examplesOf } from './examples.ts';
import { commandList, overview } from './overview.ts';

export function formatHelp(command: Command, help: Help): string {
  if (command.parent === null) return (command.args.includes('all') ? commandList : overview)(command, help);
  const text = Help.prototype.formatHelp.call(help, command, help);
  const examples = examplesOf(command);
  if (examples.length === 0) return text;
  const [usage, description, ...rest] = text.split('\n\n');
  return [usage, description, [help.styleTitle('Examples:'), ...examples].join('\n  '), ...rest].join('\n\n');
}
