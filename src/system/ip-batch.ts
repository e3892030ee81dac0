/** Runs several commands of iproute2 in one process, because starting a process costs far more than a command. */
import { execFile } from 'node:child_process';
import { errorMessage } from '../base/errors.ts';

export const TOOLS_PATH = '/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin';
const COMMAND_TIMEOUT_MS = 60_000;

/** Stops at the first command that fails, and rejects with its error. */
export function runBatch(
  tool: 'ip' | 'bridge',
  lines: readonly string[],
  flags: readonly string[] = [],
): Promise<void> {
  return new Promise((resolve, reject) => {
    if (lines.some((line) => line.includes('\n'))) throw new Error(`an argument of ${tool} has a line break`);
    const options = { env: { PATH: TOOLS_PATH, LC_ALL: 'C' }, timeout: COMMAND_TIMEOUT_MS };
    const child = execFile(tool, [...flags, '-batch', '-'], options, (error, _, stderr) => {
      if (error === null) resolve();
      else reject(new Error(stderr.trim().split('\n', 1)[0] || errorMessage(error)));
    });
    child.stdin?.on('error', () => {}).end(`${lines.join('\n')}\n`);
  });
}
