/** How failures are shown: one `Error:` line, and a hint for those that people meet first. */
import { SwarmdError, errorMessage, type ErrorCode } from '../../base/errors.ts';
import { UsageError } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { printError, printErrorLines } from './format.ts';

const HINTS: Partial<Record<ErrorCode, string>> = {
  NOT_A_MANAGER:
    'Run it on a manager, or name one with --host. `swarmd info` shows the managers this node knows.',
  NO_LEADER:
    'More than half of the managers must be reachable. Start the ones that are down; `swarmd info` shows what this one sees.',
  OUTCOME_UNKNOWN: 'The change may have been made. Look before you repeat it.',
  UNAUTHENTICATED: 'Ask a manager for a fresh token: `swarmd join-token worker`.',
};

/** Prints a failure and returns the exit code. */
export function reportFailure(cli: CliEnv, error: unknown): number {
  if (error instanceof UsageError) {
    printError(cli, `Error: ${error.message}`);
    if (error.command !== '') printError(cli, `See '${error.command} --help'.`);
    return error.exitCode;
  }
  printErrorLines(cli, `Error: ${errorMessage(error)}`);
  if (error instanceof SwarmdError) {
    // Where the daemon is in no cluster, or locked, its own words say what to do.
    const hint = error.details['isMember'] === false ? undefined : HINTS[error.code];
    if (hint !== undefined) printError(cli, hint);
    if (error.code === 'INTERNAL' && cli.env['SWARMD_DEBUG'] !== undefined)
      printErrorLines(cli, error.stack ?? '');
    // systemd does not restart a daemon that exits with 125.
    return error.details['isDuplicate'] === true ? 125 : 1;
  }
  // A plain Error is a defect: its stack is what a report needs.
  printErrorLines(cli, error instanceof Error ? (error.stack ?? '') : '');
  return 1;
}
