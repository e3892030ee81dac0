/**
 * Parses and verifies node certificates.
 *
 * Subject: CN = node id, OU = role (`swarm-manager`, `swarm-worker`), O = cluster id. Verification succeeds only if the
 * certificate chains to a trusted root, is within its validity period and names the same cluster as that root.
 */
import { X509Certificate } from 'node:crypto';
import type { Times } from '../base/steady-time.ts';
import { assertNever } from '../base/assert.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { ok, type Result, refuse } from '../base/result.ts';
import { attributeOf, Purpose } from './x509.ts';

/** The identity in a verified node certificate. */
export interface PeerIdentity {
  readonly nodeId: string;
  readonly role: NodeRole;
  readonly clusterId: string;
  /** The certificate's `notAfter` in milliseconds since the epoch, if known. */
  readonly certificateExpiresAtMs?: number;
}

/** A node's role, as stated in its certificate. */
export type NodeRole = 'manager' | 'worker';

/** The content of a node certificate, not yet verified. */
export interface NodeCertificate {
  readonly identity: PeerIdentity;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** Why a certificate was rejected. */
export type CertificateRefusal =
  | { readonly kind: 'unreadable'; readonly detail: string }
  | { readonly kind: 'not-a-node-certificate'; readonly detail: string }
  | { readonly kind: 'foreign-root' }
  | { readonly kind: 'other-cluster'; readonly clusterId: string }
  | { readonly kind: 'not-yet-valid'; readonly notBeforeMs: number; readonly nowMs: number }
  | { readonly kind: 'expired'; readonly notAfterMs: number; readonly nowMs: number };

/** Node ids and cluster ids that fit a certificate: 1 to 63 of `0-9 a-z A-Z - _`, as in a DNS label. */
export const certificateNamePattern = /^[0-9a-zA-Z_-]{1,63}$/;

const organizationalUnits: Readonly<Record<NodeRole, string>> = {
  manager: 'swarm-manager',
  worker: 'swarm-worker',
};

/** The OU of a role's certificates. */
export function organizationalUnitOf(role: NodeRole): string {
  return organizationalUnits[role];
}

/** Parses a certificate (DER, or the first of a PEM bundle) without verifying it. */
export function parseNodeCertificate(
  certificate: string | Uint8Array,
): Result<NodeCertificate, CertificateRefusal> {
  const parsed = parseCertificate(certificate);
  return parsed.ok ? readNodeCertificate(parsed.value) : parsed;
}

/**
 * Verifies a certificate against `roots` and returns its identity. It must be valid at one of the given times; with
 * `any-time`, dates are not checked.
 *
 * PEM arguments may be bundles. The certificates after the first in `certificate`, and those in `shown`, are candidate
 * intermediates: during a rotation the new root is cross-signed by the old one.
 */
export function verifyNodeCertificate(
  certificate: string | X509Certificate,
  roots: string | X509Certificate,
  time: number | Times | 'any-time',
  presented: readonly X509Certificate[] = [],
): Result<PeerIdentity, CertificateRefusal> {
  const chain = parseCertificates(certificate);
  if (!chain.ok) return chain;
  const trusted = parseRoots(roots);
  if (!trusted.ok) return trusted;
  const [leaf, ...intermediates] = chain.value;
  const issuers = issuersOf(leaf, [...intermediates, ...presented], trusted.value);
  const [authority] = issuers;
  if (authority === undefined) return refuse({ kind: 'foreign-root' });
  const outdated =
    time === 'any-time' ? null : checkDates(issuers, leaf, typeof time === 'number' ? { nowMs: time } : time);
  if (outdated !== null) return refuse(outdated);
  const content = readNodeCertificate(leaf);
  if (!content.ok) return content;
  const { identity } = content.value;
  const clusterId = attributeOf(authority, 'O');
  if (identity.clusterId !== clusterId)
    return refuse({ kind: 'other-cluster', clusterId: identity.clusterId });
  return ok(identity);
}

/** The root in `roots` that directly signed the certificate, as PEM; null if none did. */
export function signingRootOf(certificatePem: string, roots: string): string | null {
  const leaf = parseCertificate(certificatePem);
  const trusted = parseCertificates(roots);
  if (!leaf.ok || !trusted.ok) return null;
  return trusted.value.find((root) => isSignedBy(leaf.value, root))?.toString() ?? null;
}

/** The `notAfter` of the first certificate in `pem`, in milliseconds since the epoch; null if it cannot be parsed. */
export function certificateExpiryMs(pem: string): number | null {
  const parsed = parseCertificate(pem);
  return parsed.ok ? parsed.value.validToDate.getTime() : null;
}

function parseCertificate(certificate: string | Uint8Array): Result<X509Certificate, CertificateRefusal> {
  try {
    return ok(new X509Certificate(certificate));
  } catch (error) {
    return refuse({ kind: 'unreadable', detail: error instanceof Error ? error.message : String(error) });
  }
}

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/** Certificates read from one PEM bundle; swarmd's own chains are shorter. */
const CERTIFICATES_MAX = 8;

/** One certificate or, in PEM, several. */
function parseCertificates(
  text: string | X509Certificate,
): Result<[X509Certificate, ...X509Certificate[]], CertificateRefusal> {
  if (typeof text !== 'string') return ok([text]);
  const parts = text.match(PEM_CERTIFICATE) ?? [text];
  const certificates: X509Certificate[] = [];
  for (const part of parts.slice(0, CERTIFICATES_MAX)) {
    const parsed = parseCertificate(part);
    if (!parsed.ok) return parsed;
    certificates.push(parsed.value);
  }
  return ok(certificates as [X509Certificate, ...X509Certificate[]]);
}

/** Every handshake is verified against the same roots, so the last ones are kept. */
let lastRoots: { readonly pem: string; readonly parsed: ReturnType<typeof parseCertificates> } | null = null;

function parseRoots(roots: string | X509Certificate): ReturnType<typeof parseCertificates> {
  if (typeof roots !== 'string') return parseCertificates(roots);
  if (lastRoots?.pem !== roots) lastRoots = { pem: roots, parsed: parseCertificates(roots) };
  return lastRoots.parsed;
}

/** The leaf's issuer chain, trusted root first; empty if it does not chain to a trusted root. */
function issuersOf(
  leaf: X509Certificate,
  intermediates: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): X509Certificate[] {
  const root = trusted.find((one) => isSignedBy(leaf, one));
  if (root !== undefined) return [root];
  for (const intermediate of intermediates.filter((one) => isSignedBy(leaf, one))) {
    const issuer = trusted.find(
      (one) => one.ca && intermediate.checkIssued(one) && intermediate.verify(one.publicKey),
    );
    if (issuer !== undefined) return [issuer, intermediate];
  }
  return [];
}

function isSignedBy(leaf: X509Certificate, root: X509Certificate): boolean {
  return root.ca && !leaf.ca && leaf.checkIssued(root) && leaf.verify(root.publicKey);
}

/** The start of an issuer does not count: a root that was created under a wrong clock is the trusted root all the same. */
function checkDates(
  issuers: readonly X509Certificate[],
  leaf: X509Certificate,
  { nowMs, steadyMs = nowMs }: Times,
): CertificateRefusal | null {
  const notBeforeMs = leaf.validFromDate.getTime();
  const notAfterMs = Math.min(...[...issuers, leaf].map((one) => one.validToDate.getTime()));
  if (steadyMs >= notBeforeMs && steadyMs <= notAfterMs) return null;
  if (nowMs < notBeforeMs) return { kind: 'not-yet-valid', notBeforeMs, nowMs };
  if (nowMs > notAfterMs) return { kind: 'expired', notAfterMs, nowMs };
  return null;
}

function readNodeCertificate(certificate: X509Certificate): Result<NodeCertificate, CertificateRefusal> {
  const wrong = (detail: string): Result<never, CertificateRefusal> =>
    refuse({ kind: 'not-a-node-certificate', detail });
  const [nodeId, unit, clusterId] = (['CN', 'OU', 'O'] as const).map((key) => attributeOf(certificate, key));
  if (nodeId === undefined || !certificateNamePattern.test(nodeId)) return wrong('no node id in its CN');
  if (clusterId === undefined || !certificateNamePattern.test(clusterId))
    return wrong('no cluster id in its O');
  const role = roleOfUnit(unit);
  if (role === null) return wrong('no role in its OU');
  const usages = certificate.keyUsage ?? [];
  if (!usages.includes(Purpose.server) || !usages.includes(Purpose.client)) {
    return wrong('it lacks the serverAuth or clientAuth key usage');
  }
  const notBeforeMs = certificate.validFromDate.getTime();
  const notAfterMs = certificate.validToDate.getTime();
  return ok({
    identity: { nodeId, role, clusterId, certificateExpiresAtMs: notAfterMs },
    notBeforeMs,
    notAfterMs,
  });
}

function roleOfUnit(unit: string | undefined): NodeRole | null {
  if (unit === organizationalUnits.manager) return 'manager';
  return unit === organizationalUnits.worker ? 'worker' : null;
}

/** An error message fragment: why the certificate was rejected, and what to do. */
export function describeCertificateRefusal(refusal: CertificateRefusal): string {
  const time = (ms: number): string => new Date(ms).toISOString();
  switch (refusal.kind) {
    case 'unreadable':
      return `the certificate cannot be read (${refusal.detail})`;
    case 'not-a-node-certificate':
      return `the certificate is not a swarmd node certificate: ${refusal.detail}`;
    case 'foreign-root':
      return "the certificate was not issued by this cluster's root; the node belongs to another cluster";
    case 'other-cluster':
      return `the certificate names the other cluster "${refusal.clusterId}"`;
    case 'not-yet-valid':
      return `the certificate is valid only from ${time(refusal.notBeforeMs)}, and the local time is ${time(refusal.nowMs)}; check both clocks`;
    case 'expired':
      return `the certificate expired at ${time(refusal.notAfterMs)}, and the local time is ${time(refusal.nowMs)}; check both clocks, or run "swarmd node readmit" on a manager`;
    default:
      return assertNever(refusal);
  }
}

/**
 * When to renew: uniformly random between 50 and 80 % of the lifetime, to spread renewals across nodes. Of a certificate
 * that spans a clock jump, only the last `lifetimeMaxMs` count.
 */
export function renewalTimeMs(
  validity: { readonly notBeforeMs: number; readonly notAfterMs: number },
  random: Random,
  lifetimeMaxMs = Infinity,
): number {
  const steps = 1_000_000;
  const share = 0.5 + 0.3 * (randomBelow(random, steps + 1) / steps);
  const startMs = Math.max(validity.notBeforeMs, validity.notAfterMs - lifetimeMaxMs);
  return Math.round(startMs + (validity.notAfterMs - startMs) * share);
}
