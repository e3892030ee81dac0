/**
 * The CA for the hosts of routes, and the keys and requests for ACME.
 *
 * Its root is unrelated to the one that signs nodes and API clients, so swarmd itself trusts nothing that it issues,
 * whatever host name a user chooses (ADR 67).
 */
import { createHash, createPublicKey, X509Certificate } from 'node:crypto';
import { type CertificateAuthority, createRoot } from './certificate-authority.ts';
import { type IssuedCertificate, issueLeafCertificate } from './leaf-certificate.ts';
import { createSigningRequest } from './signing-request.ts';
import { alternativeNames, authorityKeyIdOf, LEAF_AUTHORITY, type Name } from './x509.ts';

const HOST_LIFETIME_MS = 90 * 86_400_000;
/** @see RFC 5280, appendix A.1 */
const COMMON_NAME_MAX = 64;

function commonNameOf(host: string): Name {
  return host.length > COMMON_NAME_MAX ? {} : { CN: host };
}

export function createRouteAuthority(
  clusterId: string,
  nowMs: number,
  steadyMs = nowMs,
): Promise<CertificateAuthority> {
  return createRoot({ CN: `swarmd routes ${clusterId}` }, { nowMs, steadyMs }, LEAF_AUTHORITY);
}

/** Generates a key, and a server certificate for it that is valid for 90 days. */
export function issueHostCertificate(
  authority: CertificateAuthority,
  host: string,
  nowMs: number,
  steadyMs = nowMs,
): Promise<IssuedCertificate> {
  const subject = { O: 'swarmd routes', ...commonNameOf(host) };
  return issueLeafCertificate(authority, {
    subject,
    hosts: [host],
    nowMs,
    steadyMs,
    ttlMs: HOST_LIFETIME_MS,
  });
}

/** A CSR (PEM) that asks another CA for the host's certificate. */
export function createHostRequest(privateKeyPem: string, host: string): Promise<string> {
  return createSigningRequest(privateKeyPem, commonNameOf(host), alternativeNames([host]));
}

/** The thumbprint of an EC key. @see RFC 7638 */
export function keyThumbprint(privateKeyPem: string): string {
  const { crv, kty, x, y } = createPublicKey(privateKeyPem).export({ format: 'jwk' });
  return createHash('sha256').update(JSON.stringify({ crv, kty, x, y })).digest('base64url');
}

/** The id by which a CA knows the first certificate of a chain; null if it names no issuer's key. @see RFC 9773, 4.1 */
export function renewalIdOf(chainPem: string): string | null {
  const leaf = new X509Certificate(chainPem);
  const keyId = authorityKeyIdOf(leaf);
  if (keyId === undefined) return null;
  // As in DER, a zero byte keeps the number positive.
  const serial = Buffer.from(leaf.serialNumber.replace(/^(?=[89A-F])/i, '00'), 'hex');
  return `${keyId.toString('base64url')}.${serial.toString('base64url')}`;
}
