/** Certificates as other CAs issue them: with an intermediate, any kind of key and any period of validity. */
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { newKeys, P256, pemOf, x509 } from '../../../../support/other-x509.ts';

export interface ChainOptions {
  readonly key?: KeyObject;
  readonly notBefore?: number;
  readonly notAfter?: number;
  readonly usage?: 'serverAuth' | 'clientAuth';
}

export interface TestChain {
  readonly leaf: string;
  readonly intermediate: string;
  readonly root: string;
  readonly key: string;
}

export async function aChain(names: readonly string[], options: ChainOptions = {}): Promise<TestChain> {
  const { notBefore = 0, notAfter = Date.UTC(2049, 0), usage = 'serverAuth' } = options;
  const key = options.key ?? generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
  const [root, intermediate] = [await newKeys(), await newKeys()];
  const common = {
    notBefore: new Date(notBefore),
    notAfter: new Date(notAfter),
    signingAlgorithm: P256,
  };
  const authority = async (subject: string, { publicKey }: typeof root): Promise<string> =>
    pemOf(
      await x509.X509CertificateGenerator.create({
        ...common,
        subject,
        issuer: 'CN=root',
        publicKey,
        signingKey: root.privateKey,
        extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
      }),
    );
  const alternatives = names.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const);
  const leaf = await x509.X509CertificateGenerator.create({
    ...common,
    subject: 'CN=shop.example.com',
    issuer: 'CN=intermediate',
    publicKey: new x509.PublicKey(createPublicKey(key).export({ type: 'spki', format: 'der' })),
    signingKey: intermediate.privateKey,
    extensions: [
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage[usage]]),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(alternatives)]),
    ],
  });
  return {
    leaf: pemOf(leaf),
    intermediate: await authority('CN=intermediate', intermediate),
    root: await authority('CN=root', root),
    key: key.export({ type: 'pkcs8', format: 'pem' }),
  };
}
