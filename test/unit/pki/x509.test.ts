/** Our encoding of certificates and requests, against an independent implementation. */
import assert from 'node:assert/strict';
import { createPublicKey, KeyObject, X509Certificate } from 'node:crypto';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { issueApiCertificate } from '../../../src/pki/api-certificate.ts';
import {
  createCertificateAuthority,
  crossSign,
  issueNodeCertificate,
} from '../../../src/pki/certificate-authority.ts';
import { decode, encode, toPem } from '../../../src/pki/der.ts';
import { generatePrivateKey } from '../../../src/pki/key-pair.ts';
import { verifyNodeCertificate } from '../../../src/pki/node-certificate.ts';
import { createHostRequest, createRouteAuthority } from '../../../src/pki/route-authority.ts';
import { createSigningRequest, readSigningRequest } from '../../../src/pki/signing-request.ts';
import { attributeOf } from '../../../src/pki/x509.ts';
import { newKeys, P256, pemOf, x509 } from '../../support/other-x509.ts';

const nowMs = Date.UTC(2026, 5, 1);
const authority = await createCertificateAuthority({ clusterId: 'c1', nowMs });
const node = { nodeId: 'n1', role: 'worker', clusterId: 'c1', nowMs } as const;
const csrPem = await createSigningRequest(await generatePrivateKey());
const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags;
const encodings = (extensions) => [...extensions].map(({ rawData }) => Buffer.from(rawData).toString('hex'));

async function otherRoot(name, extensions = [], algorithm = P256) {
  const keys = await newKeys(algorithm);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name,
    keys,
    notBefore: new Date(0),
    notAfter: new Date(Date.UTC(2080, 0)),
    signingAlgorithm: P256,
    extensions: [new x509.BasicConstraintsExtension(true, undefined, true), ...extensions],
  });
  const privateKeyPem = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { certificatePem: pemOf(certificate), privateKeyPem };
}

it('writes the extensions of roots and of a node byte for byte as the library does', async () => {
  const root = new x509.X509Certificate(authority.certificatePem);
  const routes = new x509.X509Certificate((await createRouteAuthority('c1', nowMs)).certificatePem);
  const leaf = new x509.X509Certificate((await issueNodeCertificate(authority, { ...node, csrPem })).value);
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  for (const [certificate, issuer, subject, ...extensions] of [
    [
      root,
      root,
      'CN=swarm-ca, O=c1',
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
    ],
    [
      routes,
      routes,
      'CN=swarmd routes c1',
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(keyCertSign, true),
    ],
    [
      leaf,
      root,
      'CN=n1, OU=swarm-worker, O=c1',
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
      new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: 'n1' }]),
    ],
  ]) {
    extensions.push(await x509.SubjectKeyIdentifierExtension.create(certificate.publicKey));
    if (issuer !== certificate)
      extensions.push(await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey));
    assert.deepEqual(encodings(certificate.extensions), encodings(extensions), subject);
    assert.deepEqual([certificate.subject, certificate.issuer], [subject, issuer.subject]);
    assert.ok(await certificate.verify({ publicKey: issuer.publicKey, signatureOnly: true }));
  }
});

it('writes names and addresses of both families, and dates on both sides of 2050', async () => {
  const late = await createCertificateAuthority({ clusterId: 'c1', nowMs: Date.UTC(2049, 11, 1) });
  const hosts = ['*.example.com', '0.0.0.1', '::1', '2001:db8::2'];
  const request = { name: 'Zoë', unit: 'api', hosts, nowMs: Date.UTC(2049, 11, 31, 1), ttlMs: 86_400_000 };
  const certificate = new X509Certificate((await issueApiCertificate(late, request)).certificatePem);
  assert.equal(certificate.subject, 'CN=Zoë\nOU=api');
  assert.equal(
    certificate.subjectAltName,
    'DNS:*.example.com, IP Address:0.0.0.1, IP Address:0:0:0:0:0:0:0:1, IP Address:2001:DB8:0:0:0:0:0:2',
  );
  assert.deepEqual(
    [certificate.validFromDate, certificate.validToDate],
    [new Date(Date.UTC(2049, 11, 31)), new Date(Date.UTC(2050, 0, 1, 1))],
  );
});

