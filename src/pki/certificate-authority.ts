/**
 * The cluster's certificate authority: creates the root and signs node certificates.
 *
 * Everything is PEM text, so that it fits in the replicated state. Certificates are backdated by an hour to tolerate
 * clock skew, and are valid at both the wall clock and the steady time, so that a clock that jumped signs none that is useless.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { earliestMs, latestMs, type Times } from '../base/steady-time.ts';
import { assert } from '../base/assert.ts';
import { errorMessage, invalidArgument, SwarmdError } from '../base/errors.ts';
import { ok, type Result } from '../base/result.ts';
import { CURVE, generatePrivateKey, readKeyPair } from './key-pair.ts';
import { certificateNamePattern, type NodeRole, organizationalUnitOf } from './node-certificate.ts';
import { readSigningRequest } from './signing-request.ts';
import {
  alternativeNames,
  ANY_AUTHORITY,
  attributeOf,
  type Issuer,
  leafExtensions,
  type Name,
  newSubject,
  Purpose,
  signCertificate,
  subjectOf,
  type Validity,
} from './x509.ts';

const dayMs = 86_400_000;
/** Lifetime of a root certificate: 20 years. */
export const rootLifetimeMs = 20 * 365 * dayMs;
/** Lifetime of a node certificate: 90 days. */
export const nodeCertificateLifetimeMs = 90 * dayMs;
/** How far `notBefore` is backdated: 1 hour. */
export const backdateMs = 3_600_000;

/** A root certificate and its signing key. `privateKeyPem` is a secret. */
export interface CertificateAuthority {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** During a rotation: this root, cross-signed by the previous one. Appended to every certificate it issues. */
  readonly crossSignedPem?: string;
}

export interface NodeCertificateRequest extends Times {
  readonly csrPem: string;
  readonly nodeId: string;
  readonly role: NodeRole;
  readonly clusterId: string;
  /** Defaults to, and is capped at, `nodeCertificateLifetimeMs`. */
  readonly lifetimeMs?: number | undefined;
}

/** The dates of a certificate that lasts `lifetimeMs`, and ends with its issuer at the latest. */
export function validityOf(times: Times, lifetimeMs: number, issuerEnd?: Date): Validity {
  return {
    notBefore: new Date(earliestMs(times) - backdateMs),
    notAfter: new Date(Math.min(latestMs(times) + lifetimeMs, issuerEnd?.getTime() ?? Infinity)),
  };
}

/** Creates the root of a new cluster: a self-signed ECDSA P-256 certificate, valid for 20 years. */
export async function createCertificateAuthority(
  options: Times & { readonly clusterId: string },
): Promise<CertificateAuthority> {
  assertName('cluster', options.clusterId);
  return await createRoot({ CN: 'swarm-ca', O: options.clusterId }, options, ANY_AUTHORITY);
}

export async function createRoot(
  name: Name,
  times: Times,
  extensions: readonly Buffer[],
): Promise<CertificateAuthority> {
  const privateKeyPem = await generatePrivateKey();
  const { privateKey, publicKey } = readKeyPair(privateKeyPem);
  const self = { ...newSubject(name, publicKey), privateKey };
  const certificatePem = await signCertificate(self, self, validityOf(times, rootLifetimeMs), extensions);
  return { certificatePem, privateKeyPem };
}

const NODE_EXTENSIONS = leafExtensions(Purpose.server, Purpose.client);

/**
 * Issues a certificate (PEM) for the key in a CSR; it never outlives the root. Returns the reason if the CSR is
 * invalid, and throws INTERNAL if the root cannot be read.
 */
export async function issueNodeCertificate(
  authority: CertificateAuthority,
  request: NodeCertificateRequest,
): Promise<Result<string>> {
  assertName('node', request.nodeId);
  assertName('cluster', request.clusterId);
  const publicKey = await readSigningRequest(request.csrPem);
  if (!publicKey.ok) return publicKey;
  const issuer = issuerOf(authority);
  const name = { CN: request.nodeId, OU: organizationalUnitOf(request.role), O: request.clusterId };
  const lifetimeMs = Math.min(request.lifetimeMs ?? nodeCertificateLifetimeMs, nodeCertificateLifetimeMs);
  const certificatePem = await signCertificate(
    issuer,
    newSubject(name, publicKey.value),
    validityOf(request, lifetimeMs, issuer.notAfter),
    [...NODE_EXTENSIONS, alternativeNames([request.nodeId])],
  );
  return ok(`${certificatePem}${authority.crossSignedPem ?? ''}`);
}

