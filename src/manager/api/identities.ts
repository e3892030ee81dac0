/** The API methods that issue, list and revoke tokens and client certificates. */
import { hash as digestOf, X509Certificate } from 'node:crypto';
import { timesOf } from '../../base/steady-time.ts';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../base/errors.ts';
import { ACCESS_LEVEL } from '../../base/feature-level.ts';
import { holderName, isOwnName } from '../../model/access/caller.ts';
import {
  CLIENT_UNIT,
  type Identity,
  type IdentityView,
  isActiveAdmin,
  LEGACY_CLIENT_UNIT,
  type Revoked,
  SERVER_UNIT,
  sourceIdentityId,
  stackOfIdentity,
} from '../../model/access/identity.ts';
import type { ApiParams, ApiResult } from '../../model/api.ts';
import { NEW_META } from '../../model/meta.ts';
import { issueApiCertificate } from '../../pki/api-certificate.ts';
import { rootDigest } from '../../pki/join-token.ts';
import { tenuresFor } from '../state/tenures.ts';
import { widerReachWarnings } from '../admission/reach-grants.ts';
import { commit } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import type { Outcome } from '../state/actions.ts';
import { clusterSupports, requireLevel } from '../state/feature-levels.ts';
import {
  ALL_SERIALS,
  checkedAuthority,
  deletionOf,
  isExpired,
  newIdentity,
  recordOf,
  revocationId,
  roomForIdentity,
} from '../access/identity-records.ts';
import { commitRevocation } from '../access/revocation.ts';
import { theCluster } from '../calls/lookup.ts';
import type { StateView } from '../state/view.ts';
import type { Handlers } from './handler.ts';

/** 100 years. */
const TTL_MAX_MS = 36_500 * 86_400_000;

export const identityHandlers = {
  'identity.create': {
    run: createToken,
    visibility: 'closed',
    repeated(_view: StateView, { objectId }: Outcome): never {
      throw lostTokenError(objectId);
    },
  },
  'identity.list': { run: listIdentities, visibility: 'closed' },
  'identity.remove': { run: removeIdentities, visibility: 'closed', repeated: null },
  'identity.revoke-legacy': { run: revokeLegacy, visibility: 'closed' },
  'cluster.certificate': { run: issueCertificate, visibility: 'closed' },
} satisfies Handlers;

async function createToken(
  context: ApiContext,
  params: ApiParams<'identity.create'>,
  signal: AbortSignal,
): Promise<ApiResult<'identity.create'>> {
  const { view } = context;
  const { name, ttlMs } = params;
  const nowMs = context.nowMs();
  checkName(name);
  checkTtl(ttlMs);
  const authority = checkedAuthority(params);
  const earlier = [...view.all('identity')].find(
    (one) => one.kind === 'token' && one.name === name && stackOfIdentity(one.id) === null,
  );
  if (earlier !== undefined && !isExpired(earlier, nowMs))
    throw new SwarmdError(
      'ALREADY_EXISTS',
      `token ${name} already exists; choose another name, or remove it`,
    );
  const expiresAt = ttlMs === undefined ? null : nowMs + ttlMs;
  const terms = { name, ...authority, ...tenuresFor(view, authority, nowMs), expiresAt };
  const { token, identity } = newIdentity(context, { ...terms, kind: 'token' });
  const room = earlier === undefined ? roomForIdentity(view, nowMs) : [deletionOf(earlier)];
  // The idempotency key remembers the first action's object.
  await commit(context, [{ kind: 'create', table: 'identity', object: identity }, ...room], signal);
  const warnings = widerReachWarnings(view, authority);
  const shown = viewer(context)(view.get('identity', identity.id) ?? identity);
  return { token, identity: shown, ...(warnings.length > 0 && { warnings }) };
}

/** The error for a repeated `identity.create`: only the hash is left of the token that the first call made. */
function lostTokenError(id: string): SwarmdError {
  return new SwarmdError(
    'ALREADY_EXISTS',
    `an earlier attempt created this token, and it cannot be shown again; run "swarmd token rm ${id}" and create it again`,
    { details: { lostIdentity: id } },
  );
}

async function issueCertificate(
  context: ApiContext,
  params: ApiParams<'cluster.certificate'>,
  signal: AbortSignal,
): Promise<ApiResult<'cluster.certificate'>> {
  const { view } = context;
  const { name, hosts, role, stacks, ttlMs } = params;
  checkCertificateRequest(context, params);
  const authority = checkedAuthority({ role: role ?? 'admin', stacks: stacks ?? [] });
  const isRecorded = hosts === null && clusterSupports(view, 'access');
  const clientUnit = isRecorded ? CLIENT_UNIT : LEGACY_CLIENT_UNIT;
  const { rootCertificatePem, rootKeyPem } = theCluster(view);
  const issued = await issueApiCertificate(
    { certificatePem: rootCertificatePem, privateKeyPem: rootKeyPem },
    { name, hosts, unit: hosts === null ? clientUnit : SERVER_UNIT, ...timesOf(context), ttlMs },
  );
  if (!isRecorded) return { ...issued, rootCertificatePem };
  const { raw, validToDate } = new X509Certificate(issued.certificatePem);
  const object = recordOf(digestOf('sha256', raw), {
    name: holderName(name),
    kind: 'certificate',
    ...authority,
    ...tenuresFor(view, authority, context.nowMs()),
    expiresAt: validToDate.getTime(),
    rootDigest: rootDigest(rootCertificatePem),
  });
  const room = roomForIdentity(view, context.nowMs());
  await commit(context, [{ kind: 'create', table: 'identity', object }, ...room], signal);
  const identity = viewer(context)(view.get('identity', object.id) ?? object);
  const warnings = widerReachWarnings(view, authority);
  return { ...issued, rootCertificatePem, identity, ...(warnings.length > 0 && { warnings }) };
}

