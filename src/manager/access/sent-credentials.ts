/** Finds the credentials in the files that were sent with a task's project (ADR 100). */
import { join } from 'node:path/posix';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, gunzipSync } from 'node:zlib';
import { failedPrecondition } from '../../base/errors.ts';
import { indexValues, type ValueIndex } from '../../model/access/value-search.ts';
import { containersOf } from '../../model/pod.ts';
import type { Mount, SecretSpec, TaskSpec } from '../../model/spec.ts';
import { BUNDLE_BYTES_MAX, BUNDLE_ROOT, bundleOf } from '../../model/stack/bundle.ts';
import { SENT_LABEL } from '../../model/stack/sent-files.ts';
import { bundleEntries } from '../../model/validation/bundle.ts';
import { fileCredentials } from '../../stacks/plan/file-credentials.ts';

/** Of each file. With the next limit, it bounds how long a manager does nothing else. */
const SEARCHED_BYTES_MAX = 256 * 1024;
const FOUND_CHARACTERS_MAX = 2 ** 20;
/** Of a task's unpacked bundles, where the search cannot pause. */
const AT_ONCE_BYTES_MAX = 2 * 2 ** 20;

export const isSent = ({ labels }: SecretSpec): boolean => Object.hasOwn(labels, SENT_LABEL);

type SpecOf = (secretId: string) => SecretSpec;

interface Bundle {
  readonly parts: readonly string[];
  readonly mounts: readonly Mount[];
}

const dataOf = ({ data }: SecretSpec): Buffer => Buffer.from(data, 'base64');

/** By the first part, then by all parts and their mounts: the tasks of a service share one search. */
const bundleIndexes = new WeakMap<SecretSpec, Map<string, ValueIndex | null>>();

export async function sentCredentials(spec: TaskSpec, specOf: SpecOf): Promise<ValueIndex> {
  const values = new Set<string>();
  let size = 0;
  for await (const found of credentialsByFile(spec, specOf)) {
    for (const value of new Set(found).difference(values)) {
      values.add(value);
      size += value.length;
    }
    if (size > FOUND_CHARACTERS_MAX) throw failedPrecondition('its files have too many credentials to hide');
    await setImmediate();
  }
  return indexValues([...values]);
}

/** Those in bundles, for a status, which must not wait. Null if the bundles are too large or cannot be read. */
export function bundledCredentials(
  spec: TaskSpec,
  find: (secretId: string) => SecretSpec | undefined,
): ValueIndex | null {
  const bundles = bundlesOf(spec);
  if (bundles.length === 0) return indexValues([]);
  const first = find(bundles[0]?.parts[0] ?? '');
  if (first === undefined) return null;
  return bundleIndexes.getOrInsert(first, new Map()).getOrInsertComputed(JSON.stringify(bundles), () => {
    let left = AT_ONCE_BYTES_MAX;
    try {
      const values = bundles.flatMap(({ parts, mounts }) => {
        const packed = Buffer.concat(parts.flatMap((id) => find(id) ?? []).map(dataOf));
        const bytes = gunzipSync(packed, { maxOutputLength: left });
        left -= bytes.length;
        return [...credentialsInBundle(bytes, mounts)].flat();
      });
      const size = values.reduce((sum, { length }) => sum + length, 0);
      return size > FOUND_CHARACTERS_MAX ? null : indexValues(values);
    } catch {
      return null;
    }
  });
}

function bundlesOf(spec: TaskSpec): Bundle[] {
  if (spec.runtime !== 'docker') return [];
  return containersOf(spec).flatMap(({ secrets, mounts }) =>
    [...Map.groupBy(secrets, bundleOf)].flatMap(([volume, parts]) =>
      volume === null
        ? []
        : { parts: parts.map(({ id }) => id), mounts: mounts.filter(({ source }) => source === volume) },
    ),
  );
}

async function* credentialsByFile(spec: TaskSpec, specOf: SpecOf): AsyncGenerator<string[]> {
  for (const secret of containersOf(spec).flatMap(({ secrets }) => secrets)) {
    const { id, directory = '/', file } = secret;
    if (bundleOf(secret) === null && isSent(specOf(id)))
      yield credentialsIn(join(directory, file.name), file.mode, dataOf(specOf(id)));
  }
  for (const { parts, mounts } of bundlesOf(spec)) {
    const packed = Buffer.concat(parts.map(specOf).map(dataOf));
    yield* credentialsInBundle(
      await promisify(gunzip)(packed, { maxOutputLength: BUNDLE_BYTES_MAX }),
      mounts,
    );
  }
}

function* credentialsInBundle(bytes: Buffer, mounts: readonly Mount[]): Generator<string[]> {
  for (const { name, type, mode, data } of bundleEntries(bytes.toString())) {
    const stored = join(BUNDLE_ROOT, name);
    yield mounts.flatMap(({ target, volume }) => {
      const subpath = volume?.subpath ?? BUNDLE_ROOT;
      if (type !== 'file' || !`${stored}/`.startsWith(`${subpath}/`)) return [];
      return credentialsIn(target + stored.slice(subpath.length), mode, Buffer.from(data, 'latin1'));
    });
  }
}

function credentialsIn(path: string, mode: number, content: Buffer): string[] {
  const start = content.subarray(0, SEARCHED_BYTES_MAX);
  return start.includes(0) ? [] : fileCredentials(path, mode, start.toString());
}
