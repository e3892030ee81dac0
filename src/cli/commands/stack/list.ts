/** `stack ls`, `stack ps` and `stack services`. */
import { STACK_LABEL } from '../../../model/objects.ts';
import type { StackView } from '../../../model/stack/api.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { sourceNotes } from '../../../presentation/source.ts';
import { withAutoscaling } from '../../../presentation/autoscale.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { ApiConnection } from '../../context.ts';
import { withAtFlag } from '../../connection/past.ts';
import { columnsOf, printError, printList } from '../../output/format.ts';
import { printServices, printTasks, withListFlags, withTaskFlags } from '../service/list.ts';
import { stackServices } from './lookup.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { runWithApi } from '../../connection/run.ts';

export function registerStackLists(parent: SwarmdCommand, run: Run): void {
  registerList(parent, run);
  registerPs(parent, run);
  registerServices(parent, run);
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ls', 'list stacks')
    .alias('list')
    .value('--format <format>', 'table, json or a template');
  runWithApi(command, run, async (api, cli) => {
    const { format = 'table' } = command.opts<{ format?: string }>();
    const stacks = (await clusterSupports(api, 'stacks')) ? await api.call('stack.list', {}) : null;
    const counts = (await serviceCounts(api, stacks)).sort(([a], [b]) => naturalCompare(a, b));
    const rows = counts.flatMap(([name, count]) =>
      count === 0 ? [] : { Name: name, Services: String(count) },
    );
    const columns = columnsOf('Name', 'Services');
    printList(cli, rows, columns, { format }, 'Name');
    for (const [name, count] of counts)
      if (count === 0 && format === 'table')
        printError(cli, `Stack ${name} has a history but no services. To remove it: swarmd stack rm ${name}`);
    if (format === 'table') for (const note of (stacks ?? []).flatMap(sourceNotes)) printError(cli, note);
  });
}

/** The number of services of each stack that has any, or has revisions. `stacks` is null if the cluster stores none. */
async function serviceCounts(
  api: ApiConnection,
  stacks: readonly StackView[] | null,
): Promise<(readonly [string, number])[]> {
  if (stacks !== null)
    return stacks
      .filter(({ revision, objects }) => revision > 0 || objects.services.length > 0)
      .map(({ id, objects }) => [id, objects.services.length]);
  const services = await api.call('service.list', { stack: null });
  const names = services.flatMap(({ spec }) => spec.labels[STACK_LABEL] ?? []);
  return Array.from(Map.groupBy(names, String), ([name, all]) => [name, all.length]);
}

function registerPs(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('ps', 'list the tasks of a stack').argument('<stack>', 'name');
  runWithApi(withTaskFlags(withAtFlag(command)), run, async (api, cli, args) => {
    const stack = args[0] ?? '';
    await stackServices(api, stack);
    const [tasks, nodes] = await Promise.all([
      api.call('task.list', { service: null, node: null, stack }),
      api.call('node.list', {}),
    ]);
    printTasks(cli, tasks, nodes, command.opts());
  });
}

function registerServices(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('services', 'list the services of a stack').argument('<stack>', 'name');
  runWithApi(withListFlags(withAtFlag(command)), run, async (api, cli, args) => {
    const services = await stackServices(api, args[0] ?? '');
    printServices(cli, await withAutoscaling(api, services, cli.interrupt), command.opts(), ['service']);
  });
}
