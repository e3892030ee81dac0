/** `stack rm`. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printFailure } from '../../output/errors.ts';
import { printLine } from '../../output/format.ts';
import { appliedLines } from '../../output/stack-changes.ts';
import { POLL_MS } from '../../wait.ts';
import { hasTasks, noStack } from './lookup.ts';
import { storesStacks } from './managers.ts';
import { removeCallByCall } from './older-clusters/remove.ts';

export function registerStackRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove stacks')
    .aliases(['remove', 'down'])
    .argument('<stack...>', 'names')
    .flag('-d, --detach', 'do not wait until the tasks are gone (default)', true);
  withConnectionFlags(command).run(run, (stacks, self) => {
    const { cli } = run;
    const { detach } = self.opts<{ detach: boolean }>();
    return withApi(self, cli, async (api) => {
      let exitCode = 0;
      for (const stack of stacks) {
        if (!(await removeStack(cli, api, stack, detach))) exitCode = 1;
      }
      return exitCode;
    });
  });
}

/** Removes a stack with its history. False if it does not exist or something remains. */
export async function removeStack(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  detach: boolean,
): Promise<boolean> {
  const remove = (await storesStacks(api, cli.interrupt)) ? removeAtOnce : removeCallByCall;
  try {
    const isComplete = await remove(cli, api, stack);
    if (!detach) while (await hasTasks(cli, api, stack)) await sleep(cli.clock, POLL_MS, cli.interrupt);
    return isComplete;
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    printFailure(cli, await noStack(cli, api, stack));
    return false;
  }
}

async function removeAtOnce(cli: CliEnv, api: ApiConnection, stack: string): Promise<boolean> {
  const { changes, warnings } = await api.call('stack.remove', { stack }, { signal: cli.interrupt });
  for (const line of appliedLines(changes)) printLine(cli, escapeValue(line));
  // Each warning names an object that stays because something else uses it.
  for (const warning of warnings) printFailure(cli, new SwarmdError('FAILED_PRECONDITION', warning));
  return warnings.length === 0;
}
