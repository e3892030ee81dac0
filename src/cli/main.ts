/** The command line of swarmd. */
import { type Command, CommanderError } from 'commander';
import type { Run, SwarmdCommand } from './command.ts';
import type { CliEnv } from './context.ts';
import { reportFailure } from './output/errors.ts';
import { withEscapedOutput } from './output/format.ts';
import { systemEnv } from './system-env.ts';
import { loadProgram } from './program.ts';

/** Rewrites `help service scale` to `service scale --help`, because commander's `help` takes only one word. */
function withWholeHelp(argv: readonly string[]): string[] {
  const [node = '', program = '', first, ...words] = argv;
  return first === 'help' && words.length > 1 ? [node, program, ...words, '--help'] : [...argv];
}

/** Whether the arguments select `--format json`. Decided before parsing, which stops at the first usage error. */
function requestsJson(program: Command, args: readonly string[]): boolean {
  let command = program;
  let format: string | undefined;
  for (const [index, arg] of args.entries()) {
    if (arg === '--') break;
    command = command.commands.find((sub) => sub.name() === arg || sub.aliases().includes(arg)) ?? command;
    const option = command.options.find(({ long }) => long === '--format');
    // In `exec web ls --format json` the flag is not ours. A group of commands gets it after an unknown command.
    if (option === undefined && command.commands.length === 0) return false;
    if (arg === '--format' || arg === option?.short) format = args[index + 1];
    else if (arg.startsWith('--format=')) format = arg.slice('--format='.length);
    else if (option?.short !== undefined && arg.startsWith(option.short)) format = arg.slice(2);
  }
  return format === 'json';
}

/**
 * Runs the command in `argv` (as in `process.argv`) and returns the exit code: 0 success, 1 error, 125 bad flag.
 * Never ends the process. `cli` replaces terminal, environment and daemon in tests.
 */
export async function main(argv: readonly string[], cli?: CliEnv): Promise<number> {
  const real = cli === undefined ? systemEnv() : null;
  const env = { ...withEscapedOutput(cli ?? (real as NonNullable<typeof real>).cli), jsonErrors: false };
  const run: Run = { cli: env, exitCode: 0 };
  try {
    const words = withWholeHelp(argv);
    const program = (await loadProgram(words.slice(2)))(run);
    env.jsonErrors = requestsJson(program, argv.slice(2));
    program.hook('preAction', async (_program, command) => {
      const options = [...(command.parent?.options ?? []), ...command.options];
      if (!options.some(({ long }) => long === '--project-name')) return;
      const { adviceCompleter } = await import('./flags/advice.ts');
      Object.assign(env, { completeAdvice: adviceCompleter(command as SwarmdCommand, env) });
    });
    await program.parseAsync(words);
    return run.exitCode;
  } catch (error) {
    if (error instanceof CommanderError)
      return error.exitCode === 0 || error.code === 'commander.help' ? 0 : 1;
    return reportFailure(run.cli, error);
  } finally {
    real?.close();
  }
}
