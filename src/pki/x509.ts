/** The layout of certificates: names, extensions and signatures. Keys and signatures are OpenSSL's. @see RFC 5280 */
import { hash, type KeyObject, randomBytes, sign, type X509Certificate } from 'node:crypto';
import { promisify } from 'node:util';
import { parseIpAddress } from '../model/network/ip-address.ts';
import {
  decode,
  encode,
  explicitTag,
  implicitTag,
  objectId,
  partsOf,
  sequence,
  Tag,
  toPem,
  type Value,
} from './der.ts';

const attributeIds = { CN: objectId('2.5.4.3'), O: objectId('2.5.4.10'), OU: objectId('2.5.4.11') } as const;
const extensionIds = {
  subjectKey: objectId('2.5.29.14'),
  keyUsage: objectId('2.5.29.15'),
  alternativeNames: objectId('2.5.29.17'),
  basicConstraints: objectId('2.5.29.19'),
  authorityKey: objectId('2.5.29.35'),
  extendedKeyUsage: objectId('2.5.29.37'),
} as const;

/** The extended key usages of TLS. */
export const Purpose = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const;
/** Key usages as bit strings: the number of unused bits, then the bits. */
const keyUsages = {
  signatures: [7, 0x80],
  certificates: [2, 0x04],
  'certificates-and-lists': [1, 0x06],
} as const;

const TRUE = encode(Tag.boolean, Uint8Array.of(0xff));
const VERSION_3 = encode(explicitTag(0), encode(Tag.integer, Uint8Array.of(2)));
/** ECDSA with SHA-256. */
export const SIGNATURE_ALGORITHM: Buffer = sequence(objectId('1.2.840.10045.4.3.2'));

const signAsync = promisify(sign);

export type Attribute = keyof typeof attributeIds;
/** A distinguished name, its attributes in the order of the keys. */
export type Name = Readonly<Partial<Record<Attribute, string>>>;

export function encodeName(name: Name): Buffer {
  return sequence(
    ...Object.entries(name).map(([attribute, text]) =>
      encode(
        Tag.set,
        sequence(attributeIds[attribute as Attribute], encode(Tag.utf8String, Buffer.from(text))),
      ),
    ),
  );
}

function extension(name: keyof typeof extensionIds, isCritical: boolean, value: Buffer): Buffer {
  return sequence(extensionIds[name], ...(isCritical ? [TRUE] : []), encode(Tag.octetString, value));
}

function keyUsage(usage: keyof typeof keyUsages): Buffer {
  return extension('keyUsage', true, encode(Tag.bitString, Uint8Array.from(keyUsages[usage])));
}

/** The extensions of a CA that may sign other CAs. */
export const ANY_AUTHORITY: readonly Buffer[] = [
  extension('basicConstraints', true, sequence(TRUE)),
  keyUsage('certificates-and-lists'),
];

/** The extensions of a CA that signs only leaves. */
export const LEAF_AUTHORITY: readonly Buffer[] = [
  extension('basicConstraints', true, sequence(TRUE, encode(Tag.integer, Uint8Array.of(0)))),
  keyUsage('certificates'),
];

export function leafExtensions(...purposes: readonly string[]): Buffer[] {
  return [
    extension('basicConstraints', true, sequence()),
    keyUsage('signatures'),
    extension('extendedKeyUsage', false, sequence(...purposes.map(objectId))),
  ];
}

/** The extension that lists host names and addresses. */
export function alternativeNames(hosts: readonly string[]): Buffer {
  const names = hosts.map((host) => {
    const address = parseIpAddress(host);
    if (address === null) return encode(implicitTag(2), Buffer.from(host));
    const digits = address.value.toString(16).padStart(address.version === 4 ? 8 : 32, '0');
    return encode(implicitTag(7), Buffer.from(digits, 'hex'));
  });
  return extension('alternativeNames', false, sequence(...names));
}

/** Whom a certificate is for. */
export interface Subject {
  readonly name: Buffer;
  /** An encoded SubjectPublicKeyInfo. */
  readonly publicKey: Buffer;
  readonly keyId: Buffer;
}

export interface Issuer extends Subject {
  readonly privateKey: KeyObject;
}

export interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

