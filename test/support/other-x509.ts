/** An independent implementation of X.509, which makes certificates as other CAs do and reads ours. */
import '../../src/manager/controllers/certificates/reflect-metadata.ts';

export const x509 = await import('@peculiar/x509');
export const P256 = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

export function newKeys(algorithm: EcKeyGenParams = P256): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
}

export function pemOf(certificate: { toString(format: 'pem'): string }): string {
  return `${certificate.toString('pem').trimEnd()}\n`;
}
