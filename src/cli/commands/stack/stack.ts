/** `stack ls`, `stack ps`, `stack services` and `stack rm`; `stack deploy` is in a file of its own. */
import { sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { didYouMean } from '../../../compose/compose-error.ts';
import { withAutoscaling } from '../../output/autoscale.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { listConfigs } from '../../connection/lookup.ts';
import { naturalCompare, printLine, printList } from '../../output/format.ts';
import { printFailure } from '../../output/errors.ts';
import { printServices, printTasks, withListFlags, withTaskFlags } from '../service/list.ts';
import { registerStackConfig } from './config.ts';
import { registerStackDeploy } from './deploy.ts';

export function registerStack(program: SwarmdCommand, run: Run): void {
  const stack = program.sub('stack', 'manage stacks: deploy, config, ls, ps, services, rm');
  registerStackDeploy(stack, run);
  registerStackConfig(stack, run);
  registerList(stack, run);
  registerPs(stack, run);
  registerServices(stack, run);
  registerRemove(stack, run);
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ls', 'list stacks')
    .alias('list')
    .value('--format <format>', 'table, json or a template');
  withConnectionFlags(command).run(run, (_args, self) => {
    const { cli } = run;
    return withApi(self, cli, async (api) => {
      const services = await api.call('service.list', { stack: null }, { signal: cli.interrupt });
      const counts = new Map<string, number>();
      for (const service of services) {
        const name = service.spec.labels[STACK_LABEL];
        if (name !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
      }
      const rows = [...counts]
        .sort(([a], [b]) => naturalCompare(a, b))
        .map(([name, count]) => ({ Name: name, Services: String(count) }));
      const columns = [
        ['NAME', 'Name'],
        ['SERVICES', 'Services'],
      ] as const;
      printList(cli, rows, columns, self.opts<{ format?: string }>(), 'Name');
      return 0;
    });
  });
}

async function stackServices(cli: CliEnv, api: ApiConnection, stack: string): Promise<ServiceView[]> {
  const services = await api.call('service.list', { stack }, { signal: cli.interrupt });
  if (services.length > 0) return services;
  throw await noStack(cli, api, stack);
}

async function noStack(cli: CliEnv, api: ApiConnection, stack: string): Promise<SwarmdError> {
  const all = await api.call('service.list', { stack: null }, { signal: cli.interrupt });
  const names = new Set(all.flatMap((service) => service.spec.labels[STACK_LABEL] ?? []));
  return new SwarmdError('NOT_FOUND', `nothing found in stack: ${stack}.${didYouMean(stack, names)}`);
}

function registerPs(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('ps', 'list the tasks of a stack').argument('<stack>', 'name');
  withTaskFlags(command).run(run, (args, self) => {
    const { cli } = run;
    return withApi(self, cli, async (api) => {
      const stack = args[0] ?? '';
      await stackServices(cli, api, stack);
      const signal = cli.interrupt;
      const [tasks, nodes] = await Promise.all([
        api.call('task.list', { service: null, node: null, stack }, { signal }),
        api.call('node.list', {}, { signal }),
      ]);
      printTasks(cli, tasks, nodes, self.opts());
      return 0;
    });
  });
}

function registerServices(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('services', 'list the services of a stack').argument('<stack>', 'name');
  withListFlags(command).run(run, (args, self) => {
    const { cli } = run;
    return withApi(self, cli, async (api) => {
      const services = await stackServices(cli, api, args[0] ?? '');
      printServices(cli, await withAutoscaling(api, services, cli.interrupt), self.opts(), ['service']);
      return 0;
    });
  });
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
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

/**
 * Removes a stack's services, then its secrets, configs and networks. False if it does not exist or something remains.
 */
export async function removeStack(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  detach: boolean,
): Promise<boolean> {
  const signal = cli.interrupt;
  const [services, secrets, configs, networks] = await Promise.all([
    api.call('service.list', { stack }, { signal }),
    api.call('secret.list', { stack }, { signal }),
    listConfigs(api, stack, signal),
    api.call('network.list', { stack }, { signal }),
  ]);
  if (services.length + secrets.length + configs.length + networks.length === 0) {
    printFailure(cli, await noStack(cli, api, stack));
    return false;
  }
  for (const service of services) {
    printLine(cli, `Removing service ${service.spec.name}`);
    await api.call('service.remove', { ref: service.id }, { signal });
  }
  const objects = [
    ...secrets.map(({ id, spec }) => ['secret', id, spec.name] as const),
    ...configs.map(({ id, spec }) => ['config', id, spec.name] as const),
    ...networks.map(({ id, spec }) => ['network', id, spec.name] as const),
  ];
  let isComplete = true;
  for (const [kind, ref, name] of objects) {
    try {
      await retryWhileInUse(cli, api, stack, () => api.call(`${kind}.remove`, { ref }, { signal }));
      printLine(cli, `Removing ${kind} ${name}`);
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      printFailure(cli, error);
      isComplete = false;
    }
  }
  if (!detach) await waitUntilRemoved(cli, api, stack);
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
      if (await isGone(cli, api, stack)) deadline = Math.min(deadline, now + LAST_RELEASE_MS);
      await sleep(cli.clock, RETRY_MS, cli.interrupt);
    }
  }
}

async function isGone(cli: CliEnv, api: ApiConnection, stack: string): Promise<boolean> {
  const params = { service: null, node: null, stack };
  return (await api.call('task.list', params, { signal: cli.interrupt })).length === 0;
}

async function waitUntilRemoved(cli: CliEnv, api: ApiConnection, stack: string): Promise<void> {
  while (!(await isGone(cli, api, stack))) await sleep(cli.clock, RETRY_MS, cli.interrupt);
}
