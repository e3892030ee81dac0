/**
 * The trust rules, and the exchange of a CI job's OpenID token for a token of the cluster (ADR 109).
 * Invariant: a token is given only under the rule that it was verified with, and ends with any change of that rule.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { Identity } from '../../model/access/identity.ts';
import type { SignedIn } from '../../model/access/oidc.ts';
import {
  CI_TOKENS_MAX,
  CI_TOKENS_PER_RULE_MAX,
  TRUST_RULES_MAX,
  type TrustRule,
  type TrustSettings,
  type TrustView,
} from '../../model/access/trust.ts';
import type { ApiParams, ApiResult } from '../../model/api.ts';
import { AUDIT_NAME_MAX, clip } from '../../model/audit/record.ts';
import { NEW_META } from '../../model/meta.ts';
import { parseTrustSettings } from '../../model/validation/methods/oidc.ts';
import { rootDigest } from '../../pki/join-token.ts';
import {
  checkedAuthority,
  deletionOf,
  isExpired,
  newIdentity,
  roomForIdentity,
} from '../access/identity-records.ts';
import { reusingDiscovery } from '../access/oidc/discovered.ts';
import { checkCa, countLive, SIGN_INS_LOCK } from '../access/oidc/settings.ts';
import type { VerifyToken } from '../access/oidc/token-issuer.ts';
import { commitRevocation } from '../access/revocation.ts';
import { tenuresFor } from '../state/tenures.ts';
import { commit } from '../calls/commit.ts';
import type { ApiContext, StackContext } from '../calls/context.ts';
import { theCluster } from '../calls/lookup.ts';
import { required } from '../calls/required.ts';
import { withAudit } from '../records/audit/changes.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import type { Handlers } from './handler.ts';
import { checkName } from './identities.ts';

export const trustHandlers = {
  'trust.set': { run: setRule, visibility: 'closed' },
  'trust.list': { run: listRules, visibility: 'closed' },
  'trust.remove': { run: removeRule, visibility: 'closed' },
  'oidc.exchange': { run: exchange, visibility: 'public' },
} satisfies Handlers;

/** The expired tokens that one exchange deletes. More than one, so that their number falls. */
const DELETIONS_MAX = 10;
const SUBJECT_LENGTH_MAX = 1_024;

async function discover(settings: TrustSettings): Promise<VerifyToken> {
  return await (await import('../access/oidc/token-issuer.ts')).discoverIssuer(settings);
}

const withIssuer = reusingDiscovery(discover);

function theRule(view: StateView, name: string): TrustRule {
  const rule = view.get('trust', name);
  if (rule !== undefined) return rule;
  throw new SwarmdError(
    'NOT_FOUND',
    `no trust rule is named ${JSON.stringify(clip(name, 80))}; an admin lists them with "swarmd oidc trust ls"`,
  );
}

/** Those of one rule or of all, including the expired ones. */
function tokensOf(view: StateView, name?: string): Identity[] {
  return [...view.all('identity')].filter(
    ({ origin }) => origin?.trust !== undefined && origin.trust === (name ?? origin.trust),
  );
}

function viewOf({ view, nowMs }: ApiContext, rule: TrustRule): TrustView {
  const { id: name, meta: _meta, tenures: _tenures, ...settings } = rule;
  return { name, ...settings, tokens: countLive(tokensOf(view, name), nowMs()) };
}

function listRules(context: ApiContext): TrustView[] {
  return [...context.view.all('trust')].map((rule) => viewOf(context, rule));
}

