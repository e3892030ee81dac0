/**
 * Server and client certificates for the HTTP API over TCP.
 *
 * They carry no node identity. The RPC port rejects them, and the API rejects node certificates, so that a worker's
 * certificate cannot control the cluster.
 */
import { earliestMs, type Times } from '../base/steady-time.ts';
import { type CertificateAuthority, nodeCertificateLifetimeMs } from './certificate-authority.ts';
import { type IssuedCertificate, issueLeafCertificate } from './leaf-certificate.ts';

export interface ApiCertificateRequest extends Times {
  /** The subject's common name. */
  readonly name: string;
  /** Host names and addresses of the server (its SANs); null for a client certificate. */
  readonly hosts: readonly string[] | null;
  /** The subject's organizational unit. */
  readonly unit: string;
  /** Default: 90 days. */
  readonly ttlMs?: number | undefined;
}

/** Generates a key and issues a certificate for it, which expires with the root at the latest. */
export function issueApiCertificate(
  authority: CertificateAuthority,
  { name, hosts, unit, ttlMs = nodeCertificateLifetimeMs, ...times }: ApiCertificateRequest,
): Promise<IssuedCertificate> {
  // A client's certificate never ends later than its admin asked.
  const steadyMs = hosts === null ? earliestMs(times) : times.steadyMs;
  const subject = { CN: name, OU: unit };
  return issueLeafCertificate(authority, { subject, hosts, nowMs: times.nowMs, steadyMs, ttlMs });
}
