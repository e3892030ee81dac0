/** Removes a stack call by call, for managers that do not store stacks yet. */
import { sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { listConfigs } from '../../cli/connection/lookup.ts';
import type { ApiConnection, CliEnv } from '../../cli/context.ts';
import { printFailure } from '../../cli/output/errors.ts';
import { printLine } from '../../cli/output/format.ts';
import { hasTasks, noStack } from '../../cli/commands/stack/lookup.ts';

/** Removes the services, then the secrets, configs and networks. False if something remains. Throws NOT_FOUND. */
export async function removeCallByCall(cli: CliEnv, api: ApiConnection, stack: string): Promise<boolean> {
  const [services, secrets, configs, networks] = await Promise.all([
    api.call('service.list', { stack }),
    api.call('secret.list', { stack }),
    listConfigs(api, stack),
    api.call('network.list', { stack }),
  ]);
  if (services.length + secrets.length + configs.length + networks.length === 0)
    throw await noStack(api, stack);
  for (const service of services) {
    printLine(cli, `Removing service ${service.spec.name}`);
    await api.call('service.remove', { ref: service.id });
  }
  const objects = [
    ...secrets.map(({ id, spec }) => ['secret', id, spec.name] as const),
    ...configs.map(({ id, spec }) => ['config', id, spec.name] as const),
    ...networks.map(({ id, spec }) => ['network', id, spec.name] as const),
  ];
  let isComplete = true;
  for (const [kind, ref, name] of objects) {
    try {
      await retryWhileInUse(cli, api, stack, () => api.call(`${kind}.remove`, { ref }));
      printLine(cli, `Removing ${kind} ${name}`);
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      printFailure(cli, error);
      isComplete = false;
    }
  }
  return isComplete;
}

/** How long to retry removing a network, secret or config: while the stack has tasks, and after the last is gone. */
const RELEASE_MS = 60_000;
const LAST_RELEASE_MS = 2_000;
const RETRY_MS = 250;

/** Retries `work` while it fails because stopping tasks still use the object. */
async function retryWhileInUse(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  work: () => Promise<unknown>,
): Promise<void> {
  let deadline = cli.clock.monotonicMs() + RELEASE_MS;
  for (;;) {
    try {
      await work();
      return;
    } catch (error) {
      const isInUse = error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION';
      if (error instanceof SwarmdError && error.code === 'NOT_FOUND') return;
      const now = cli.clock.monotonicMs();
      if (!isInUse || now > deadline) throw error;
      // With the stack's tasks gone, a lasting conflict means that something else uses the object.
      if (!(await hasTasks(api, stack))) deadline = Math.min(deadline, now + LAST_RELEASE_MS);
      await sleep(cli.clock, RETRY_MS, cli.interrupt);
    }
  }
}
