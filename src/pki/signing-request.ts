/**
 * Certificate signing requests (PKCS#10): the node proves possession of a key, and the manager assigns its identity.
 *
 * The subject of a CSR is never trusted. Only its public key is used, after the CSR's signature has been verified.
 */
import { errorMessage } from '../base/errors.ts';
import { ok, type Result, refuse } from '../base/result.ts';
import { importKeyPair, signatureAlgorithm } from './key-pair.ts';
import { loadX509, type X509 } from './x509-library.ts';

/** The public key of a CSR, in the library's type. */
export type RequestedKey = InstanceType<X509['PublicKey']>;

/** Maximum length of a CSR in PEM; one for P-256 has about 400 characters. */
export const signingRequestCharactersMax = 8192;

/** Creates a CSR (PEM) for a PKCS#8 private key. */
export async function createSigningRequest(privateKeyPem: string): Promise<string> {
  const x509 = await loadX509();
  const keys = await importKeyPair(privateKeyPem);
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: [{ CN: ['swarmd node'] }],
    keys,
    signingAlgorithm: signatureAlgorithm,
  });
  return request.toString('pem');
}

/** Verifies a CSR from a peer and returns its P-256 public key. */
export async function readSigningRequest(csrPem: string): Promise<Result<RequestedKey>> {
  if (csrPem.length > signingRequestCharactersMax) {
    return refuse(`the certificate request is longer than ${signingRequestCharactersMax} characters`);
  }
  const x509 = await loadX509();
  try {
    const request = new x509.Pkcs10CertificateRequest(csrPem);
    const { name, namedCurve } = request.publicKey.algorithm as { name?: string; namedCurve?: string };
    if (name !== signatureAlgorithm.name || namedCurve !== signatureAlgorithm.namedCurve) {
      return refuse('the certificate request is not for an ECDSA P-256 key');
    }
    if (!(await request.verify())) {
      return refuse('the certificate request is not signed by its own key');
    }
    return ok(request.publicKey);
  } catch (error) {
    return refuse(`the certificate request cannot be read (${errorMessage(error)})`);
  }
}
