/** Finds the credentials in the files that were sent with a task's project (ADR 100). */
import { join } from 'node:path/posix';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { failedPrecondition } from '../../../base/errors.ts';
import { indexValues, type ValueIndex } from '../../../model/access/value-search.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ContainerSpec, SecretSpec, TaskSpec } from '../../../model/spec.ts';
import { BUNDLE_BYTES_MAX, BUNDLE_ROOT, bundleOf } from '../../../model/stack/bundle.ts';
import { SENT_LABEL } from '../../../model/stack/sent-files.ts';
import { bundleEntries } from '../../../model/validation/bundle.ts';
import { fileCredentials } from '../../../stacks/plan/file-credentials.ts';

/** Of each file. With the next limit, it bounds how long a manager does nothing else. */
const SEARCHED_BYTES_MAX = 256 * 1024;
const FOUND_CHARACTERS_MAX = 2 ** 20;

export const isSent = ({ labels }: SecretSpec): boolean => Object.hasOwn(labels, SENT_LABEL);

export async function sentCredentials(
  spec: TaskSpec,
  specOf: (secretId: string) => SecretSpec,
): Promise<ValueIndex> {
  const values = new Set<string>();
  let size = 0;
  for (const container of containersOf(spec))
    for await (const found of credentialsByFile(container, specOf)) {
      for (const value of new Set(found).difference(values)) {
        values.add(value);
        size += value.length;
      }
      if (size > FOUND_CHARACTERS_MAX)
        throw failedPrecondition('its files have too many credentials to hide');
    }
  return indexValues([...values]);
}

async function* credentialsByFile(
  { secrets, mounts }: ContainerSpec,
  specOf: (secretId: string) => SecretSpec,
): AsyncGenerator<string[]> {
  const dataOf = (id: string): Buffer => Buffer.from(specOf(id).data, 'base64');
  for (const secret of secrets) {
    const { id, directory = '/', file } = secret;
    if (bundleOf(secret) !== null || !isSent(specOf(id))) continue;
    await setImmediate();
    yield credentialsIn(join(directory, file.name), file.mode, dataOf(id));
  }
  for (const [volume, parts] of Map.groupBy(secrets, bundleOf)) {
    if (volume === null) continue;
    const packed = Buffer.concat(parts.map(({ id }) => dataOf(id)));
    const bytes = await promisify(gunzip)(packed, { maxOutputLength: BUNDLE_BYTES_MAX });
    for (const { name, type, mode, data } of bundleEntries(bytes.toString())) {
      await setImmediate();
      if (type !== 'file') continue;
      const content = Buffer.from(data, 'latin1');
      const stored = join(BUNDLE_ROOT, name);
      for (const mount of mounts.filter(({ source }) => source === volume)) {
        const subpath = mount.volume?.subpath ?? BUNDLE_ROOT;
        if (`${stored}/`.startsWith(`${subpath}/`))
          yield credentialsIn(mount.target + stored.slice(subpath.length), mode, content);
      }
    }
  }
}

function credentialsIn(path: string, mode: number, content: Buffer): string[] {
  const start = content.subarray(0, SEARCHED_BYTES_MAX);
  return start.includes(0) ? [] : fileCredentials(path, mode, start.toString());
}
