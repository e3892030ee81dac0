/** `swarmd join-token create`, `ls` and `rm`. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';

export function registerNamedJoinTokens(joinToken: SwarmdCommand, run: Run): void {
  const actions = () => import('./join-token-actions.ts');
  const create = joinToken
    .sub('create', 'create a join token that can expire, count its uses and label its nodes')
    .argument('<worker|manager>', 'role of the new nodes')
    .value('--name <name>', 'name in `join-token ls` and the audit log (default: generated)')
    .value('--expires <when>', 'when it expires, such as 30m, 7d or 2027-01-31 (default: never)')
    .value('--uses <count>', 'number of nodes that may join with it (default: any)')
    .list('--label <key=value>', 'label of the nodes that join with it')
    .flag('-q, --quiet', 'print only the token');
  withConnectionFlags(create).run(run, async ([role = ''], self) =>
    (await actions()).createJoinToken(run.cli, self, role),
  );
  const list = joinToken
    .sub('ls', 'list the created join tokens')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'names only');
  withConnectionFlags(list).run(run, async (_args, self) => (await actions()).listJoinTokens(run.cli, self));
  const remove = joinToken.sub('rm <name...>', 'remove join tokens; their nodes stay').alias('remove');
  withConnectionFlags(remove).run(run, async (args, self) =>
    (await actions()).removeJoinTokens(run.cli, self, args),
  );
}
