/** The handlers of `join-token create`, `ls` and `rm`. */
import { SwarmdError } from '../../../base/errors.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { FlagReader, keyValues } from '../../flags/values.ts';
import { printFailure } from '../../output/errors.ts';
import { columnsOf, type ListOptions, printLine, printList } from '../../output/format.ts';
import { lifetimeOf } from './token-terms.ts';
import { humanDuration, labelsText, naturalCompare } from '../../../presentation/format.ts';

export function createJoinToken(cli: CliEnv, command: SwarmdCommand, role: string): Promise<void> {
  if (role !== 'worker' && role !== 'manager')
    throw new UsageError(`invalid role "${role}": must be worker or manager`, fullName(command), 1);
  const flags = new FlagReader(command.opts());
  const expires = flags.text('expires');
  const params = {
    role,
    name: flags.text('name') ?? null,
    lifetimeMs: expires === undefined ? null : lifetimeOf(command, expires, cli.clock.nowMs()),
    usesMax: flags.integer('uses', 1, 999_999) ?? null,
    labels: keyValues('label', flags.list('label')),
  } as const;
  return withApi(command, cli, async (api) => {
    // Asked first: nothing may fail between creating the token and printing it.
    const { advertiseAddress } = await api.call('info', {});
    const { id, token } = await api.call('join-token.issue', params);
    if (flags.bool('quiet') === true) printLine(cli, token);
    else {
      printLine(cli, `Created join token ${id}, which is shown only once.`);
      printLine(cli, `To add a ${role} to this cluster, run on the other machine:\n`);
      printLine(cli, `    swarmd join --token ${token} ${advertiseAddress}`);
    }
  });
}

const columns = columnsOf('Name', 'Role', 'State', 'Uses', 'Expires', 'Labels');

function expiryText(expiresAt: number | null, nowMs: number): string {
  if (expiresAt === null) return 'never';
  return expiresAt > nowMs
    ? `in ${humanDuration(expiresAt - nowMs)}`
    : `${humanDuration(nowMs - expiresAt)} ago`;
}

export function listJoinTokens(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  return withApi(command, cli, async (api) => {
    const tokens = await api.call('join-token.list', {});
    const rows = tokens
      .sort((a, b) => naturalCompare(a.id, b.id))
      .map(({ id, role, state, uses, usesMax, expiresAt, labels }) => ({
        Name: id,
        Role: role,
        State: state,
        Uses: usesMax === null ? String(uses) : `${uses}/${usesMax}`,
        Expires: expiryText(expiresAt, cli.clock.nowMs()),
        ExpiresAt: expiresAt === null ? '' : new Date(expiresAt).toISOString(),
        Labels: labelsText(labels),
      }));
    printList(cli, rows, columns, command.opts<ListOptions>(), 'Name');
  });
}

export function removeJoinTokens(
  cli: CliEnv,
  command: SwarmdCommand,
  names: readonly string[],
): Promise<number> {
  return withApi(command, cli, async (api) => {
    let exitCode = 0;
    for (const name of names) {
      try {
        await api.call('join-token.revoke', { name });
        printLine(cli, name);
      } catch (error) {
        if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
        printFailure(cli, new SwarmdError(error.code, `${name}: ${error.message}`));
        exitCode = 1;
      }
    }
    return exitCode;
  });
}
