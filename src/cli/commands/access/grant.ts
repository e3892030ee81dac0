/** The `grant` commands. */
import { type GrantKind, grantKinds, type GrantResult, grantUsage } from '../../../model/access/grant.ts';
import { type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { columnsOf, type ListOptions, printLine, printList, printWarnings } from '../../output/format.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { runWithApi } from '../../connection/run.ts';

const columns = columnsOf(['STACKS', 'Pattern'], 'Grant');

const KINDS_HELP = `
Grants:
${(Object.keys(grantKinds) as GrantKind[]).map((kind) => `  ${grantUsage(kind)}`).join('\n')}

A path is exact; PATH/* includes what is below it, and bind=PATH:ro allows only read-only mounts.
In a name, * matches any text.

Example:
  swarmd grant add shop bind=/srv/shop:ro capability=NET_ADMIN network=proxy
`;

export function registerGrant(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const grant = program.sub('grant', 'let the non-admins of stacks reach nodes or other stacks');
  const add = grant
    .sub('add', 'allow settings in the matching stacks')
    .argument('<pattern>', 'the stacks; * matches any text')
    .argument('<grant...>', 'KIND or KIND=VALUE')
    .addHelpText('after', KINDS_HELP);
  runWithApi(add, run, async (api, cli, [stack = '', ...allows]) =>
    report(cli, stack, await api.call('grant.add', { stack, allows })),
  );
  const list = grant
    .sub('ls', 'list grants')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Grant}}"');
  runWithApi(list, run, async (api, cli) => {
    const grants = await api.call('grant.list', {});
    const rows = grants
      .toSorted((a, b) => naturalCompare(a.id, b.id))
      .flatMap(({ id, allows }) => allows.map((text) => ({ Pattern: id, Grant: text })));
    printList(cli, rows, columns, list.opts<ListOptions>());
  });
  const remove = grant
    .sub('rm', 'remove grants; running tasks keep their access')
    .alias('remove')
    .argument('<pattern>', 'the pattern that they were added for')
    .argument('[grant...]', 'as grant ls shows them')
    .flag('--all', 'remove all grants of the pattern');
  withConnectionFlags(remove).run(run, ([stack = '', ...allows], self) => {
    if ((allows.length === 0) !== (self.opts<{ all?: boolean }>().all === true))
      throw new UsageError('name the grants to remove, or give --all');
    return withApi(self, cli, async (api) =>
      report(cli, stack, await api.call('grant.remove', { stack, allows })),
    );
  });
}

function report(cli: CliEnv, stack: string, result: GrantResult | null): number {
  printLine(cli, stack);
  printWarnings(cli, result?.warnings);
  return 0;
}
