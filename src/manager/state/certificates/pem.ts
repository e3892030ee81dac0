/** Reads a certificate chain and its key from PEM text, as a user or a CA wrote it. No error quotes that text. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { ok, type Result, refuse } from '../../../base/result.ts';
import type { CertificateRecord } from '../../../model/routes/records.ts';

/** A chain that begins with the certificate of its key. Both are in canonical PEM. */
export interface KeyedChain {
  readonly record: CertificateRecord;
  /** The DNS names and addresses that the certificate is for, in lower case. */
  readonly names: ReadonlySet<string>;
  readonly notBefore: number;
  readonly notAfter: number;
}

export const CHAIN_LENGTH_MAX = 10;
/** OpenSSL's default security level refuses to serve less. */
const RSA_BITS_MIN = 2048;
const TLS_CURVES = ['prime256v1', 'secp384r1', 'secp521r1'];
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';

interface Block {
  readonly label: string;
  readonly pem: string;
}

/** Ignores text around the blocks, a byte order mark, indentation and the kind of line ending. */
function blocksOf(text: string): Block[] {
  // Joining two files of which the first has no final newline puts two markers on one line.
  const lines = text.replaceAll('-----BEGIN ', '\n-----BEGIN ').split(/[\r\n]/);
  const blocks: Block[] = [];
  let open: { label: string; lines: string[] } | null = null;
  for (const line of lines.map((raw) => raw.trim())) {
    const label = /^-----BEGIN ([A-Z0-9 ]{1,40})-----$/.exec(line)?.[1];
    if (label !== undefined) {
      // A block without an end is kept, so that a truncated file is reported.
      if (open !== null) blocks.push({ label: open.label, pem: '' });
      open = { label, lines: [line] };
    } else if (open !== null && line !== '') {
      open.lines.push(line);
      if (!line.startsWith('-----END ')) continue;
      blocks.push({ label: open.label, pem: `${open.lines.join('\n')}\n` });
      open = null;
    }
  }
  return open === null ? blocks : [...blocks, { label: open.label, pem: '' }];
}

function readKey(text: string): Result<KeyObject> {
  const [block, another] = blocksOf(text).filter(({ label }) => label.endsWith('PRIVATE KEY'));
  if (block === undefined) return refuse('there is no private key in PEM format');
  if (another !== undefined) return refuse('there is more than one private key');
  if (block.label.startsWith('ENCRYPTED') || block.pem.includes('Proc-Type: 4,ENCRYPTED'))
    return refuse('the private key is encrypted; decrypt it with `openssl pkey -in FILE`');
  let key: KeyObject;
  try {
    key = createPrivateKey(block.pem);
  } catch {
    return refuse('the private key is damaged or incomplete');
  }
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {};
  const isUsable =
    key.asymmetricKeyType === 'rsa' ? modulusLength >= RSA_BITS_MIN : TLS_CURVES.includes(namedCurve);
  return isUsable
    ? ok(key)
    : refuse(
        `the private key must be RSA with at least ${RSA_BITS_MIN} bits, or EC on P-256, P-384 or P-521`,
      );
}

function readCertificates(text: string): Result<X509Certificate[]> {
  const pems = new Set(blocksOf(text).flatMap(({ label, pem }) => (label === 'CERTIFICATE' ? [pem] : [])));
  if (pems.size === 0) return refuse('there is no certificate in PEM format');
  if (pems.size > CHAIN_LENGTH_MAX) return refuse(`the chain has more than ${CHAIN_LENGTH_MAX} certificates`);
  const certificates: X509Certificate[] = [];
  for (const pem of pems) {
    try {
      certificates.push(new X509Certificate(pem));
    } catch {
      return refuse(`certificate ${certificates.length + 1} of the chain is damaged or incomplete`);
    }
  }
  return ok(certificates);
}

/** Each certificate is followed by its issuer. Others come last: a client may build another path from them. */
function inOrder(leaf: X509Certificate, certificates: readonly X509Certificate[]): X509Certificate[] {
  const rest = new Set(certificates);
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = leaf; next !== undefined;) {
    const subject: X509Certificate = next;
    chain.push(subject);
    rest.delete(subject);
    next = [...rest].find((issuer) => subject.checkIssued(issuer));
  }
  return [...chain, ...rest];
}

/** Clients ignore the common name. Node quotes a name with unusual characters, and escapes its commas. */
function namesOf({ subjectAltName = '' }: X509Certificate): Set<string> {
  const names = subjectAltName
    .split(', ')
    .map((entry) => /^(?:DNS|IP Address):([\w.*:-]+)$/.exec(entry)?.[1]);
  return new Set(names.flatMap((name) => name?.toLowerCase() ?? []));
}

/** The two texts may be the same. */
export function readKeyedChain(chainText: string, keyText: string): Result<KeyedChain> {
  const certificates = readCertificates(chainText);
  if (!certificates.ok) return certificates;
  const key = readKey(keyText);
  if (!key.ok) return key;
  const leaf = certificates.value.find((certificate) => certificate.checkPrivateKey(key.value));
  if (leaf === undefined) return refuse('the private key does not match the certificate');
  // Despite its name, this is the extended key usage; without that extension it is undefined.
  if ((leaf.keyUsage as string[] | undefined)?.includes(SERVER_AUTH) === false)
    return refuse('the certificate is not for servers: its extended key usage lacks serverAuth');
  const [notBefore, notAfter] = [leaf.validFromDate.getTime(), leaf.validToDate.getTime()];
  if (!(notBefore < notAfter)) return refuse('the certificate has no period of validity');
  const chainPem = inOrder(leaf, certificates.value).join('');
  const keyPem = key.value.export({ type: 'pkcs8', format: 'pem' });
  return ok({ record: { chainPem, keyPem }, names: namesOf(leaf), notBefore, notAfter });
}

const NAMES_SHOWN_MAX = 5;

/** Why clients would not accept the certificate for a route's host; null if they would. */
export function hostProblem({ names }: KeyedChain, host: string): string | null {
  if (names.has(host) || (isIP(host) === 0 && names.has(host.replace(/^[^.]+\./, '*.')))) return null;
  if (names.size === 0) return `the certificate has no subject alternative name; it needs ${host}`;
  const shown = [...names].slice(0, NAMES_SHOWN_MAX).join(', ');
  return `the certificate is for ${shown}${names.size > NAMES_SHOWN_MAX ? ' and others' : ''}, not for ${host}`;
}
