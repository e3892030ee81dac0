/**
 * Exchanges a sign-in at the provider for a short-lived token of the cluster. Runs on the leader.
 * Invariants: nothing is stored before the provider has vouched for a person with a role; a ticket yields one token at
 * most; the role follows from the settings in force when the token is committed.
 */
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import {
  authorityOfGroups,
  type OidcProvider,
  SIGN_IN_ATTEMPT_MS,
  SIGN_IN_MS,
  SIGN_INS_MAX,
  SIGN_INS_PER_PERSON_MAX,
  type SignedIn,
} from '../../model/access/oidc.ts';
import type { ApiParams, ApiResult } from '../../model/api.ts';
import { newId } from '../../model/ids.ts';
import { deletionOf, isExpired, newIdentity, roomForIdentity } from '../access/identity-records.ts';
import { commit } from '../calls/commit.ts';
import type { ApiContext, StackContext } from '../calls/context.ts';
import { withAudit } from '../records/audit/changes.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import type { Person } from '../access/oidc/claims.ts';
import { reusingDiscovery } from '../access/oidc/discovered.ts';
import { checkedRedirect } from '../access/oidc/redirect.ts';
import {
  inspectProvider,
  providerStatus,
  setProvider,
  SIGN_INS_LOCK,
  signInsOf,
  theProvider,
  unsetProvider,
} from '../access/oidc/settings.ts';
import { openTicket, sealTicket, signInRefused, type Ticket } from '../access/oidc/ticket.ts';
import type { Handlers } from './handler.ts';

export const oidcHandlers = {
  'oidc.set': { run: setProvider, visibility: 'closed' },
  'oidc.inspect': { run: inspectProvider, visibility: 'closed' },
  'oidc.unset': { run: unsetProvider, visibility: 'closed' },
  'oidc.status': { run: providerStatus, visibility: 'public' },
  'oidc.begin': { run: beginSignIn, visibility: 'public' },
  'oidc.finish': { run: finishSignIn, visibility: 'public' },
  'oidc.logout': { run: signOut, visibility: 'public' },
} satisfies Handlers;

const withProvider = reusingDiscovery(async (provider: OidcProvider) =>
  (await import('../access/oidc/relying-party.ts')).RelyingParty.discover(provider),
);

async function beginSignIn(
  context: ApiContext,
  { redirectUri }: ApiParams<'oidc.begin'>,
): Promise<ApiResult<'oidc.begin'>> {
  const provider = theProvider(context.view);
  const redirect =
    redirectUri === null ? null : checkedRedirect(redirectUri, context.caller.dashboardOrigins);
  const { attempt, ...prompt } = await withProvider(provider, context.nowMs(), (party) =>
    redirect === null ? party.beginWithDevice() : party.beginWithRedirect(redirect),
  );
  const ticket = { id: newId(context.random), expiresAt: context.nowMs() + SIGN_IN_ATTEMPT_MS, attempt };
  return { ...prompt, ticket: sealTicket(ticket, provider.ticketKey) };
}

/** `context` has neither admission nor audit: its caller is an anonymous client, and the change is the person's. */
async function finishSignIn(
  context: StackContext,
  params: ApiParams<'oidc.finish'>,
  signal: AbortSignal,
): Promise<ApiResult<'oidc.finish'>> {
  const { view } = context;
  const current = (): { readonly provider: OidcProvider; readonly ticket: Ticket } => {
    const provider = theProvider(view);
    const ticket = openTicket(params.ticket, provider.ticketKey, context.nowMs());
    if (view.outcome(ticket.id) !== undefined) throw signInRefused('it was completed before');
    return { provider, ticket };
  };
  const { provider, ticket } = current();
  const person = await withProvider(provider, context.nowMs(), (party) =>
    party.finish(ticket.attempt, params.query ?? ''),
  );
  if (typeof person === 'string') return { status: person };
  return await context.withLocks(SIGN_INS_LOCK, () =>
    admit(context, current().provider, ticket, person, signal),
  );
}

async function admit(
  context: ApiContext,
  provider: OidcProvider,
  ticket: Ticket,
  person: Person,
  signal: AbortSignal,
): Promise<SignedIn> {
  const { name, subject } = person;
  const groups = [...new Set(provider.groups.map(({ group }) => group))].filter((group) =>
    person.groups?.includes(group),
  );
  const authority = authorityOfGroups(provider.groups, groups);
  if (authority === null) throw noRole(person, provider);
  const nowMs = context.nowMs();
  const expiresAt = nowMs + SIGN_IN_MS;
  const fields = { name, kind: 'oidc', ...authority, expiresAt, origin: { subject, groups } } as const;
  const { token, identity } = newIdentity(context, fields);
  const caller: Caller = { ...context.caller, ...authority, name, via: 'oidc' };
  const asPerson = withAudit({ ...context, caller, call: { key: ticket.id, used: false } }, 'oidc.finish');
  const room = roomForSignIn(context.view, subject, nowMs);
  await commit(asPerson, [{ kind: 'create', table: 'identity', object: identity }, ...room], signal);
  return { status: 'signed-in', token, name, ...authority, expiresAt };
}

function noRole(
  { name, groups, unverified, hasGroupsElsewhere }: Person,
  { groupsClaim }: OidcProvider,
): SwarmdError {
  if (unverified.length > 0)
    return new SwarmdError(
      'PERMISSION_DENIED',
      `${name} has no role in this cluster: the provider has not verified their e-mail address; verify it there, or have the provider send the claim "email_verified" or "xms_edov"`,
    );
  if (groups === null && hasGroupsElsewhere)
    return new SwarmdError(
      'PERMISSION_DENIED',
      `${name} has no role in this cluster: the provider sent a link in place of their groups, as Entra ID does above 200; have it send only the groups that are assigned to this application`,
    );
  const why =
    groups === null
      ? `the provider sent no claim "${groupsClaim}"`
      : `none of their groups has one (${groups.join(', ').slice(0, 200) || 'they are in none'})`;
  return new SwarmdError(
    'PERMISSION_DENIED',
    `${name} has no role in this cluster: ${why}; an admin maps groups with "swarmd oidc set --group"`,
  );
}

/** Deletes the person's expired sign-ins and their oldest beyond the limit, or at the cluster's limit any expired one. */
function roomForSignIn(view: StateView, subject: string, nowMs: number): Action[] {
  // The copy of a sign-in that a followed project keeps has no token, and must not be displaced.
  const all = signInsOf(view).filter(({ hash }) => hash !== undefined);
  const own = all.filter(({ origin }) => origin?.subject === subject);
  const dropped = own.filter(
    (one, at) => isExpired(one, nowMs) || at <= own.length - SIGN_INS_PER_PERSON_MAX,
  );
  if (dropped.length > 0) return dropped.map(deletionOf);
  if (all.length < SIGN_INS_MAX) return roomForIdentity(view, nowMs);
  const expired = all.find((one) => isExpired(one, nowMs));
  if (expired !== undefined) return [deletionOf(expired)];
  throw new SwarmdError('RESOURCE_EXHAUSTED', `the cluster has ${SIGN_INS_MAX} sign-ins, which is the limit`);
}

async function signOut(context: ApiContext, _params: unknown, signal: AbortSignal): Promise<null> {
  const { via, identityId } = context.caller;
  if (via !== 'oidc' || identityId === undefined)
    throw failedPrecondition('the caller did not sign in with "swarmd login"');
  await commit(context, [deletionOf({ id: identityId })], signal);
  return null;
}