function checkCertificateRequest(
  context: ApiContext,
  { name, hosts, role, stacks, ttlMs }: ApiParams<'cluster.certificate'>,
): void {
  const isNamed = name.length > 0 && name.length <= 64;
  if (!isNamed || hosts?.every((host) => typeof host === 'string' && host !== '') === false)
    throw invalidArgument(
      'a certificate needs a name of up to 64 characters, and hosts that are names or addresses',
    );
  checkTtl(ttlMs);
  if ((role ?? stacks ?? ttlMs) !== undefined) {
    if (hosts !== null) throw invalidArgument("a daemon's certificate takes no role, stacks or lifetime");
    requireLevel(context.view, ACCESS_LEVEL, 'a certificate with a role or a lifetime');
    checkName(name);
  }
  if (hosts !== null || role !== undefined) return;
  if (stacks !== undefined) throw invalidArgument('stack patterns need a role: viewer or deployer');
  // Forgetting the role at a renewal must not make a deployer an admin.
  const lesser = [...context.view.all('identity')].find((one) => one.name === name && one.role !== 'admin');
  if (lesser !== undefined)
    throw invalidArgument(
      `${name} already has the role ${lesser.role}; state the certificate's role with --role`,
    );
}

function listIdentities(context: ApiContext): IdentityView[] {
  return [...context.view.all('identity')].map(viewer(context));
}

/** Returns the function that converts records for the API. */
function viewer(context: ApiContext): (identity: Identity) => IdentityView {
  const root = rootDigest(theCluster(context.view).rootCertificatePem);
  const nowMs = context.nowMs();
  return ({ hash: _hash, tenures: _tenures, rootDigest: signer = root, ...fields }) => {
    if (fields.kind === 'revocation') return { ...fields, status: 'revoked' };
    return { ...fields, status: isExpired(fields, nowMs) || signer !== root ? 'expired' : 'active' };
  };
}

async function removeIdentities(
  context: ApiContext,
  { ref, force }: ApiParams<'identity.remove'>,
  signal: AbortSignal,
): Promise<Revoked | null> {
  const all = listIdentities(context);
  const matching = all.filter(({ id, name }) => id === ref || name === ref);
  const removed = new Set(matching.filter(({ kind }) => kind !== 'revocation').map(({ id }) => id));
  if (removed.size === 0) {
    throw matching.length > 0
      ? failedPrecondition('a revocation cannot be undone; issue a new certificate')
      : new SwarmdError(
          'NOT_FOUND',
          `no token, certificate or sign-in is named ${ref}; see "swarmd token ls"`,
        );
  }
  if (force !== true && matching.some(isActiveAdmin))
    requireAnotherAdmin(
      context,
      all.filter(({ id }) => !removed.has(id)),
    );
  for (const { id, admin } of context.view.all('source'))
    if (removed.has(admin?.identityId ?? '')) removed.add(sourceIdentityId(id));
  return await commitRevocation(context, all.filter(({ id }) => removed.has(id)).map(deletionOf), signal);
}

async function revokeLegacy(
  context: ApiContext,
  params: ApiParams<'identity.revoke-legacy'>,
  signal: AbortSignal,
): Promise<Revoked | null> {
  const { view, caller } = context;
  const serial = params.serial.replaceAll(':', '').toLowerCase();
  const isAll = serial === ALL_SERIALS;
  if (!isAll && !/^[0-9a-f]{32}$/.test(serial))
    throw invalidArgument(
      'invalid serial number: it has 32 hexadecimal digits, as "openssl x509 -serial" prints it',
    );
  if ([serial, ALL_SERIALS].some((one) => view.get('identity', revocationId(one)) !== undefined)) return null;
  if (params.force !== true && caller.serial !== undefined && (isAll || serial === caller.serial))
    requireAnotherAdmin(context, listIdentities(context));
  const object: Identity = {
    id: revocationId(serial),
    meta: NEW_META,
    name: isAll ? 'all legacy certificates' : `legacy certificate ${serial}`,
    kind: 'revocation',
    role: 'admin',
    stacks: null,
    expiresAt: null,
  };
  const room = isAll
    ? [...view.all('identity')].filter(({ kind }) => kind === 'revocation').map(deletionOf)
    : roomForIdentity(view, context.nowMs());
  return await commitRevocation(context, [{ kind: 'create', table: 'identity', object }, ...room], signal);
}

/** The socket's own client is admin whatever is removed, so it cannot lock itself out. */
function requireAnotherAdmin({ caller }: ApiContext, remaining: readonly IdentityView[]): void {
  if (caller.via === 'socket' || remaining.some(isActiveAdmin)) return;
  throw failedPrecondition(
    "this would revoke the last admin identity, and leave only a manager's unix socket to administer the cluster; create another admin first, or use --force",
  );
}

export function checkName(name: string): void {
  if (isOwnName(name)) throw invalidArgument(`the name ${name} is reserved; choose another`);
  if (/^[a-zA-Z0-9][\w.@+-]{0,63}$/.test(name)) return;
  throw invalidArgument(
    `invalid name ${JSON.stringify(name.slice(0, 80))}: use up to 64 letters, digits and "_.@+-", beginning with a letter or digit`,
  );
}

function checkTtl(ttlMs: number | undefined): void {
  if (ttlMs !== undefined && !(Number.isInteger(ttlMs) && ttlMs >= 1_000 && ttlMs <= TTL_MAX_MS))
    throw invalidArgument('invalid lifetime: it must be whole milliseconds, from 1 second to 100 years');
}
