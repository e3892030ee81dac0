/**
 * Creates an empty repository of the node, in the format of restic's design document (ADR 101). `restic init` would make
 * every later start stretch the password for half a second, also in a pause or an outage. This password is random.
 */
import crypto, { createCipheriv, hash, type Hmac, randomBytes, scryptSync } from 'node:crypto';
import { mkdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../../base/durable-files.ts';
import { ignoreMissing, SwarmdError } from '../../../base/errors.ts';
import type { LocalRepository } from './repository.ts';

const SCRYPT = { N: 128, r: 1, p: 1 };
/** For AES-256, and for both halves of Poly1305-AES. */
const KEY_BYTES = 32 + 16 + 16;
/** Of the polynomial by which restic splits files. */
const DEGREE = 53n;

/** Node's type definitions lack it. */
const { createMac } = crypto as unknown as {
  createMac: (algorithm: 'poly1305', key: Buffer) => Pick<Hmac, 'update'> & { final(): Buffer };
};

/** The config comes last. What a crash leaves without one is no repository, and is replaced. */
export async function createRepository(
  { directory, password }: LocalRepository,
  polynomial = randomPolynomial(),
): Promise<void> {
  const [master, salt] = [randomBytes(KEY_BYTES), randomBytes(64)];
  const [encrypt, k, r] = split(master).map((part) => part.toString('base64'));
  const data = seal({ encrypt, mac: { k, r } }, scryptSync(password, salt, KEY_BYTES, SCRYPT));
  const key = JSON.stringify({
    kdf: 'scrypt',
    ...SCRYPT,
    salt: salt.toString('base64'),
    data: data.toString('base64'),
  });
  const config = { version: 2, id: randomBytes(32).toString('hex'), chunker_polynomial: polynomial };
  if (await stat(join(directory, 'config')).catch(ignoreMissing))
    throw new SwarmdError('RUNTIME', `repository ${directory} exists already`);
  await rm(directory, { recursive: true, force: true });
  for (const part of ['keys', 'data', 'index', 'snapshots', 'locks'])
    await mkdir(join(directory, part), { recursive: true, mode: 0o700 });
  for (const [path, content] of [
    [join(directory, 'keys', hash('sha256', key)), key],
    [join(directory, 'config'), seal(config, master)],
  ] as const) {
    await writeFileAtomically(path, content);
    await syncDirectory(dirname(path));
  }
}

function split(key: Buffer): [encrypt: Buffer, k: Buffer, r: Buffer] {
  return [key.subarray(0, 32), key.subarray(32, 48), key.subarray(48)];
}

function seal(value: object, key: Buffer): Buffer {
  const [[encrypt, k, r], nonce] = [split(key), randomBytes(16)];
  const ciphertext = createCipheriv('aes-256-ctr', encrypt, nonce).update(JSON.stringify(value));
  const mac = createMac('poly1305', Buffer.concat([r, createCipheriv('aes-128-ecb', k, null).update(nonce)]));
  mac.update(ciphertext);
  return Buffer.concat([nonce, ciphertext, mac.final()]);
}

/** One of a prime degree n above 2 is irreducible over GF(2) if it divides x^(2^n) - x. One in n is; restic checks it too. */
function randomPolynomial(): string {
  const x = 0b10n;
  for (;;) {
    const candidate = (1n << DEGREE) | (randomBytes(8).readBigUInt64BE() >> (64n - DEGREE)) | 1n;
    let power = x;
    for (let n = 0n; n < DEGREE; n++) power = square(power, candidate);
    if (power === x) return candidate.toString(16);
  }
}

function square(value: bigint, modulus: bigint): bigint {
  let product = 0n;
  for (let bit = DEGREE - 1n; bit >= 0n; bit--) {
    product = (product << 1n) ^ (((value >> bit) & 1n) * value);
    if (product >> DEGREE !== 0n) product ^= modulus;
  }
  return product;
}
