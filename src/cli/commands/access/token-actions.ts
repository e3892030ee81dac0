/** The handlers of `token` and `whoami`. */
import { hash, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Authority } from '../../../model/access/caller.ts';
import { CLIENT_UNIT, LEGACY_CLIENT_UNIT } from '../../../model/access/identity.ts';
import { ID_LENGTH } from '../../../model/ids.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import { forEachRef } from '../../connection/lookup.ts';
import type { CliEnv } from '../../context.ts';
import {
  columnsOf,
  type ListOptions,
  printError,
  printLine,
  printList,
  printWarnings,
} from '../../output/format.ts';
import { createToken } from './create-token.ts';
import { grantText, termsOf } from './token-terms.ts';
import { humanDuration, naturalCompare } from '../../../presentation/format.ts';

export function create(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  const { name, quiet } = command.opts<{ name?: string; quiet?: boolean }>();
  const { role, ...terms } = termsOf(command, cli.clock.nowMs());
  if (name === undefined || role === undefined)
    throw new UsageError('--name and --role are required', fullName(command), 1);
  return withApi(command, cli, async (api) => {
    const { token, identity, warnings } = await createToken(api, { name, role, ...terms }).catch(
      (error: unknown) => {
        // After these the call may have been applied.
        if (
          error instanceof SwarmdError &&
          ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'CANCELLED'].includes(error.code)
        )
          printError(
            cli,
            `warning: if "swarmd token ls" shows a new token ${name}, it cannot be recovered; remove it`,
          );
        throw error;
      },
    );
    printWarnings(cli, warnings);
    if (quiet === true) printLine(cli, token);
    else {
      printLine(cli, `Token ${name} ${grantText(identity)}. It is shown only once.\n`);
      printLine(cli, `    export SWARMD_TOKEN=${token}`);
    }
  });
}

const termColumns = columnsOf('Role', 'Stacks', 'Expires');

function termFields(cli: CliEnv, { role, stacks }: Authority, expiresAt: number | null) {
  const leftMs = (expiresAt ?? 0) - cli.clock.nowMs();
  const relative = leftMs > 0 ? `in ${humanDuration(leftMs)}` : `${humanDuration(-leftMs)} ago`;
  return {
    Role: role,
    Stacks: stacks?.join(',') ?? '(all)',
    Expires: expiresAt === null ? 'never' : relative,
    ExpiresAt: expiresAt === null ? '' : new Date(expiresAt).toISOString(),
  };
}

export function list(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  return withApi(command, cli, async (api) => {
    const identities = await api.call('identity.list', {});
    const rows = identities
      .sort((a, b) => naturalCompare(a.name, b.name) || a.meta.version - b.meta.version)
      .map((identity) => ({
        ID: identity.id,
        Name: identity.name,
        Kind: identity.kind,
        ...termFields(cli, identity, identity.expiresAt),
        Status: identity.status,
        CreatedAt: new Date(identity.meta.createdAt).toISOString(),
      }));
    const columns = columnsOf('ID', 'Name', 'Kind', ...termColumns, 'Status');
    printList(cli, rows, columns, command.opts<ListOptions>());
  });
}

export function whoami(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  return withApi(command, cli, async (api) => {
    const caller = await api.call('whoami', {});
    const terms = termFields(cli, caller, caller.expiresAt ?? null);
    const row = { Name: caller.name, ...terms, Via: caller.via, From: caller.from };
    const columns = columnsOf('Name', ...termColumns, 'Via', 'From');
    printList(cli, [row], columns, command.opts<ListOptions>());
  });
}

export function remove(cli: CliEnv, command: SwarmdCommand, refs: readonly string[]): Promise<number> {
  const { force = false } = command.opts<{ force?: boolean }>();
  return withApi(command, cli, (api) =>
    forEachRef(cli, refs, async (ref) => {
      printWarnings(cli, (await api.call('identity.remove', { ref, force }))?.warnings);
      printLine(cli, ref);
    }),
  );
}

export function revokeCertificates(
  cli: CliEnv,
  command: SwarmdCommand,
  refs: readonly string[],
): Promise<number> {
  const { force = false, allLegacy = false } = command.opts<{ force?: boolean; allLegacy?: boolean }>();
  if (allLegacy === refs.length > 0)
    throw new UsageError('name certificates, or use --all-legacy', fullName(command), 1);
  return withApi(command, cli, async (api) => {
    // Asked first, because the caller may be revoking its own certificate.
    const unreachable = (await api.call('node.list', {}))
      .filter(({ managerStatus }) => managerStatus?.reachable === false)
      .map(({ description }) => description.hostname);
    if (unreachable.length > 0)
      printError(
        cli,
        `warning: these managers cannot be reached, and accept legacy certificates until they are back: ${unreachable.join(', ')}`,
      );
    if (allLegacy) {
      printWarnings(cli, (await api.call('identity.revoke-legacy', { serial: 'all', force }))?.warnings);
      printLine(cli, 'All legacy certificates are revoked.');
      return 0;
    }
    const revoke = async (ref: string): Promise<void> => {
      const target = certificateOf(cli, ref);
      const revoked = await ('serial' in target
        ? api.call('identity.revoke-legacy', { ...target, force })
        : api.call('identity.remove', { ...target, force }));
      printWarnings(cli, revoked?.warnings);
      printLine(cli, ref);
    };
    return await forEachRef(cli, refs, revoke);
  });
}

/** The record of the certificate that `ref` names, or its serial number if it has none. */
function certificateOf(cli: CliEnv, ref: string): { readonly ref: string } | { readonly serial: string } {
  const path = resolve(cli.cwd, ref);
  if (!existsSync(path) && /^[0-9a-f:]{32,}$/i.test(ref)) return { serial: ref };
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(
      readFileSync(statSync(path).isDirectory() ? join(path, 'cert.pem') : path),
    );
  } catch (error) {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `${ref} is neither a certificate nor a serial number: ${errorMessage(error)}`,
    );
  }
  const unit: unknown = certificate.toLegacyObject().subject.OU;
  if (unit === LEGACY_CLIENT_UNIT) return { serial: certificate.serialNumber };
  if (unit === CLIENT_UNIT) return { ref: hash('sha256', certificate.raw).slice(0, ID_LENGTH) };
  throw new SwarmdError('INVALID_ARGUMENT', `${ref} is not a client certificate from "swarmd api-cert"`);
}
