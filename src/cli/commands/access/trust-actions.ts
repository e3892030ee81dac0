/** The handlers of `oidc trust`. */
import { shellWord } from '../../../base/shell-word.ts';
import type { RequiredClaims } from '../../../model/access/trust.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { humanDuration, naturalCompare } from '../../../presentation/format.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import { forEachRef } from '../../connection/lookup.ts';
import type { CliEnv } from '../../context.ts';
import { FlagReader, unwrap } from '../../flags/values.ts';
import { columnsOf, type ListOptions, printLine, printList, printWarnings } from '../../output/format.ts';
import { printLoginCommand, readFlagFile } from './oidc-actions.ts';
import { termsOf } from './token-terms.ts';

function parseClaims(texts: readonly string[]): RequiredClaims {
  const claims = new Map<string, string[]>();
  for (const text of texts) {
    const [, name, pattern] = /^([^=]+)=(.+)$/s.exec(text) ?? [];
    if (name === undefined || pattern === undefined)
      throw new UsageError(`invalid --claim "${text}": write NAME=PATTERN, such as repository=acme/shop`);
    claims.getOrInsert(name, []).push(pattern);
  }
  return Object.fromEntries(claims);
}

export function set(cli: CliEnv, command: SwarmdCommand, [name = '']: readonly string[]): Promise<void> {
  const flags = new FlagReader(command.opts());
  const [issuer, audience, lifetime, caFile] = ['issuer', 'audience', 'lifetime', 'ca-file'].map((flag) =>
    flags.text(flag),
  );
  const { role, ...terms } = termsOf(command, cli.clock.nowMs());
  if (issuer === undefined || audience === undefined || role === undefined)
    throw new UsageError('--issuer, --audience and --role are required', fullName(command));
  const params = {
    name,
    issuer,
    audience,
    role,
    ...terms,
    claims: parseClaims(flags.list('claim')),
    ...(lifetime === undefined ? {} : { ttlMs: unwrap('lifetime', parseDurationMs(lifetime, 'with days')) }),
    ...(caFile === undefined ? {} : { caPem: readFlagFile(cli, 'ca-file', caFile) }),
  };
  return withApi(command, cli, async (api) => {
    const { stacks, ttlMs, endedTokens, rootDigest, warnings } = await api.call('trust.set', params);
    printWarnings(cli, warnings);
    const scope = stacks === null ? '' : ` in ${stacks.join(', ')}`;
    printLine(
      cli,
      `Trust rule ${name} grants the role ${role}${scope} for ${humanDuration(ttlMs).toLowerCase()}.`,
    );
    if (endedTokens > 0) printLine(cli, `Tokens ended because the rule changed: ${endedTokens}`);
    printLoginCommand(
      cli,
      await api.call('info', {}),
      rootDigest,
      ` --trust ${name} --audience ${shellWord(audience)}`,
    );
  });
}

export function list(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  return withApi(command, cli, async (api) => {
    const rows = (await api.call('trust.list', {}))
      .sort((a, b) => naturalCompare(a.name, b.name))
      .map((rule) => ({
        ID: rule.name,
        Name: rule.name,
        Issuer: rule.issuer,
        Audience: rule.audience,
        Claims: Object.entries(rule.claims)
          .map(([name, patterns]) => `${name}=${patterns.join('|')}`)
          .join(' '),
        Role: rule.role,
        Stacks: rule.stacks?.join(',') ?? '(all)',
        Lifetime: humanDuration(rule.ttlMs),
        Tokens: String(rule.tokens),
      }));
    const columns = columnsOf('Name', 'Issuer', 'Audience', 'Claims', 'Role', 'Stacks', 'Lifetime', 'Tokens');
    printList(cli, rows, columns, command.opts<ListOptions>());
  });
}

export function remove(cli: CliEnv, command: SwarmdCommand, names: readonly string[]): Promise<number> {
  return withApi(command, cli, (api) =>
    forEachRef(cli, names, async (name) => {
      printWarnings(cli, (await api.call('trust.remove', { name })).warnings);
      printLine(cli, name);
    }),
  );
}
