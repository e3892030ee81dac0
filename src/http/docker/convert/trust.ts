/** Converts the cluster's root certificate to Docker's `TLSInfo`. */
import { X509Certificate } from 'node:crypto';
import type { ClusterView } from '../../../model/api.ts';
import type { TrustInfo } from './objects.ts';

let last: { readonly pem: string; readonly trust: TrustInfo } | null = null;

/** The cluster's `TLSInfo`; the last result is cached. */
export function trustOf({ rootCertificatePem: pem }: Pick<ClusterView, 'rootCertificatePem'>): TrustInfo {
  if (last?.pem !== pem) last = { pem, trust: read(pem) };
  return last.trust;
}

function read(pem: string): TrustInfo {
  const certificate = new X509Certificate(pem);
  return {
    TrustRoot: pem,
    CertIssuerSubject: issuerOf(certificate.raw).toString('base64'),
    CertIssuerPublicKey: certificate.publicKey.export({ type: 'spki', format: 'der' }).toString('base64'),
  };
}

/** The DER tag of the version, the only optional field before the serial number. */
const VERSION_TAG = 0xa0;

/** The issuer name as DER. In TBSCertificate it follows the version, serial number and signature algorithm. */
function issuerOf(certificate: Buffer): Buffer {
  const signed = element(certificate, element(certificate, 0).start);
  let at = signed.start;
  const before = certificate[at] === VERSION_TAG ? 3 : 2;
  for (let count = 0; count < before; count++) at = element(certificate, at).end;
  return certificate.subarray(at, element(certificate, at).end);
}

/** Where the content of the DER element at `at` starts and ends. */
function element(bytes: Buffer, at: number): { readonly start: number; readonly end: number } {
  const first = bytes.readUInt8(at + 1);
  const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
  const start = at + 2 + lengthBytes;
  return { start, end: start + (lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes)) };
}
