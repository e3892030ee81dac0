/**
 * Certificate signing requests (PKCS#10): the node proves possession of a key, and the manager assigns its identity.
 *
 * The subject of a CSR is never trusted. Only its public key is used, after the CSR's signature has been verified.
 */
import { createPublicKey, verify } from 'node:crypto';
import { promisify } from 'node:util';
import { errorMessage } from '../base/errors.ts';
import { ok, type Result, refuse } from '../base/result.ts';
import { decode, encode, explicitTag, objectId, partsOf, sequence, Tag, toPem } from './der.ts';
import { readKeyPair } from './key-pair.ts';
import { encodeName, type Name, SIGNATURE_ALGORITHM, signed } from './x509.ts';

/** Maximum length of a CSR in PEM; one for P-256 has about 400 characters. */
export const signingRequestCharactersMax = 8192;

const PEM_REQUEST = /-----BEGIN CERTIFICATE REQUEST-----([^-]+)-----END CERTIFICATE REQUEST-----/;
const EXTENSION_REQUEST = objectId('1.2.840.113549.1.9.14');
/** What precedes the two coordinates in the SubjectPublicKeyInfo of a P-256 key. @see RFC 5480 */
const KEY_PREFIX = Buffer.from('3059301306072a8648ce3d020106082a8648ce3d03010703420004', 'hex');
const COORDINATE_BYTES = 32;

const verifyAsync = promisify(verify);

/** Creates a CSR (PEM) for a PKCS#8 private key. @see RFC 2986 */
export async function createSigningRequest(
  privateKeyPem: string,
  name: Name = { CN: 'swarmd node' },
  extension?: Buffer,
): Promise<string> {
  const { privateKey, publicKey } = readKeyPair(privateKeyPem);
  const attributes =
    extension === undefined ? [] : [sequence(EXTENSION_REQUEST, encode(Tag.set, sequence(extension)))];
  const version = encode(Tag.integer, Uint8Array.of(0));
  const body = sequence(version, encodeName(name), publicKey, encode(explicitTag(0), ...attributes));
  return toPem('CERTIFICATE REQUEST', await signed(body, privateKey));
}

/** Verifies a CSR from a peer and returns its P-256 public key, as an encoded SubjectPublicKeyInfo. */
export async function readSigningRequest(csrPem: string): Promise<Result<Buffer>> {
  if (csrPem.length > signingRequestCharactersMax) {
    return refuse(`the certificate request is longer than ${signingRequestCharactersMax} characters`);
  }
  try {
    const der = Buffer.from(PEM_REQUEST.exec(csrPem)?.[1] ?? '', 'base64');
    const [body, algorithm, signature] = partsOf(decode(der)[0]);
    const publicKey = partsOf(body)[2]?.encoded;
    if (publicKey?.subarray(0, KEY_PREFIX.length).equals(KEY_PREFIX) !== true) {
      return refuse('the certificate request is not for an ECDSA P-256 key');
    }
    // OpenSSL takes the coordinates several times faster than their encoding, and checks that they are on the curve.
    const [x, y] = [KEY_PREFIX.length, KEY_PREFIX.length + COORDINATE_BYTES].map((start) =>
      publicKey.toString('base64url', start, start + COORDINATE_BYTES),
    ) as [string, string];
    const key = createPublicKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', x, y } });
    const isSigned =
      body !== undefined &&
      signature?.tag === Tag.bitString &&
      signature.content[0] === 0 &&
      algorithm?.encoded.equals(SIGNATURE_ALGORITHM) === true &&
      (await verifyAsync('sha256', body.encoded, key, signature.content.subarray(1)));
    return isSigned ? ok(publicKey) : refuse('the certificate request is not signed by its own key');
  } catch (error) {
    return refuse(`the certificate request cannot be read (${errorMessage(error)})`);
  }
}
