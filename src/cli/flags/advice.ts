/** The flags with which a project's command has chosen its stack. */
import type { SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { type AdviceFlags, withAdviceFlags } from '../output/advice.ts';
import { chosenName, inheritedFlags } from './inherited.ts';

export function adviceCompleter(command: SwarmdCommand, cli: CliEnv): (text: string) => string {
  const flags = adviceFlagsOf(command, cli);
  return (text) => withAdviceFlags(text, flags);
}

function adviceFlagsOf(command: SwarmdCommand, cli: CliEnv): AdviceFlags {
  const chain = [command.parent ?? command, command];
  const given = inheritedFlags(command);
  const each = (flag: string, values: readonly (string | undefined)[]): string[] =>
    values.flatMap((value) => (value ? [flag, value] : []));
  const list = (flag: string, key: string): string[] =>
    each(
      flag,
      chain.flatMap((one) => one.opts<Record<string, string[] | undefined>>()[key] ?? []),
    );
  return {
    cluster: [...each('--context', [given['context']]), ...each('-H', [given['host']])],
    // The variable may be set for this command alone.
    name: each('-p', [chosenName(cli, command)]),
    files: [...list('-f', 'file'), ...list('--env-file', 'envFile')],
    group: each('--project-directory', [given['projectDirectory']]),
    profiles: list('--profile', 'profile'),
  };
}
