/** Certificates in secrets, as people save them. */
import assert from 'node:assert/strict';
import { createPrivateKey, generateKeyPairSync } from 'node:crypto';
import { describe, it } from 'node:test';
import { createSecureContext } from 'node:tls';
import { ownCertificate } from '../../../../../src/manager/state/certificates/own.ts';
import {
  certificateIdOf,
  certificateRecordOf,
  certificateStatusOf,
} from '../../../../../src/manager/state/certificates/sources.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { MemoryLog } from '../../../../support/fixtures/manager.ts';
import { aChain } from '../../controllers/certificates/chains.ts';

const HOST = 'shop.example.com';
const { leaf, intermediate, root, key } = await aChain([HOST, '*.apps.example.com', '192.0.2.7']);

function stored(chain: string | Buffer, separateKey?: string) {
  const log = new MemoryLog();
  const secret = (name: string, content: string | Buffer) => {
    const id = name as SecretId;
    const spec = { name, labels: {}, data: Buffer.from(content).toString('base64') };
    log.apply([{ kind: 'create', table: 'secret', object: { id, meta: NEW_META, spec } }]);
    return { id, name };
  };
  const keyFile = separateKey === undefined ? {} : { key: secret('key', separateKey) };
  return { view: log.store, source: { kind: 'secret' as const, chain: secret('crt', chain), ...keyFile } };
}

function read(chain: string | Buffer, separateKey?: string, host = HOST) {
  const { view, source } = stored(chain, separateKey);
  const result = ownCertificate(view, source, host);
  return result.ok ? result.value.record : result.reason;
}

describe('an own certificate', () => {
  const whole = leaf + intermediate + root + key;
  const forms: Readonly<Record<string, string | Buffer>> = {
    'one file': whole,
    'the key first and the chain reversed': key + root + intermediate + leaf,
    'CRLF and a byte order mark': `\ufeff${whole.replaceAll('\n', '\r\n')}`,
    'UTF-16': Buffer.from(`\ufeff${whole}`, 'utf16le'),
    'text between the blocks': whole.replaceAll('-----BEGIN', 'Bag Attributes\n  localKeyID: 01\n-----BEGIN'),
    indentation: whole.replaceAll('\n', '\n    '),
    'files joined without a newline': [leaf, intermediate, root, key].map((pem) => pem.trim()).join(''),
    'a repeated certificate': leaf + whole,
    'a SEC 1 key': leaf + intermediate + root + createPrivateKey(key).export({ type: 'sec1', format: 'pem' }),
  };
  for (const [name, content] of Object.entries(forms))
    it(`is read with ${name}`, () => {
      assert.deepEqual(read(content), { chainPem: leaf + intermediate + root, keyPem: key });
    });

  it('may have an RSA key in a second secret', async () => {
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const rsa = await aChain([HOST], { key: privateKey });
    const record = read(rsa.leaf, privateKey.export({ type: 'pkcs1', format: 'pem' }));
    assert.deepEqual(record, { chainPem: rsa.leaf, keyPem: rsa.key });
    createSecureContext({ cert: rsa.leaf, key: rsa.key });
  });

  it('covers its names, and one label under a wildcard', () => {
    const covers = (host: string): boolean => typeof read(whole, undefined, host) !== 'string';
    const covered = [HOST, 'a.apps.example.com', '*.apps.example.com', '192.0.2.7'];
    const others = ['apps.example.com', 'a.b.apps.example.com', '*.example.com', 'example.com'];
    assert.deepEqual([...covered, ...others].filter(covers), covered);
    assert.equal(
      read(whole, undefined, 'example.org'),
      'secret crt: the certificate is for shop.example.com, *.apps.example.com, 192.0.2.7, not for example.org',
    );
  });

  it('is refused with the reason', async () => {
    const encrypted = (type: 'pkcs8' | 'sec1'): string =>
      createPrivateKey(key).export({ type, format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' });
    const weak = generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey;
    const [nameless, client] = [await aChain([]), await aChain([HOST], { usage: 'clientAuth' })];
    const cases: readonly (readonly [chain: string, key: string, reason: RegExp])[] = [
      [leaf, client.key, /^secrets crt and key: the private key does not match the certificate$/],
      [leaf, encrypted('pkcs8'), /is encrypted; decrypt it/],
      [leaf, encrypted('sec1'), /is encrypted; decrypt it/],
      [key, leaf, /no certificate in PEM format/],
      [leaf, leaf, /no private key in PEM format/],
      [leaf, key + client.key, /more than one private key/],
      [leaf, key.slice(0, 100), /key is damaged or incomplete/],
      [leaf + intermediate.slice(0, 100), key, /certificate 2 of the chain is damaged/],
      [leaf, weak.export({ type: 'pkcs8', format: 'pem' }), /at least 2048 bits/],
      [nameless.leaf, nameless.key, /no subject alternative name; it needs shop.example.com/],
      [client.leaf, client.key, /not for servers/],
    ];
    for (const [chain, itsKey, reason] of cases) assert.match(read(chain, itsKey) as string, reason);
  });

  it('is parsed once, and shows its expiry but not its key', () => {
    const { view, source } = stored(leaf, key);
    const route = { scheme: 'https', host: HOST, certificate: source } as const;
    const id = certificateIdOf(route) ?? '';
    assert.equal(certificateRecordOf(view, id)?.keyPem, key);
    assert.equal(certificateRecordOf(view, id), certificateRecordOf(view, id));
    assert.deepEqual(certificateStatusOf(view, route), {
      source: 'secret',
      issuedBy: 'secret',
      notAfter: Date.UTC(2049, 0),
    });
  });
});
