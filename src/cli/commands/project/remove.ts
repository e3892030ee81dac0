/** `compose rm`, and the removal of single services for it and `down SERVICE`. */
import type { ServiceView } from '../../../model/api.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { hasRun, isLive } from '../../../model/task-state.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { findDeclared } from './declared.ts';
import { guardFiles } from './files-guard.ts';
import { hasStopHooks, reportStopHooks } from './stop-hooks.ts';
import { printError, printLine } from '../../output/format.ts';
import { waitUntilStopped } from '../stack/remove.ts';
import { announceVolumes, deleteVolumes } from './delete-volumes.ts';
import { type DeployedProject, isStartable, SERVICES_ARGUMENT } from './deployed.ts';
import { inStopOrder, canStop, stopInOrder } from './lifecycle.ts';

interface RemoveFlags {
  readonly force?: boolean;
  readonly stop?: boolean;
  readonly volumes?: boolean;
}

export function registerProjectRemove(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('rm', 'remove stopped services and their containers; their volumes stay')
    .argument(...SERVICES_ARGUMENT)
    .flag('-f, --force', 'do not ask')
    .flag('-s, --stop', 'also those that run')
    .flag('-v, --volumes', 'also delete their anonymous volumes');
  runWithApi(command, run, async (api, cli, keys) => {
    const flags = command.opts<RemoveFlags>();
    await guardFiles(cli, api, command);
    const project = await findDeclared(cli, api, command, keys, 'remove');
    const services = removable(cli, project, flags.stop === true);
    if (services.length === 0) {
      printError(cli, 'No stopped containers');
      return 0;
    }
    const { stack } = project;
    const volumes =
      flags.volumes === true
        ? await announceVolumes(cli, api, stack, null, { services, isAnonymousOnly: true })
        : [];
    if (flags.force !== true) {
      printError(cli, `Remove ${services.map(({ spec }) => spec.name).join(', ')}? [y/N]`);
      if (!/^y(es)?$/i.test((await cli.readLine()).trim())) return 0;
    }
    if (!(await passStopHooks(cli, api, stack, services))) return 1;
    await removeServices(cli, api, { ...project, services });
    return (await deleteVolumes(cli, api, stack, volumes)) ? 0 : 1;
  });
}

function removable(cli: CliEnv, { all, services, tasks }: DeployedProject, stops: boolean): ServiceView[] {
  const isDown = (service: ServiceView): boolean =>
    isStartable(service, tasks) &&
    !tasks.some((task) => task.serviceId === service.id && isLive(task) && hasRun(task));
  const chosen = services.filter((one) => !isOneOff(one.spec) && !one.launch && (stops || isDown(one)));
  return withoutShared(cli, all, chosen);
}

/** Leaves out, and names, each service whose container a remaining service shares. */
export function withoutShared(
  cli: CliEnv,
  all: readonly ServiceView[],
  chosen: readonly ServiceView[],
): ServiceView[] {
  const rest = chosen.filter(({ spec: { name } }) => {
    const sharer = all.find((one) => !chosen.includes(one) && providerNames(one.spec.task).includes(name));
    if (sharer !== undefined) printLine(cli, `Keeping ${name}: ${sharer.spec.name} shares its container`);
    return sharer === undefined;
  });
  return rest.length === chosen.length ? rest : withoutShared(cli, all, rest);
}

/** Returns once their containers are gone. */
export async function removeServices(
  cli: CliEnv,
  api: ApiConnection,
  project: Omit<DeployedProject, 'tasks'>,
): Promise<void> {
  for (const wave of inStopOrder(project)) {
    for (const { id } of wave) await api.call('service.remove', { ref: id });
    await waitUntilStopped(cli, api, project.stack, ({ serviceId }) =>
      wave.some(({ id }) => id === serviceId),
    );
    for (const { spec } of wave) printLine(cli, `Removed ${spec.name}`);
  }
}

/**
 * Stops the services first if one has a `pre_stop`. If that fails, nothing is removed: it may have been meant to
 * save the data.
 */
export async function passStopHooks(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  chosen?: readonly ServiceView[],
): Promise<boolean> {
  const all = await api.call('service.list', { stack });
  const services = (chosen ?? all).filter((one) => canStop(one) && !one.pendingDelete && !one.launch);
  if (!hasStopHooks({ services })) return true;
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  await stopInOrder(cli, api, { all, services }, { isQuiet: true });
  if ((await reportStopHooks(cli, api, { stack, all, services, tasks })) === 0) return true;
  printError(cli, 'The services have stopped. To remove them, repeat the command.');
  return false;
}
