/**
 * Server and client certificates for the HTTP API over TCP.
 *
 * They carry no node identity. The RPC port rejects them, and the API rejects node certificates, so that a worker's
 * certificate cannot control the cluster.
 */
import { type CertificateAuthority, nodeCertificateLifetimeMs } from './certificate-authority.ts';
import { type IssuedCertificate, issueLeafCertificate } from './leaf-certificate.ts';

export interface ApiCertificateRequest {
  /** The subject's common name. */
  readonly name: string;
  /** Host names and addresses of the server (its SANs); null for a client certificate. */
  readonly hosts: readonly string[] | null;
  /** The subject's organizational unit. */
  readonly unit: string;
  readonly nowMs: number;
  /** Default: 90 days. */
  readonly ttlMs?: number | undefined;
}

/** Generates a key and issues a certificate for it, which expires with the root at the latest. */
export function issueApiCertificate(
  authority: CertificateAuthority,
  { name, hosts, unit, nowMs, ttlMs = nodeCertificateLifetimeMs }: ApiCertificateRequest,
): Promise<IssuedCertificate> {
  return issueLeafCertificate(authority, { subject: [{ CN: [name] }, { OU: [unit] }], hosts, nowMs, ttlMs });
}
