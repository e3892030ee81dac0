/**
 * Sets, shows and removes the identity provider.
 * Invariant: the entry that changes the settings also ends the sign-ins that they no longer support.
 */
import { X509Certificate } from 'node:crypto';
import { errorMessage, failedPrecondition, invalidArgument } from '../../../base/errors.ts';
import { randomBase36 } from '../../../base/random.ts';
import { type Identity, stackOfIdentity } from '../../../model/access/identity.ts';
import {
  authorityOfGroups,
  coversAuthority,
  type OidcProvider,
  type OidcSettings,
  type OidcView,
} from '../../../model/access/oidc.ts';
import { isSameCluster } from '../../../model/access/token.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import { NEW_META } from '../../../model/meta.ts';
import { parseOidcSettings } from '../../../model/validation/methods/oidc.ts';
import { rootDigest } from '../../../pki/join-token.ts';
import { checkedAuthority, deletionOf, isExpired } from '../identity-records.ts';
import { commitRevocation } from '../revocation.ts';
import type { ApiContext, StackContext } from '../../calls/context.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { required } from '../../calls/required.ts';
import { theCluster } from '../../calls/lookup.ts';
import { groupTenuresFor } from '../../state/tenures.ts';

const PROVIDER_ID = 'oidc';
/** About 256 bits. */
const KEY_DIGITS = 50;

/** Orders sign-ins against changes of the settings. It is never held while the provider is asked. */
export const SIGN_INS_LOCK = ['sign-ins'];

export function theProvider(view: StateView): OidcProvider {
  const provider = view.get('provider', PROVIDER_ID);
  if (provider !== undefined) return provider;
  throw failedPrecondition('the cluster has no identity provider; an admin sets one with "swarmd oidc set"');
}

export function providerStatus(
  { view }: ApiContext,
  { cluster }: ApiParams<'oidc.status'>,
): ApiResult<'oidc.status'> {
  const hasProvider = view.get('provider', PROVIDER_ID) !== undefined;
  if (cluster === undefined) return { hasProvider };
  return { hasProvider, isCluster: isSameCluster(theCluster(view).id, cluster) };
}

/** Those of people, oldest first, including the expired ones. */
export function signInsOf(view: StateView): Identity[] {
  const signIns = [...view.all('identity')].filter(
    ({ kind, origin }) => kind === 'oidc' && origin?.trust === undefined,
  );
  return signIns.sort((a, b) => a.meta.version - b.meta.version);
}

export function countLive(signIns: readonly Identity[], nowMs: number): number {
  return signIns.filter((one) => stackOfIdentity(one.id) === null && !isExpired(one, nowMs)).length;
}

export function inspectProvider(context: ApiContext): OidcView {
  const { issuer, clientId, clientSecret, caPem, groupsClaim, groups, scopes } = theProvider(context.view);
  const signIns = countLive(signInsOf(context.view), context.nowMs());
  return {
    issuer,
    clientId,
    hasClientSecret: clientSecret !== '',
    caPem,
    groupsClaim,
    groups,
    ...(scopes && { scopes }),
    signIns,
    rootDigest: rootDigest(theCluster(context.view).rootCertificatePem),
  };
}

export async function setProvider(
  context: StackContext,
  params: ApiParams<'oidc.set'>,
  signal: AbortSignal,
): Promise<ApiResult<'oidc.set'>> {
  const { view } = context;
  const known = view.get('provider', PROVIDER_ID);
  const isSameClient = known?.issuer === params.issuer && known.clientId === params.clientId;
  const kept = isSameClient
    ? { clientSecret: known.clientSecret, caPem: known.caPem, ...(known.scopes && { scopes: known.scopes }) }
    : {};
  const settings = checkedSettings({ ...kept, ...params });
  // An admin must be able to take a role away while the provider is down.
  if (!isSameClient || known.caPem !== settings.caPem)
    await (await import('./relying-party.ts')).RelyingParty.discover(settings);
  return await context.withLocks(SIGN_INS_LOCK, async () => {
    const before = view.get('provider', PROVIDER_ID);
    const keepsPeople = (['issuer', 'clientId', 'groupsClaim'] as const).every(
      (field) => before?.[field] === settings[field],
    );
    const object: OidcProvider = {
      ...settings,
      ...groupTenuresFor(view, settings, context.nowMs(), before),
      id: PROVIDER_ID,
      meta: before?.meta ?? NEW_META,
      ticketKey:
        keepsPeople && before !== undefined ? before.ticketKey : randomBase36(context.random, KEY_DIGITS),
    };
    const ended = signInsOf(view).filter(
      (one) =>
        !keepsPeople || !coversAuthority(authorityOfGroups(settings.groups, one.origin?.groups ?? []), one),
    );
    const write: Action =
      before === undefined
        ? { kind: 'create', table: 'provider', object }
        : { kind: 'update', table: 'provider', object, expect: before.meta.version };
    const revoked = await commitRevocation(context, [write, ...ended.map(deletionOf)], signal);
    return { ...inspectProvider(context), ...revoked, endedSignIns: countLive(ended, context.nowMs()) };
  });
}

function checkedSettings(value: unknown): OidcSettings {
  const settings = required(parseOidcSettings(value));
  for (const mapping of settings.groups) check(`group ${mapping.group}`, () => checkedAuthority(mapping));
  checkCa(settings.caPem);
  return settings;
}

export function checkCa(caPem: string): void {
  if (caPem !== '') check('the CA is no PEM certificate', () => new X509Certificate(caPem));
}

function check(what: string, run: () => unknown): void {
  try {
    run();
  } catch (error) {
    throw invalidArgument(`${what}: ${errorMessage(error)}`);
  }
}

export function unsetProvider(
  context: StackContext,
  _params: unknown,
  signal: AbortSignal,
): Promise<ApiResult<'oidc.unset'>> {
  return context.withLocks(SIGN_INS_LOCK, async () => {
    const { id } = theProvider(context.view);
    const ended = signInsOf(context.view);
    const revoked = await commitRevocation(
      context,
      [{ kind: 'delete', table: 'provider', id, expect: null }, ...ended.map(deletionOf)],
      signal,
    );
    return { ...revoked, endedSignIns: countLive(ended, context.nowMs()) };
  });
}