async function setRule(
  context: StackContext,
  { name, role, stacks = [], ...given }: ApiParams<'trust.set'>,
  signal: AbortSignal,
): Promise<ApiResult<'trust.set'>> {
  const { view } = context;
  checkName(name);
  const known = view.get('trust', name);
  const keptCaPem = known?.issuer === given.issuer ? known.caPem : undefined;
  const settings = {
    ...required(parseTrustSettings({ ...given, caPem: given.caPem ?? keptCaPem })),
    ...checkedAuthority({ role, stacks }),
  };
  checkCa(settings.caPem);
  // An admin must be able to narrow a rule while the issuer is down.
  if (settings.caPem !== keptCaPem) await discover(settings);
  return await context.withLocks(SIGN_INS_LOCK, async () => {
    const before = view.get('trust', name);
    if (before === undefined && view.count('trust') >= TRUST_RULES_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `the cluster has ${TRUST_RULES_MAX} trust rules, which is the limit`,
      );
    const tenures = tenuresFor(view, settings, context.nowMs(), before);
    const object: TrustRule = { ...settings, ...tenures, id: name, meta: before?.meta ?? NEW_META };
    const isChanged = !deepEqual(before, object);
    const ended = isChanged ? tokensOf(view, name) : [];
    const write: Action =
      before === undefined
        ? { kind: 'create', table: 'trust', object }
        : { kind: 'update', table: 'trust', object, expect: before.meta.version };
    const revoked = isChanged
      ? await commitRevocation(context, [write, ...ended.map(deletionOf)], signal)
      : null;
    return {
      ...viewOf(context, object),
      ...revoked,
      endedTokens: countLive(ended, context.nowMs()),
      rootDigest: rootDigest(theCluster(view).rootCertificatePem),
    };
  });
}

function removeRule(
  context: StackContext,
  { name }: ApiParams<'trust.remove'>,
  signal: AbortSignal,
): Promise<ApiResult<'trust.remove'>> {
  return context.withLocks(SIGN_INS_LOCK, async () => {
    const { id } = theRule(context.view, name);
    const ended = tokensOf(context.view, id);
    const revoked = await commitRevocation(
      context,
      [{ kind: 'delete', table: 'trust', id, expect: null }, ...ended.map(deletionOf)],
      signal,
    );
    return { ...revoked, endedTokens: countLive(ended, context.nowMs()) };
  });
}

/** `context` has neither admission nor audit: its caller is an anonymous client, and the change is the job's. */
async function exchange(
  context: StackContext,
  { trust, idToken }: ApiParams<'oidc.exchange'>,
  signal: AbortSignal,
): Promise<SignedIn> {
  const { view } = context;
  const rule = theRule(view, trust);
  const subject = await withIssuer(rule, context.nowMs(), (verify) => verify(idToken, context.nowMs()));
  return await context.withLocks(SIGN_INS_LOCK, async () => {
    if (theRule(view, trust).meta.version !== rule.meta.version)
      throw failedPrecondition(`the trust rule ${trust} was changed meanwhile; try again`);
    const nowMs = context.nowMs();
    const { role, stacks } = rule;
    // The colon keeps it apart from the names of tokens and people.
    const name = clip(`${trust}:${subject.replace(/[^!-~]/g, '_')}`, AUDIT_NAME_MAX);
    const terms = { name, role, stacks, expiresAt: nowMs + rule.ttlMs };
    const origin = { subject: clip(subject, SUBJECT_LENGTH_MAX), groups: [], trust };
    const room = roomForToken(view, trust, nowMs);
    const { token, identity } = newIdentity(context, { ...terms, kind: 'oidc', origin });
    const caller: Caller = { ...context.caller, name, role, stacks, via: 'oidc' };
    const asJob = withAudit({ ...context, caller }, 'oidc.exchange');
    await commit(asJob, [{ kind: 'create', table: 'identity', object: identity }, ...room], signal);
    return { status: 'signed-in', token, ...terms };
  });
}

/** Deletes expired tokens of any rule. Throws RESOURCE_EXHAUSTED at a limit. */
function roomForToken(view: StateView, trust: string, nowMs: number): Action[] {
  const all = tokensOf(view);
  const full = (who: string, limit: number): SwarmdError =>
    new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `${who} has ${limit} valid tokens of CI jobs, which is the limit; end jobs with "swarmd logout", or shorten the lifetime`,
    );
  if (countLive(tokensOf(view, trust), nowMs) >= CI_TOKENS_PER_RULE_MAX)
    throw full(`the trust rule ${trust}`, CI_TOKENS_PER_RULE_MAX);
  if (countLive(all, nowMs) >= CI_TOKENS_MAX) throw full('the cluster', CI_TOKENS_MAX);
  const expired = all.filter((one) => isExpired(one, nowMs)).slice(0, DELETIONS_MAX);
  return expired.length > 0 ? expired.map(deletionOf) : roomForIdentity(view, nowMs);
}
