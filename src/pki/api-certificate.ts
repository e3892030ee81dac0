/**
 * Server and client certificates for the HTTP API over TCP.
 *
 * They carry no node identity. The RPC port rejects them, and the API rejects node certificates, so that a worker's
 * certificate cannot control the cluster.
 */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import type { CertificateAuthority } from './certificate-authority.ts';
import { backdateMs, nodeCertificateLifetimeMs } from './certificate-authority.ts';
import { generatePrivateKey, importKeyPair, signatureAlgorithm } from './key-pair.ts';
import { loadX509 } from './x509-library.ts';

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

/** A certificate with its private key, both PEM. The key is a secret. */
export interface IssuedCertificate {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}

/** Generates a key and issues a certificate for it, which expires with the root at the latest. */
export async function issueApiCertificate(
  authority: CertificateAuthority,
  { name, hosts, unit, nowMs, ttlMs = nodeCertificateLifetimeMs }: ApiCertificateRequest,
): Promise<IssuedCertificate> {
  const x509 = await loadX509();
  const root = new x509.X509Certificate(authority.certificatePem);
  const signingKeys = await importKeyPair(authority.privateKeyPem);
  const privateKeyPem = await generatePrivateKey();
  const { publicKey } = await importKeyPair(privateKeyPem);
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const certificate = await x509.X509CertificateGenerator.create({
    // Positive and never zero.
    serialNumber: `4${randomBytes(16).toString('hex').slice(1)}`,
    subject: [{ CN: [name] }, { OU: [unit] }],
    issuer: root.subjectName,
    notBefore: new Date(nowMs - backdateMs),
    notAfter: new Date(Math.min(nowMs + ttlMs, root.notAfter.getTime())),
    signingAlgorithm: signatureAlgorithm,
    publicKey: publicKey as CryptoKey,
    signingKey: signingKeys.privateKey as CryptoKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([hosts === null ? clientAuth : serverAuth]),
      ...(hosts === null || hosts.length === 0
        ? []
        : [
            new x509.SubjectAlternativeNameExtension(
              hosts.map((host) => ({ type: isIP(host) === 0 ? 'dns' : 'ip', value: host })),
            ),
          ]),
      await x509.AuthorityKeyIdentifierExtension.create(root.publicKey),
    ],
  });
  return { certificatePem: `${certificate.toString('pem').trimEnd()}\n`, privateKeyPem };
}
