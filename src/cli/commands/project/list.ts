/** `compose ls` and `compose version`, which need no project. */
import { STACK_LABEL } from '../../../model/objects.ts';
import { isOfProject } from '../../../model/stack/project.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { matchesFilter, parseFilters } from '../../flags/filters.ts';
import { columnsOf, type ListOptions, printLine, printList } from '../../output/format.ts';
import { readDeployed } from './deployed.ts';
import { stateOf } from './ps.ts';
import { currentTasks } from '../../../model/stack/compose-names.ts';

export function registerProjectList(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('ls', "list the cluster's running projects")
    .flag('-a, --all', 'also stopped projects')
    .list('--filter <name=pattern>', 'only those whose name matches a regular expression')
    .oneOf('--format <format>', 'format of the output (default: table)', ['table', 'json'])
    .flag('-q, --quiet', 'names only');
  runWithApi(command, run, async (api, cli) => {
    const { all, filter, format, quiet } = command.opts<ListOptions & { all?: boolean; filter: string[] }>();
    const filters = parseFilters(filter, ['name']);
    const specs = (await api.call('service.list', { stack: null }))
      .map(({ spec }) => spec)
      .filter(isOfProject);
    const stacks = [...new Set(specs.flatMap(({ labels }) => labels[STACK_LABEL] ?? []))]
      .filter((stack) => matchesFilter(filters, 'name', (pattern) => patternOf(pattern).test(stack)))
      .sort(naturalCompare);
    const projects = await Promise.all(stacks.map((stack) => readDeployed(api, stack)));
    const rows = projects.flatMap((project) => {
      const states = currentTasks(project.tasks)
        .map((task) => String(stateOf(task, false, 0)['State']))
        .filter((state) => all === true || (state !== 'exited' && state !== 'created'));
      const counts = [...Map.groupBy(states.sort(), (state) => state)].map(
        ([state, { length }]) => `${state}(${length})`,
      );
      // The files are on the machine that ran "up".
      return all === true || states.length > 0
        ? { Name: project.stack, Status: counts.join(', '), ConfigFiles: 'N/A' }
        : [];
    });
    if (format === 'json' && quiet !== true) printLine(cli, JSON.stringify(rows));
    else
      printList(
        cli,
        rows,
        columnsOf('Name', 'Status', 'ConfigFiles'),
        { quiet, format: format === undefined ? undefined : 'table' },
        'Name',
      );
  });
}

function patternOf(text: string): RegExp {
  try {
    return new RegExp(text);
  } catch {
    throw new UsageError(`invalid regular expression "${text}"`);
  }
}

export function registerProjectVersion(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('version', "print swarmd's version")
    .oneOf('-f, --format <format>', 'format of the output (default: pretty)', ['pretty', 'json'])
    .flag('--short', 'the number only');
  command.run(run, async () => {
    const { short, format } = command.opts<{ short?: boolean; format?: string }>();
    const version = `v${run.cli.version}`;
    const long = format === 'json' ? JSON.stringify({ version }) : `swarmd compose version ${version}`;
    printLine(run.cli, short === true ? run.cli.version : long);
  });
}
