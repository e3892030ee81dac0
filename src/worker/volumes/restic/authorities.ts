/** Gives restic the certificate authorities that the daemon trusts, wherever the system keeps them. */
import { hash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { trustedAuthorities } from '../../../outgoing/system-trust.ts';
import { hostFile, type Needs } from './confine.ts';
import type { Repository } from './repository.ts';

const BUNDLE = '/etc/authorities.pem';

/** The daemon's authorities are too large for the environment, so they go to a file in `directory`. */
export async function authorityNeeds(repository: Repository, directory: string): Promise<Needs> {
  if (!('url' in repository && repository.url.startsWith('s3:'))) return {};
  const [own, env] = [repository.credentials['CA_CERTIFICATE'], { SSL_CERT_FILE: BUNDLE }];
  if (own) return { env, files: { [BUNDLE]: own } };
  const bundle = trustedAuthorities().join('\n');
  const path = join(directory, `authorities-${hash('sha256', bundle).slice(0, 16)}.pem`);
  if (!existsSync(path)) {
    const temporary = `${path}.${randomUUID()}`;
    await writeFile(temporary, bundle, { flush: true });
    await rename(temporary, path);
  }
  return { env, mounts: [hostFile(path, BUNDLE)] };
}
