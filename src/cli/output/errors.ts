/** How failures are shown: an `Error:` line with a hint for common ones, or one JSON object with `--format json`. */
import { SwarmdError, errorMessage, type ErrorCode, hasCode, toSwarmdError } from '../../base/errors.ts';
import { isAuthenticationError } from '../../model/access/token.ts';
import { isTooOld } from '../../model/unsupported.ts';
import { UsageError } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { printError, printErrorLines, printQuoted, withAdvice } from './format.ts';

const HINTS: Partial<Record<ErrorCode, string>> = {
  NOT_A_MANAGER:
    'Run it on a manager, or name one with --host. `swarmd info` shows the managers this node knows.',
  NO_LEADER:
    'More than half of the managers must be reachable. Start the ones that are down; `swarmd info` shows what this one sees.',
  OUTCOME_UNKNOWN: 'The change may have been made. Check before you retry.',
  UNAUTHENTICATED: 'Ask a manager for a fresh token: `swarmd join-token worker`.',
};

const CREDENTIALS_HINT =
  'Credentials come from SWARMD_TOKEN, SWARMD_CERT_PATH or the context. Sign in with `swarmd login`, or have an admin run `swarmd token create`.';

/** An older leader's refusal, which a manager passes on with another code, has its own advice. */
function upgradeHint(error: unknown): string | undefined {
  return isTooOld(error) && hasCode(error, 'NOT_FOUND')
    ? 'The daemon is too old for this command: upgrade the managers. `swarmd version` shows both versions.'
    : undefined;
}

/** Prints a failure and returns the exit code. */
export function reportFailure(cli: CliEnv, error: unknown): number {
  if (error instanceof UsageError) {
    const hint = error.command === '' ? undefined : `See '${error.command} --help'.`;
    if (cli.jsonErrors === true) printJson(cli, new SwarmdError('INVALID_ARGUMENT', error.message), hint);
    else {
      printError(cli, `Error: ${error.message}`);
      if (hint !== undefined) printError(cli, hint);
    }
    return error.exitCode;
  }
  const isKnown = error instanceof SwarmdError;
  // A daemon that is locked or in no cluster gives its own advice, as does a refused sign-in.
  const hasAdvice = isKnown && (error.details['isMember'] === false || 'signIn' in error.details);
  const ofCode = isKnown && !hasAdvice ? HINTS[error.code] : undefined;
  const hint = isAuthenticationError(error) ? CREDENTIALS_HINT : (ofCode ?? upgradeHint(error));
  // Any other error is a bug, and a bug report needs the stack.
  const needsStack = !isKnown || (error.code === 'INTERNAL' && cli.env['SWARMD_DEBUG'] !== undefined);
  const stack = needsStack && error instanceof Error ? error.stack : undefined;
  if (cli.jsonErrors === true) printJson(cli, toSwarmdError(error), hint, stack);
  else {
    printErrorLines(cli, `Error: ${errorMessage(error)}`);
    if (hint !== undefined) printError(cli, hint);
    if (stack !== undefined) printErrorLines(cli, stack);
  }
  // systemd does not restart a daemon that exits with 125.
  return isKnown && error.details['isDuplicate'] === true ? 125 : 1;
}

/** Prints, in one line, the failure of one argument of a command that continues with the others. */
export function printFailure(cli: CliEnv, error: SwarmdError): void {
  const hint = upgradeHint(error);
  if (cli.jsonErrors === true) printJson(cli, error, hint);
  else printError(cli, `Error: ${error.message}${hint === undefined ? '' : `. ${hint}`}`);
}

function printJson(
  cli: CliEnv,
  { code, message, details }: SwarmdError,
  hint?: string,
  stack?: string,
): void {
  // The flags may need quotes, so they are added before the text becomes JSON.
  const json = JSON.stringify({
    code,
    message: withAdvice(cli, message),
    details,
    hint,
    stack,
  });
  printQuoted(cli, json);
}
