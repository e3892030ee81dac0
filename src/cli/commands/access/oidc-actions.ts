/** The handlers of `oidc set`, `show` and `rm`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { roles } from '../../../model/access/caller.ts';
import type { GroupMapping, OidcView } from '../../../model/access/oidc.ts';
import type { InfoView } from '../../../model/api.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { FlagReader } from '../../flags/values.ts';
import { formatTable, printInspect, printLine, printWarnings } from '../../output/format.ts';

/** `GROUP=ROLE[:PATTERN,...]`. The group may itself contain `=`, as an LDAP name does. */
export function parseGroupMapping(text: string): GroupMapping {
  const [, group, name, patterns] = /^(.+)=([a-z]+)(?::([^=]+))?$/s.exec(text) ?? [];
  const role = roles.find((one) => one === name);
  if (group !== undefined && role !== undefined) return { group, role, stacks: patterns?.split(',') ?? [] };
  throw new UsageError(
    `invalid --group "${text}": write GROUP=ROLE or GROUP=ROLE:PATTERN,... with one of ${roles.join(', ')}`,
  );
}

export function readFlagFile(cli: CliEnv, flag: string, path: string): string {
  try {
    return readFileSync(resolve(cli.cwd, path), 'utf8');
  } catch (cause) {
    throw new SwarmdError('INVALID_ARGUMENT', `--${flag}: ${errorMessage(cause)}`, { cause });
  }
}

export async function setProvider(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  const flags = new FlagReader(command.opts());
  const [issuer, clientId] = [flags.text('issuer'), flags.text('client-id')];
  const groups = flags.list('group').map(parseGroupMapping);
  if (issuer === undefined || clientId === undefined || groups.length === 0)
    throw new UsageError('--issuer, --client-id and at least one --group are required', fullName(command));
  const [secretFile, caFile] = [flags.text('client-secret-file'), flags.text('ca-file')];
  const readSecret = async (path: string): Promise<string> =>
    path === '-'
      ? Buffer.from(await cli.readStdin()).toString()
      : readFlagFile(cli, 'client-secret-file', path);
  const scopes = flags.list('scope');
  const params = {
    issuer,
    clientId,
    groups,
    groupsClaim: flags.text('groups-claim') ?? 'groups',
    ...(scopes.length > 0 && { scopes: scopes.join(' ').match(/[^\s,]+/g) ?? [] }),
    ...(secretFile === undefined ? {} : { clientSecret: (await readSecret(secretFile)).trim() }),
    ...(caFile === undefined ? {} : { caPem: readFlagFile(cli, 'ca-file', caFile) }),
  };
  return await withApi(command, cli, async (api) => {
    const provider = await api.call('oidc.set', params);
    printWarnings(cli, provider.warnings);
    printProvider(cli, provider, await api.call('info', {}));
    if (provider.endedSignIns > 0)
      printLine(cli, `\nSign-ins ended because these settings do not support them: ${provider.endedSignIns}`);
  });
}

export function showProvider(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  const { format } = command.opts<{ format?: string }>();
  return withApi(command, cli, async (api) => {
    const provider = await api.call('oidc.inspect', {});
    if (format === undefined) printProvider(cli, provider, await api.call('info', {}));
    else printInspect(cli, [provider], format);
  });
}

function printProvider(cli: CliEnv, provider: OidcView, info: InfoView): void {
  printLine(cli, `Issuer:        ${provider.issuer}${provider.caPem === '' ? '' : ' (with its own CA)'}`);
  printLine(
    cli,
    `Client ID:     ${provider.clientId} (${provider.hasClientSecret ? 'with a' : 'no'} secret)`,
  );
  printLine(cli, `Groups claim:  ${provider.groupsClaim}`);
  if (provider.scopes?.length) printLine(cli, `Scopes:        ${provider.scopes.join(' ')}`);
  printLine(cli, `Sign-ins:      ${provider.signIns}\n`);
  const rows = provider.groups.map(({ group, role, stacks }) => [group, role, stacks.join(',') || 'all']);
  cli.terminal.stdout.write(formatTable(cli, ['GROUP', 'ROLE', 'STACKS'], rows));
  printLoginCommand(cli, info, provider.rootDigest);
}

export function printLoginCommand(
  cli: CliEnv,
  { apiAddress, advertiseAddress }: InfoView,
  rootDigest: string,
  flags = '',
): void {
  const [ownHost, address = 'HOST:PORT'] = [advertiseAddress.replace(/:\d+$/, ''), apiAddress];
  const reachable = address.replace(/^(?:0\.0\.0\.0|\[::\]|)(?=:\d+$)/, ownHost);
  const when = apiAddress === undefined ? ', once a manager serves the API over TCP (--api-addr)' : '';
  printLine(cli, `\nTo sign in${when}, run:\n`);
  printLine(cli, `    swarmd login tcp://${reachable} --ca-digest ${rootDigest}${flags}`);
}

export function removeProvider(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  return withApi(command, cli, async (api) => {
    const { endedSignIns, warnings } = await api.call('oidc.unset', {});
    printWarnings(cli, warnings);
    printLine(cli, `Removed the identity provider. Sign-ins ended: ${endedSignIns}`);
  });
}