it("exchanges requests with the library, which is the releases' too", async () => {
  for (const host of ['shop.example.com', `${'a'.repeat(63)}.example.com`]) {
    const ours = new x509.Pkcs10CertificateRequest(await createHostRequest(await generatePrivateKey(), host));
    assert.ok(await ours.verify());
    assert.equal(ours.subject, host.length > 64 ? '' : `CN=${host}`);
    const names = new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: host }]);
    assert.deepEqual(encodings(ours.extensions), encodings([names]));
  }
  assert.ok(await new x509.Pkcs10CertificateRequest(csrPem).verify());
  const request = async (keys: CryptoKeyPair) =>
    pemOf(
      await x509.Pkcs10CertificateRequestGenerator.create({ name: 'CN=a', keys, signingAlgorithm: P256 }),
    );
  const keys = await newKeys();
  const spki = Buffer.from(await crypto.subtle.exportKey('spki', keys.publicKey));
  assert.deepEqual(await readSigningRequest(await request(keys)), { ok: true, value: spki });
  const other = await request(await newKeys({ name: 'ECDSA', namedCurve: 'P-384' }));
  assert.match((await readSigningRequest(other)).reason, /not for an ECDSA P-256 key/);
});

it('takes no other key from a request with any byte changed or missing', async () => {
  const der = Buffer.from(csrPem.replaceAll(/-----[^-]+-----/g, ''), 'base64');
  const { value: key } = await readSigningRequest(csrPem);
  assert.equal(createPublicKey({ key, format: 'der', type: 'spki' }).asymmetricKeyType, 'ec');
  for (const [at, byte] of der.entries()) {
    const cut = await readSigningRequest(toPem('CERTIFICATE REQUEST', der.subarray(0, at)));
    assert.equal(cut.ok, false, `cut at ${at}`);
    for (const other of [byte ^ 1, byte ^ 0x80]) {
      const read = await readSigningRequest(toPem('CERTIFICATE REQUEST', Buffer.from(der.with(at, other))));
      assert.equal(read.ok, false, `byte ${at}`);
    }
  }
});

it('reads the values that it writes, at every size of the length', async () => {
  const length = fc.oneof(fc.nat(300), fc.integer({ min: 65_530, max: 65_540 }));
  await fc.assert(
    fc.property(fc.array(length, { maxLength: 3 }), (lengths) => {
      const contents = lengths.map((one) => Buffer.alloc(one, 7));
      const values = decode(Buffer.concat(contents.map((content) => encode(4, content))));
      assert.deepEqual(
        values.map(({ content }) => content),
        contents,
      );
    }),
  );
});

it('chains to a given root, whatever the encoding of its name and the id of its key', async () => {
  const name = [{ C: ['DE'] }, { CN: [{ bmpString: 'Wurzel' }] }, { O: [{ printableString: 'c1' }] }];
  const next = await otherRoot(name, [new x509.SubjectKeyIdentifierExtension('0102030405')]);
  const crossSignedPem = await crossSign(authority, next, nowMs, 'c1');
  const { value } = await issueNodeCertificate({ ...next, crossSignedPem }, { ...node, csrPem });
  for (const { certificatePem } of [authority, next])
    assert.equal(verifyNodeCertificate(value, certificatePem, nowMs).ok, true);
});

it('refuses a given root with which no node could be certified', async () => {
  const large = await otherRoot('O=c1', [], { name: 'ECDSA', namedCurve: 'P-384' });
  await assert.rejects(
    crossSign(authority, large, nowMs, 'c1'),
    /its key must be an ECDSA key on the curve P-256/,
  );
  await assert.rejects(
    crossSign(authority, await otherRoot('O=c1, O=c2'), nowMs, 'c1'),
    /this cluster alone/,
  );
});

it('finds no attribute inside the value of another', async () => {
  for (const name of ['x\nO=c1', 'x + O=c1', 'x\\ + O=c1', 'x, O=c1']) {
    const { certificatePem } = await issueApiCertificate(authority, {
      name,
      unit: 'api',
      hosts: null,
      nowMs,
    });
    const certificate = new X509Certificate(certificatePem);
    assert.deepEqual([attributeOf(certificate, 'O'), attributeOf(certificate, 'OU')], [undefined, 'api']);
  }
});
