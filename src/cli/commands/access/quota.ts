/** The `quota` commands. */
import { naturalCompare } from '../../../presentation/format.ts';
import {
  amountText,
  type QuotaResource,
  quotaResources,
  type QuotaView,
} from '../../../model/access/quota.ts';
import { type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { FlagReader } from '../../flags/values.ts';
import {
  columnsOf,
  type ListOptions,
  printError,
  printLine,
  printList,
  type Row,
} from '../../output/format.ts';
import { runForEach, runWithApi } from '../../connection/run.ts';
import { compact } from '../../../base/compact.ts';

const columns = columnsOf(['STACKS', 'Pattern'], 'Tasks', 'CPUs', 'Memory', 'Note');

export function registerQuota(program: SwarmdCommand, run: Run): void {
  const quota = program.sub('quota', 'limit the tasks, CPUs and memory of stacks');
  registerSet(quota, run);
  registerList(quota, run);
  registerRemove(quota, run);
}

function registerSet(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('set', 'create a quota, or replace all its limits')
    .argument('<pattern>', 'the stacks that share it; * matches any text')
    .value('--tasks <number>', 'the most tasks')
    .value('--cpus <number>', 'the most CPUs, as the sum of the limits of all tasks')
    .value('--memory <size>', 'the most memory, as the sum of the limits of all tasks');
  withConnectionFlags(command).run(run, ([pattern = ''], self) => {
    const flags = new FlagReader(self.opts());
    const limits = compact({
      tasks: flags.count('tasks'),
      nanoCpus: flags.nanoCpus('cpus'),
      memoryBytes: flags.bytes('memory'),
    });
    if (Object.keys(limits).length === 0) throw new UsageError('give --tasks, --cpus or --memory');
    return withApi(self, cli, async (api) => {
      const quota = await api.call('quota.set', { pattern, ...limits });
      printLine(cli, quota.id);
      const note = noteOf(quota);
      if (note !== '')
        printError(cli, `warning: quota ${quota.id}: ${note}; what runs keeps running, but cannot grow`);
    });
  });
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ls', 'list quotas with their usage')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Pattern}}"')
    .flag('-q, --quiet', 'patterns only');
  runWithApi(command, run, async (api, cli) => {
    const quotas = await api.call('quota.list', {});
    const rows = quotas.toSorted((a, b) => naturalCompare(a.id, b.id)).map(quotaRow);
    printList(cli, rows, columns, command.opts<ListOptions>(), 'Pattern');
  });
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove quotas')
    .alias('remove')
    .argument('<pattern...>', 'their patterns');
  runForEach(command, run, async (api, cli, pattern) => {
    await api.call('quota.remove', { pattern });
    printLine(cli, pattern);
  });
}

function quotaRow(quota: QuotaView): Row {
  const cell = (resource: QuotaResource): string => {
    const limit = quota.limits[resource];
    return `${amountText(resource, quota.used[resource])}/${limit === undefined ? '-' : amountText(resource, limit)}`;
  };
  return {
    Pattern: quota.id,
    Tasks: cell('tasks'),
    CPUs: cell('nanoCpus'),
    Memory: cell('memoryBytes'),
    Note: noteOf(quota),
  };
}

function noteOf({ limits, used, servicesWithoutLimits: count }: QuotaView): string {
  const isExceeded = quotaResources.some((resource) => used[resource] > (limits[resource] ?? Infinity));
  return [
    ...(isExceeded ? ['exceeded'] : []),
    ...(count === 0 ? [] : [`${count} ${count === 1 ? 'service' : 'services'} without limits`]),
  ].join(', ');
}
