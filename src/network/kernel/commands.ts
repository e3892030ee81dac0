/** Runs the system's network commands, without a shell. Output is bounded, and a command that times out is killed. */
import { spawn } from 'node:child_process';
import { SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { TOOLS_PATH } from '../../system/ip-batch.ts';

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs `argv` with `input` on standard input. Rejects with NOT_FOUND, TIMEOUT or CANCELLED, but not for a non-zero
 * exit.
 */
export type CommandRunner = (
  argv: readonly string[],
  options: { readonly signal: AbortSignal; readonly input?: string },
) => Promise<CommandResult>;

const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;
const COMMAND_TIMEOUT_MS = 20_000;
/** Includes the sbin directories that an ordinary user's PATH omits, and fixes the locale of messages. */
export const SYSTEM_ENVIRONMENT = {
  PATH: TOOLS_PATH,
  LC_ALL: 'C',
};

export function systemCommands(): CommandRunner {
  return (argv, { signal, input }) =>
    new Promise((resolve, reject) => {
      const [command, ...args] = argv as [string, ...string[]];
      const child = spawn(command, args, {
        stdio: ['pipe', 'pipe', 'pipe'],
        env: SYSTEM_ENVIRONMENT,
        signal: AbortSignal.any([signal, AbortSignal.timeout(COMMAND_TIMEOUT_MS)]),
        killSignal: 'SIGKILL',
      });
      const output = { stdout: [] as Buffer[], stderr: [] as Buffer[] };
      let bytes = 0;
      const collect = (into: Buffer[]) => (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes <= OUTPUT_BYTES_MAX) into.push(chunk);
        else child.kill('SIGKILL');
      };
      child.stdout.on('data', collect(output.stdout));
      child.stderr.on('data', collect(output.stderr));
      // A command may exit without reading all of its input; only its exit code matters.
      child.stdin.on('error', () => {});
      child.stdin.end(input ?? '');
      child.once('error', (cause) => reject(commandError(command, signal, cause)));
      child.once('close', (code) => {
        resolve({
          exitCode: code ?? 137,
          stdout: Buffer.concat(output.stdout).toString('utf8'),
          stderr: Buffer.concat(output.stderr).toString('utf8').trim(),
        });
      });
    });
}

function commandError(command: string, signal: AbortSignal, cause: unknown): SwarmdError {
  if (systemErrorCode(cause) === 'ENOENT') {
    return new SwarmdError('NOT_FOUND', `the command "${command}" is not installed`, { cause });
  }
  if (signal.aborted) return new SwarmdError('CANCELLED', `"${command}" was cancelled`, { cause });
  if (cause instanceof Error && cause.name === 'AbortError') {
    return new SwarmdError('TIMEOUT', `"${command}" took longer than ${COMMAND_TIMEOUT_MS} ms`, { cause });
  }
  return new SwarmdError('INTERNAL', `"${command}" could not be started`, { cause });
}
