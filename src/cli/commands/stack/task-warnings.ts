/** What only the nodes can tell of a stack, such as files that they did not update and ports that they cannot open. */
import type { Service, Task } from '../../../model/objects.ts';
import { hasRun } from '../../../model/task-state.ts';
import { onUndoneFiles, sharedBundles } from '../../../model/stack/sent-files.ts';
import { mayCall } from '../../../projects/permitted.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printWarnings } from '../../output/format.ts';
import { lastingWarnings, taskWarnings } from '../../output/rows.ts';
import { replicaKey } from '../../../model/slots/slot.ts';

interface Reported {
  readonly stack: string;
  readonly services: readonly string[];
  readonly earlierTasks?: readonly Task[];
}

/** `pending`: those of `services` that have changed, and that the command has not waited for. */
export async function reportTaskWarnings(
  cli: CliEnv,
  api: ApiConnection,
  { stack, services, earlierTasks = [] }: Reported,
  pending: ReadonlySet<string> = new Set(),
): Promise<void> {
  if (cli.interrupt.aborted) return;
  const all = (await api.call('task.list', { service: null, node: null, stack })).toSorted(
    (a, b) => a.meta.createdAt - b.meta.createdAt,
  );
  const tasks = all.filter(
    ({ serviceAnnotations: { name } }) => services.includes(name) && !pending.has(name),
  );
  const latest = new Map(tasks.map((task) => [replicaKey(task), task]));
  const running = tasks.filter((task) => task.desiredState === 'running' && task.status.state === 'running');
  const known = new Set(earlierTasks.filter(hasRun).map(({ id }) => id));
  printWarnings(
    cli,
    new Set(
      [...latest.values(), ...running].flatMap((task) =>
        known.has(task.id) ? lastingWarnings(task) : taskWarnings(task),
      ),
    ),
  );
  const deployed = (await api.call('service.list', { stack })).filter(({ pendingDelete }) => !pendingDelete);
  const blocked = deployed
    .filter(({ spec }) => services.includes(spec.name))
    .flatMap(({ conditions }) => conditions?.filter(({ type }) => type === 'PortUnavailable') ?? []);
  if (blocked.length > 0)
    printWarnings(cli, [[...new Set(blocked.map(({ message }) => message))].join('. ')]);
  if (deployed.some(({ spec }) => sharedBundles(spec.task).size > 0)) await reportLateWrites(cli, api, stack);
  if (deployed.some((service) => pending.has(service.spec.name) && hasEditedFiles(service)))
    printError(
      cli,
      `note: your edits are not applied if a service has changed one of the same files. To check: swarmd stack ps --no-trunc ${stack}`,
    );
  printWarnings(
    cli,
    Array.from(
      onUndoneFiles(deployed, all),
      (name) =>
        `${name} kept running, so it may still have the files of the deployment that was undone. To restore the earlier files: swarmd service update --force ${name}`,
    ),
  );
}

function hasEditedFiles({ spec, previousSpec }: Pick<Service, 'spec' | 'previousSpec'>): boolean {
  const before = sharedBundles((previousSpec ?? spec).task);
  return sharedBundles(spec.task)
    .entries()
    .some(([volume, version]) => before.get(volume) !== version);
}

async function reportLateWrites(cli: CliEnv, api: ApiConnection, stack: string): Promise<void> {
  if (!(await mayCall(api, 'volume.inventory'))) return;
  const { nodes } = await api.call('volume.inventory', { stack, volumes: [], images: [] });
  printWarnings(
    cli,
    nodes.flatMap(({ hostname, lateWrites = [] }) =>
      lateWrites.length === 0
        ? []
        : `a service wrote to sent files that an update replaced or removed. Node ${hostname} keeps its versions; take what you need, then delete them: ${lateWrites.join(', ')}`,
    ),
  );
}
