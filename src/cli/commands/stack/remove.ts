/** `stack rm`. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { Task } from '../../../model/objects.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printFailure } from '../../output/errors.ts';
import { engineHolds, oncePrinter } from '../../output/engine-holds.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
import { appliedLines } from '../../../presentation/stack-changes.ts';
import { supersededText } from '../../wait/own-change.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { noStack } from './lookup.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { removeCallByCall } from '../../../compat/cli/remove.ts';
import { throughOutages } from '../../wait/outages.ts';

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
  try {
    return await removeExisting(cli, api, stack, detach);
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    printFailure(cli, await noStack(api, stack));
    return false;
  }
}

export interface RemovalOptions {
  /** False if the caller goes on to delete the volumes. */
  readonly keepsData?: boolean;
  /** The marks of the checkout whose files name the stack. */
  readonly checkout?: readonly string[];
}

/** Like {@link removeStack}, but throws NOT_FOUND if the stack does not exist. */
export async function removeExisting(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  detach: boolean,
  options: RemovalOptions = {},
): Promise<boolean> {
  const isComplete = (await clusterSupports(api, 'stacks'))
    ? await removeAtOnce(cli, api, stack, options)
    : await removeCallByCall(cli, api, stack);
  if (!detach) await waitUntilStopped(cli, api, stack);
  return isComplete;
}

async function removeAtOnce(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  { keepsData = true, ...marked }: RemovalOptions,
): Promise<boolean> {
  const { changes, warnings, notes = [] } = await api.call('stack.remove', { stack, ...marked });
  for (const line of appliedLines(changes)) printLine(cli, escapeValue(line));
  if (keepsData) printWarnings(cli, notes);
  // Each warning names an object that stays because something else uses it.
  for (const warning of warnings) printFailure(cli, new SwarmdError('FAILED_PRECONDITION', warning));
  return warnings.length === 0;
}

/** Waits until the stack's tasks are gone, except those of nodes that are down, which may never report. Throws if it is deployed again. */
export async function waitUntilStopped(
  cli: CliEnv,
  connection: ApiConnection,
  stack: string,
  isAwaited: (task: Task) => boolean = () => true,
): Promise<void> {
  const api = throughOutages(cli, connection);
  const signal = cli.interrupt;
  const printOnce = oncePrinter(cli);
  for (;;) {
    const tasks = (await api.call('task.list', { service: null, node: null, stack })).filter(isAwaited);
    if (tasks.length === 0) return;
    const kept = await api.call('service.list', { stack });
    if (
      kept.some(({ id, pendingDelete }) => !pendingDelete && tasks.some(({ serviceId }) => serviceId === id))
    )
      throw failedPrecondition(supersededText(`stack ${stack}`));
    const used = new Set<string>(tasks.map(({ nodeId }) => nodeId));
    const nodes = await api.call('node.list', {});
    printOnce(engineHolds(nodes, tasks));
    const down = nodes.filter(({ id, status }) => status.state === 'down' && used.has(id));
    if (down.length === used.size) {
      const names = down.map(({ description }) => escapeValue(description.hostname)).join(', ');
      printError(cli, `warning: these nodes are down, and stop the stack's tasks when they return: ${names}`);
      return;
    }
    await sleep(cli.clock, POLL_MS, signal);
  }
}
