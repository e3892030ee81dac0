/** Tables of commands, of which a run loads only the one that its arguments name. */
import type { Run, SwarmdCommand } from './command.ts';

/** Adds commands to `parent`, and nothing else: a flag or hook of `parent` would be missing from the runs of other commands. */
export type Register = (parent: SwarmdCommand, run: Run) => void;

/**
 * The names and aliases that `load`'s result adds. A command that reads the whole tree, such as `__complete`, is left out
 * of `names`. `args` follow the name, and let a group load only one of its commands.
 */
export type CommandEntry = readonly [
  names: readonly string[],
  load: (args: readonly string[]) => Promise<Register>,
];

/** Loads the entries that the first of `args` names. If there is none, it loads all: help and suggestions need them. */
export async function loadCommands(
  table: readonly CommandEntry[],
  args: readonly string[],
): Promise<Register> {
  const [name = '', ...rest] = args;
  const named = table.filter(([names]) => names.includes(name));
  const registers = await Promise.all(
    named.length > 0 ? named.map(([, load]) => load(rest)) : table.map(([, load]) => load([])),
  );
  return (parent, run) => {
    for (const register of registers) register(parent, run);
  };
}

/** The arguments from the first that is not one of the command's flags with its value. */
export function withoutFlagsOf({ options }: SwarmdCommand, args: readonly string[]): readonly string[] {
  const flags = options.filter(({ required }) => required).flatMap(({ long, short }) => [long, short]);
  for (let at = 0; ; at++) {
    const arg = args[at] ?? '';
    if (flags.includes(arg)) at++;
    else if (!arg.startsWith('--') || !flags.includes(arg.split('=', 1)[0])) return args.slice(at);
  }
}