type RootIssuer = Issuer & { readonly authority: CertificateAuthority; readonly notAfter: Date };

/** Reading an issuer takes longer than signing, so the last one is kept. */
let lastIssuer: RootIssuer | null = null;

export function issuerOf(authority: CertificateAuthority): RootIssuer {
  const { certificatePem, privateKeyPem } = authority;
  if (
    lastIssuer?.authority.certificatePem === certificatePem &&
    lastIssuer.authority.privateKeyPem === privateKeyPem
  )
    return lastIssuer;
  const root = readRoot(certificatePem);
  const { privateKey } = readKeyPair(privateKeyPem);
  lastIssuer = { ...subjectOf(root), privateKey, authority, notAfter: root.validToDate };
  return lastIssuer;
}

/**
 * Cross-signs the `next` root with `authority`, so that nodes which trust only `authority` accept certificates that
 * `next` issues. Returns PEM. Throws INVALID_ARGUMENT unless `next` is a valid CA certificate with its key.
 */
export async function crossSign(
  authority: CertificateAuthority,
  next: CertificateAuthority,
  nowMs: number,
  clusterId: string,
  steadyMs = nowMs,
): Promise<string> {
  const issuer = issuerOf(authority);
  const root = readNextRoot(next, nowMs, clusterId);
  const validity = {
    notBefore: new Date(earliestMs({ nowMs, steadyMs }) - backdateMs),
    notAfter: issuer.notAfter < root.validToDate ? issuer.notAfter : root.validToDate,
  };
  return await signCertificate(issuer, subjectOf(root), validity, ANY_AUTHORITY);
}

/** Parses a user-supplied root, and checks that it is a CA, matches its key, names the cluster and is valid. */
function readNextRoot(next: CertificateAuthority, nowMs: number, clusterId: string): X509Certificate {
  const refuseRoot = (why: string): SwarmdError =>
    invalidArgument(`the new root certificate cannot be used: ${why}`);
  let root: X509Certificate;
  let isItsKey: boolean;
  try {
    root = new X509Certificate(next.certificatePem);
    isItsKey = root.checkPrivateKey(createPrivateKey(next.privateKeyPem));
  } catch (error) {
    throw refuseRoot(`it or its key cannot be read (${errorMessage(error)}); give both as PEM`);
  }
  if (!isItsKey) throw refuseRoot('the private key does not match it');
  if (!root.ca) throw refuseRoot('it is not a certificate authority (CA:TRUE is missing)');
  if (root.publicKey.asymmetricKeyDetails?.namedCurve !== CURVE)
    throw refuseRoot('its key must be an ECDSA key on the curve P-256');
  // A CA shared by several clusters must not let a certificate of one into the others.
  if (attributeOf(root, 'O') !== clusterId) {
    throw refuseRoot(`its subject must name this cluster alone: create it with O=${clusterId}`);
  }
  if (
    root.validFromDate.getTime() > nowMs ||
    root.validToDate.getTime() < nowMs + nodeCertificateLifetimeMs
  ) {
    throw refuseRoot('it must be valid now and for as long as a node certificate');
  }
  return root;
}

function readRoot(certificatePem: string): X509Certificate {
  try {
    return new X509Certificate(certificatePem);
  } catch (cause) {
    throw new SwarmdError(
      'INTERNAL',
      "the cluster's root certificate cannot be read; restore the state from a backup",
      {
        cause,
      },
    );
  }
}

function assertName(what: string, name: string): void {
  assert(certificateNamePattern.test(name), `a ${what} id in a certificate is 1 to 63 of 0-9 a-z A-Z - _`);
}
