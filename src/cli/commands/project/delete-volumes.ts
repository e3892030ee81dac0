/** The `-v` of `down`: names a project's volumes on all nodes, and deletes them once the stack is gone. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_3 } from '../../../base/feature-level.ts';
import { VALUES_LABEL } from '../../../model/follow/values.ts';
import { hostPaths } from '../../../model/placement/host-paths.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { ManagedVolumeView } from '../../../model/volumes/views.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { inventoryQuery } from '../../../stacks/plan/project/data-checks.ts';
import {
  inventoryOfPart,
  type RemovedPart,
  type VolumeFate,
  volumeFates,
} from '../../../stacks/plan/project/deletion.ts';
import { mayCall } from '../../../projects/permitted.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printFailure } from '../../output/errors.ts';
import { printLine, clusterOf } from '../../output/format.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { waitUntilUnreported } from '../../../projects/inventory.ts';
import { leftoverTexts } from '../../../presentation/volumes.ts';

/** While a worker removes the containers of the stack. */
const RETRY_MS = 1_000;
const ATTEMPTS_MAX = 30;

/**
 * Prints what will be deleted and what stays, and returns the former. Throws if the caller may not delete volumes.
 * @param plan that of the files; null to go by the deployed services.
 * @param scope 'files' is like 'stack', but other files may have had services in the stack.
 */
export async function announceVolumes(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  plan: StackPlan | null,
  scope: 'stack' | 'files' | RemovedPart,
): Promise<VolumeFate[]> {
  const advice = 'nothing was removed. Without -v, the volumes stay';
  if (!(await mayCall(api, 'volume.remove')))
    throw new SwarmdError('PERMISSION_DENIED', `deleting volumes needs the role operator; ${advice}`);
  if (!(await clusterSupports(api, 'managedVolumes')))
    throw failedPrecondition(
      `deleting volumes needs feature level ${LEVEL_0_3}, so upgrade the managers first; ${advice}`,
    );
  const services = await api.call('service.list', { stack });
  const [declared, deployed] = [plan?.services ?? null, services.map(({ spec }) => spec)];
  const part = typeof scope === 'string' ? undefined : scope;
  const reasonToKeepAnonymous = (serviceId: string): string | null => {
    const name = services.find(({ id }) => id === serviceId)?.spec.name;
    if (name === undefined)
      return scope === 'files'
        ? 'its service was removed earlier, and may be of another file; --remove-orphans deletes it'
        : null;
    const isNamed = part !== undefined && part.ofFiles === undefined;
    return !isNamed && plan?.disabledServices.includes(name) ? 'its service has no active profile' : null;
  };
  const inventory = await api.call('volume.inventory', {
    ...inventoryQuery(stack, declared ?? deployed),
    images: [],
  });
  const held = part === undefined ? inventory : inventoryOfPart(inventory, deployed, part);
  const fates = volumeFates(stack, declared, deployed, held, reasonToKeepAnonymous);
  for (const fate of fates) {
    const { name, hostname, keptBecause } = fate;
    const managed = keptBecause === null ? await managedOf(api, fate) : undefined;
    const standby = (managed?.isRemoved === false ? managed.copies : []).map(
      (one) => `, and its standby copy on ${one.hostname}`,
    );
    const copy = `volume ${name} on ${hostname}`;
    printLine(
      cli,
      escapeValue(
        keptBecause === null ? `Will delete ${copy}${standby.join('')}` : `Keeping ${copy}: ${keptBecause}`,
      ),
    );
  }
  return fates.filter(({ keptBecause }) => keptBecause === null);
}

async function managedOf(
  api: ApiConnection,
  { name, nodeId }: VolumeFate,
): Promise<ManagedVolumeView | undefined> {
  const [listed] = (await api.call('volume.list', { name })).volumes;
  return listed?.managed?.find((one) => one.nodeId === nodeId);
}

/** False if one of them remains. */
export async function deleteVolumes(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  volumes: readonly VolumeFate[],
): Promise<boolean> {
  const deleted: VolumeFate[] = [];
  for (const volume of volumes) {
    try {
      await deleteVolume(cli, api, volume, stack);
      deleted.push(volume);
      printLine(cli, escapeValue(`Deleted volume ${volume.name} on ${volume.hostname}`));
      const managed = await managedOf(api, volume);
      for (const text of leftoverTexts(volume.name, managed)) printLine(cli, escapeValue(`Keeping ${text}`));
    } catch (error) {
      if (!(error instanceof SwarmdError) || !hasCode(error, 'FAILED_PRECONDITION')) throw error;
      printFailure(cli, error);
    }
  }
  await waitUntilUnreported(clusterOf(cli, api), deleted);
  return deleted.length === volumes.length;
}

/** Has the nodes delete the logs that they keep of the stack, or of some of its services. */
export async function deleteLogs(
  api: ApiConnection,
  stack: string,
  services?: readonly string[],
): Promise<void> {
  if (await clusterSupports(api, 'keptLogs'))
    await api.call('stack.deleteLogs', { stack, ...(services && { services }) });
}

/** Deletes the values of a followed stack, unless data stays that may need its passwords, such as `./pgdata`. */
export async function deleteValues(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  services: readonly ServiceSpec[],
): Promise<void> {
  const secret = (await api.call('secret.list', { stack })).find(({ spec }) => VALUES_LABEL in spec.labels);
  if (secret === undefined) return;
  const { nodes, directories = [] } = await api.call('volume.inventory', {
    ...inventoryQuery(stack, services),
    images: [],
  });
  // A node that is away reports no bound paths, so the recorded directories count too.
  const hasData =
    directories.length > 0 ||
    services.flatMap(hostPaths).some(({ isWritten }) => isWritten) ||
    nodes.some(({ volumes, boundPaths = [] }) => volumes.length + boundPaths.length > 0);
  if (!hasData) await api.call('secret.remove', { ref: secret.id });
  printLine(
    cli,
    hasData
      ? `Keeping the values of stack ${stack}: some of its data stays; \`swarmd secret rm ${secret.spec.name}\` deletes them`
      : `Deleted the values of stack ${stack}`,
  );
}

/** @param stack refuses a volume that is not this stack's. */
export async function deleteVolume(
  cli: CliEnv,
  api: ApiConnection,
  { name, nodeId, hostname }: Pick<VolumeFate, 'name' | 'nodeId' | 'hostname'>,
  stack?: string,
): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    if (
      (await api.call('volume.remove', { ...(stack !== undefined && { stack }), name, node: nodeId }))
        .isRemoved
    )
      return;
    await sleep(cli.clock, RETRY_MS, cli.interrupt);
  }
  throw failedPrecondition(
    `cannot delete volume ${name} on ${hostname}: ${stack === undefined ? 'a former task' : 'a container of the stack'} still has it; try again`,
  );
}
