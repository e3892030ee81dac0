/** The files that a browser loads. They are built with the executable and the npm package, and on demand in a checkout. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { SwarmdError } from '../base/errors.ts';
import { checkoutCommand, readProgramFile } from './program.ts';

/** Where the executable and the npm package have them, as one JSON object. */
export const DASHBOARD_BUNDLE = 'lib/dashboard/bundle.json';

/** Contents by file name. */
export async function loadDashboardBundle(): Promise<Record<string, string>> {
  const command = checkoutCommand('tools/dashboard/print.ts');
  const text = command === null ? readProgramFile(DASHBOARD_BUNDLE) : await build(command);
  return JSON.parse(text) as Record<string, string>;
}

/** In a process of its own, so that a daemon does not keep the bundler's memory and threads. */
async function build([program, ...args]: readonly [string, ...string[]]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { maxBuffer: 64 * 1024 * 1024 })).stdout;
  } catch (cause) {
    const { stderr = '' } = cause as { readonly stderr?: string };
    const reason = stderr.includes('ERR_MODULE_NOT_FOUND')
      ? 'it needs the development dependencies. Run "npm ci" without --omit=dev and start swarmd again, or use the executable or the npm package'
      : 'run "node tools/dashboard/print.ts" in it to see why';
    throw new SwarmdError('UNAVAILABLE', `This checkout of swarmd cannot build the dashboard: ${reason}.`, {
      cause,
    });
  }
}
