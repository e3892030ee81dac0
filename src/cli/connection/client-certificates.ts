/** The directory of certificates that `swarmd api-cert` writes. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SwarmdError } from '../../base/errors.ts';
import type { ClientCertificates } from '../../http/client.ts';

/**
 * Reads ca.pem, and cert.pem and key.pem unless both are absent, as for a client with a token. `source` is the setting
 * that named the directory, for the error message.
 */
export function readClientCertificates(directory: string, source: string): ClientCertificates {
  const read = (file: string): string => {
    const path = join(directory, file);
    try {
      return readFileSync(path, 'utf8');
    } catch (cause) {
      throw new SwarmdError('INVALID_ARGUMENT', `${source}: cannot read ${path}`, { cause });
    }
  };
  if (!['cert.pem', 'key.pem'].some((file) => existsSync(join(directory, file))))
    return { ca: read('ca.pem') };
  return { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem') };
}
