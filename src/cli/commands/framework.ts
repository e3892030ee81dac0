/** The `framework` commands. */
import { amountText } from '../../model/access/quota.ts';
import type { FrameworkView } from '../../model/frameworks/api.ts';
import { type Run, type SwarmdCommand, UsageError } from '../command.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { findEach } from '../connection/lookup.ts';
import {
  columnsOf,
  type ListOptions,
  printInspect,
  printLine,
  printList,
  type Row,
} from '../output/format.ts';
import { humanDuration, naturalCompare, shortId } from '../../presentation/format.ts';
import { runForEach, runWithApi } from '../connection/run.ts';

const columns = columnsOf('ID', 'Name', 'Roles', 'Status', 'Tasks', 'CPUs', 'Memory', 'Share', 'Offers');

const roleColumns = columnsOf('Role', 'Weight', 'Frameworks');

export function registerFramework(program: SwarmdCommand, run: Run): void {
  const framework = program.sub('framework', 'manage outside schedulers');
  registerList(framework, run);
  registerInspect(framework, run);
  registerRemove(framework, run);
  registerRoles(framework, run);
  registerWeight(framework, run);
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ls', 'list frameworks with what their tasks reserve')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'ids only');
  runWithApi(command, run, async (api, cli) => {
    const frameworks = await api.call('framework.list', {});
    const rows = frameworks
      .toSorted((a, b) => naturalCompare(a.name, b.name))
      .map((framework) => frameworkRow(framework, cli.clock.nowMs()));
    printList(cli, rows, columns, command.opts<ListOptions>(), 'ID');
  });
}

function registerInspect(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('inspect', 'show frameworks as JSON')
    .argument('<framework...>', 'names or ids')
    .value('-f, --format <format>', 'json, or a template such as "{{.dominantShare}}"');
  runWithApi(command, run, async (api, cli, refs) => {
    const { found, exitCode } = await findEach(cli, refs, (ref) => api.call('framework.inspect', { ref }));
    printInspect(cli, found, command.opts<ListOptions>().format);
    return exitCode;
  });
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove frameworks and stop their tasks')
    .alias('remove')
    .argument('<framework...>', 'names or ids');
  runForEach(command, run, async (api, cli, ref) => {
    await api.call('framework.remove', { ref });
    printLine(cli, ref);
  });
}

function registerRoles(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('roles', 'list the roles of frameworks with their weights')
    .value('--format <format>', 'table, json, or a template such as "{{.Weight}}"')
    .flag('-q, --quiet', 'roles only');
  runWithApi(command, run, async (api, cli) => {
    const roles = await api.call('framework.roles', {});
    const rows = roles
      .toSorted((a, b) => naturalCompare(a.role, b.role))
      .map(({ role, weight, frameworks }) => ({
        Role: role,
        Weight: String(weight),
        Frameworks: frameworks.join(','),
      }));
    printList(cli, rows, roleColumns, command.opts<ListOptions>(), 'Role');
  });
}

function registerWeight(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('weight', "set a role's weight: twice the weight entitles it to twice the share")
    .argument('<role>', 'a role that frameworks subscribe with')
    .argument('<weight>', 'a positive number; 1 is the default');
  withConnectionFlags(command).run(run, ([role = '', text = ''], self) => {
    const weight = Number(text);
    if (!/^\d*\.?\d+$/.test(text) || weight === 0)
      throw new UsageError(`invalid weight "${text}": give a positive number, such as 2 or 0.5`);
    return withApi(self, cli, async (api) => {
      await api.call('framework.set-weight', { role, weight });
      printLine(cli, role);
    });
  });
}

function frameworkRow(framework: FrameworkView, nowMs: number): Row {
  return {
    ID: shortId(framework.id),
    Name: framework.name,
    Roles: framework.roles.join(','),
    Status: statusText(framework, nowMs),
    Tasks: String(framework.tasks),
    CPUs: amountText('nanoCpus', framework.used.nanoCpus),
    Memory: amountText('memoryBytes', framework.used.memoryBytes),
    Share: `${(framework.dominantShare * 100).toFixed(1)}%`,
    Offers: String(framework.offers),
  };
}

function statusText({ isConnected, isSuppressed, expiresAt }: FrameworkView, nowMs: number): string {
  if (isConnected) return isSuppressed ? 'suppressed' : 'connected';
  return expiresAt === undefined
    ? 'disconnected'
    : `disconnected, removed in ${humanDuration(expiresAt - nowMs)}`;
}
