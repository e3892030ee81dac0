/**
 * ECDSA P-256 key pairs. Private keys are returned as PKCS#8 PEM; callers store them with mode 0600 and never log them.
 */
import { createPrivateKey, createPublicKey, generateKeyPair as generate, webcrypto } from 'node:crypto';
import { promisify } from 'node:util';
import { SwarmdError } from '../base/errors.ts';

/** The algorithm of every key and signature of the cluster. */
export const signatureAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

/** A WebCrypto key pair. */
export interface KeyPair {
  readonly privateKey: webcrypto.CryptoKey;
  readonly publicKey: webcrypto.CryptoKey;
}

const generateAsync = promisify(generate);

/** Generates a P-256 private key, as PKCS#8 PEM. */
export async function generatePrivateKey(): Promise<string> {
  const { privateKey } = await generateAsync('ec', { namedCurve: 'prime256v1' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** Imports a PEM private key into WebCrypto. Throws INVALID_ARGUMENT if it is not a P-256 key. */
export async function importKeyPair(privateKeyPem: string): Promise<KeyPair> {
  try {
    const privateKey = createPrivateKey(privateKeyPem);
    const pkcs8 = privateKey.export({ type: 'pkcs8', format: 'der' });
    const spki = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
    return {
      privateKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, signatureAlgorithm, true, ['sign']),
      publicKey: await webcrypto.subtle.importKey('spki', spki, signatureAlgorithm, true, ['verify']),
    };
  } catch (cause) {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      'the private key is not an ECDSA P-256 key in PEM; use the key that belongs to the certificate',
      { cause },
    );
  }
}
