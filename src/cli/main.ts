/** The command line of swarmd. */
import { CommanderError } from 'commander';
import type { Run } from './command.ts';
import type { CliEnv } from './context.ts';
import { reportFailure } from './output/errors.ts';
import { withEscapedOutput } from './output/format.ts';
import { systemEnv } from './system-env.ts';
import { makeProgram } from './program.ts';

/** `help service scale` as `service scale --help`: the parser's own `help` takes one word. */
function withWholeHelp(argv: readonly string[]): string[] {
  const [node = '', program = '', first, ...words] = argv;
  return first === 'help' && words.length > 1 ? [node, program, ...words, '--help'] : [...argv];
}

/**
 * Runs the command in `argv` (as in `process.argv`) and returns the exit code: 0 success, 1 error, 125 bad flag.
 * Never ends the process. `cli` replaces terminal, environment and daemon in tests.
 */
export async function main(argv: readonly string[], cli?: CliEnv): Promise<number> {
  const real = cli === undefined ? systemEnv() : null;
  const run: Run = {
    cli: withEscapedOutput(cli ?? (real as NonNullable<typeof real>).cli),
    exitCode: 0,
  };
  try {
    await makeProgram(run).parseAsync(withWholeHelp(argv));
    return run.exitCode;
  } catch (error) {
    if (error instanceof CommanderError)
      return error.exitCode === 0 || error.code === 'commander.help' ? 0 : 1;
    return reportFailure(run.cli, error);
  } finally {
    real?.close();
  }
}
