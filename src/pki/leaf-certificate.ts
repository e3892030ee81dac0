/** Issues a certificate together with a new key, for the API and for the hosts of routes. */
import type { Times } from '../base/steady-time.ts';
import { type CertificateAuthority, issuerOf, validityOf } from './certificate-authority.ts';
import { generatePrivateKey, readKeyPair } from './key-pair.ts';
import { alternativeNames, leafExtensions, type Name, newSubject, Purpose, signCertificate } from './x509.ts';

/** A certificate with its private key, both PEM. The key is a secret. */
export interface IssuedCertificate {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}

export interface LeafRequest extends Times {
  readonly subject: Name;
  /** Host names and addresses of the server (its SANs); null for a client certificate. */
  readonly hosts: readonly string[] | null;
  readonly ttlMs: number;
}

/** The certificate expires with the root at the latest. */
export async function issueLeafCertificate(
  authority: CertificateAuthority,
  { subject, hosts, ttlMs, ...times }: LeafRequest,
): Promise<IssuedCertificate> {
  const issuer = issuerOf(authority);
  const privateKeyPem = await generatePrivateKey();
  const certificatePem = await signCertificate(
    issuer,
    newSubject(subject, readKeyPair(privateKeyPem).publicKey),
    validityOf(times, ttlMs, issuer.notAfter),
    [
      ...leafExtensions(hosts === null ? Purpose.client : Purpose.server),
      ...(hosts === null || hosts.length === 0 ? [] : [alternativeNames(hosts)]),
    ],
  );
  return { certificatePem, privateKeyPem };
}