/** The key's id is the hash of section 4.2.1.2. */
export function newSubject(name: Name, publicKey: Buffer): Subject {
  return { name: encodeName(name), publicKey, keyId: keyIdOf(publicKey) };
}

function keyIdOf(publicKey: Buffer): Buffer {
  const [, bits] = partsOf(decode(publicKey)[0]);
  return hash('sha1', required(bits).content.subarray(1), 'buffer');
}

/** Signs a certificate, as PEM. */
export async function signCertificate(
  issuer: Issuer,
  subject: Subject,
  { notBefore, notAfter }: Validity,
  extensions: readonly Buffer[],
): Promise<string> {
  // The first two bits keep the number positive and its length fixed.
  const serial = randomBytes(16);
  serial[0] = (serial.readUInt8(0) & 0x7f) | 0x40;
  const subjectKey = extension('subjectKey', false, encode(Tag.octetString, subject.keyId));
  const authorityKey = extension('authorityKey', false, sequence(encode(implicitTag(0), issuer.keyId)));
  const body = sequence(
    VERSION_3,
    encode(Tag.integer, serial),
    SIGNATURE_ALGORITHM,
    issuer.name,
    sequence(encodeTime(notBefore), encodeTime(notAfter)),
    subject.name,
    subject.publicKey,
    encode(
      explicitTag(3),
      sequence(...extensions, subjectKey, ...(subject === issuer ? [] : [authorityKey])),
    ),
  );
  return toPem('CERTIFICATE', await signed(body, issuer.privateKey));
}

/** `body` with its signature. */
export async function signed(body: Buffer, privateKey: KeyObject): Promise<Buffer> {
  const signature = await signAsync('sha256', body, privateKey);
  return sequence(body, SIGNATURE_ALGORITHM, encode(Tag.bitString, Uint8Array.of(0), signature));
}

/** @see section 4.1.2.5 */
function encodeTime(date: Date): Buffer {
  const digits = date.toISOString().replaceAll(/[-:T]|\.\d+/g, '');
  const year = date.getUTCFullYear();
  return year >= 1950 && year < 2050
    ? encode(Tag.utcTime, Buffer.from(digits.slice(2)))
    : encode(Tag.generalizedTime, Buffer.from(digits));
}

function required(value: Value | undefined): Value {
  if (value === undefined) throw new TypeError('a value is missing');
  return value;
}

/** The fields of a certificate's body after its version, which the first version omits. */
function fieldsOf({ raw }: X509Certificate): Value[] {
  const fields = partsOf(partsOf(decode(raw)[0])[0]);
  return fields[0]?.tag === explicitTag(0) ? fields.slice(1) : fields;
}

function extensionOf(certificate: X509Certificate, name: keyof typeof extensionIds): Value | undefined {
  const all = fieldsOf(certificate).find(({ tag }) => tag === explicitTag(3));
  if (all === undefined) return undefined;
  const found = partsOf(decode(all.content)[0])
    .map((one) => partsOf(one))
    .find(([id]) => id?.encoded.equals(extensionIds[name]));
  return found && decode(required(found.at(-1)).content)[0];
}

/** The subject of a certificate, byte for byte, so that what it signs chains to it. */
export function subjectOf(certificate: X509Certificate): Subject {
  const [, , , , name, key] = fieldsOf(certificate);
  const publicKey = required(key).encoded;
  const keyId = extensionOf(certificate, 'subjectKey')?.content ?? keyIdOf(publicKey);
  return { name: required(name).encoded, publicKey, keyId };
}

/** The id of the key that signed a certificate, if it names one. */
export function authorityKeyIdOf(certificate: X509Certificate): Buffer | undefined {
  const value = extensionOf(certificate, 'authorityKey');
  return value && partsOf(value).find(({ tag }) => tag === implicitTag(0))?.content;
}

/** An attribute of the certificate's subject. One that is repeated counts as absent. */
export function attributeOf({ subject }: X509Certificate, attribute: Attribute): string | undefined {
  // OpenSSL prints a line for each part of the name, and escapes line breaks and the + between the attributes of one part.
  const values = (subject ?? '').split(/\n| \+ /).filter((line) => line.startsWith(`${attribute}=`));
  return values.length === 1 ? values[0]?.slice(attribute.length + 1) : undefined;
}
