/**
 * ECDSA P-256 key pairs. Private keys are returned as PKCS#8 PEM; callers store them with mode 0600 and never log them.
 */
import { createPrivateKey, createPublicKey, generateKeyPair as generate, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';
import { SwarmdError } from '../base/errors.ts';

/** The curve of every key of the cluster. */
export const CURVE = 'prime256v1';

export interface KeyPair {
  readonly privateKey: KeyObject;
  /** An encoded SubjectPublicKeyInfo. */
  readonly publicKey: Buffer;
}

const generateAsync = promisify(generate);

/** Generates a P-256 private key, as PKCS#8 PEM. */
export async function generatePrivateKey(): Promise<string> {
  const { privateKey } = await generateAsync('ec', { namedCurve: CURVE });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** Reads a PEM private key. Throws INVALID_ARGUMENT if it is not a P-256 key. */
export function readKeyPair(privateKeyPem: string): KeyPair {
  try {
    const privateKey = createPrivateKey(privateKeyPem);
    if (privateKey.asymmetricKeyDetails?.namedCurve !== CURVE) throw new Error('another kind of key');
    return { privateKey, publicKey: createPublicKey(privateKey).export({ type: 'spki', format: 'der' }) };
  } catch (cause) {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      'the private key is not an ECDSA P-256 key in PEM; use the key that belongs to the certificate',
      { cause },
    );
  }
}
