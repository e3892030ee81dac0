/** Certificates that users keep in secrets. A pair of secrets is parsed once for as long as the store holds it. */
import { Buffer } from 'node:buffer';
import { type Result, refuse } from '../../../base/result.ts';
import type { Secret } from '../../../model/objects.ts';
import type { CertificateSource } from '../../../model/routes/route.ts';
import type { StateView } from '../view.ts';
import { hostProblem, type KeyedChain, readKeyedChain } from './pem.ts';

export type OwnSource = Extract<CertificateSource, { readonly kind: 'secret' }>;

const parsed = new WeakMap<Secret, WeakMap<Secret, Result<KeyedChain>>>();

function textOf({ spec }: Secret): string {
  const bytes = Buffer.from(spec.data, 'base64');
  // Windows PowerShell redirects output as UTF-16.
  return bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8');
}

/** `key` is `chain` if one secret holds both. */
export function readSecrets(chain: Secret, key: Secret): Result<KeyedChain> {
  const byKey = parsed.getOrInsertComputed(chain, () => new WeakMap<Secret, Result<KeyedChain>>());
  return byKey.getOrInsertComputed(key, () => readKeyedChain(textOf(chain), textOf(key)));
}

/** The certificate for `host` in the secrets of `source`, or why they cannot be used. An expired one is not refused. */
export function ownCertificate(
  view: Pick<StateView, 'get'>,
  source: OwnSource,
  host: string,
): Result<KeyedChain> {
  const { chain: chainFile, key: keyFile = chainFile } = source;
  const [chain, key] = [view.get('secret', chainFile.id), view.get('secret', keyFile.id)];
  if (chain === undefined) return refuse(`secret ${chainFile.name} not found`);
  if (key === undefined) return refuse(`secret ${keyFile.name} not found`);
  const result = readSecrets(chain, key);
  const problem = result.ok ? hostProblem(result.value, host) : result.reason;
  if (problem === null) return result;
  const names = chain === key ? `secret ${chainFile.name}` : `secrets ${chainFile.name} and ${keyFile.name}`;
  return refuse(`${names}: ${problem}`);
}
