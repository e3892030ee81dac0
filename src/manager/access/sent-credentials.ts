/** Finds the credentials in the files that were sent with a task's project (ADR 100). */
import { join } from 'node:path/posix';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, gunzipSync } from 'node:zlib';
import { failedPrecondition } from '../../base/errors.ts';
import { indexValues, MASK, type ValueIndex } from '../../model/access/value-search.ts';
import { quotableSecretIdsOf, secretIdsOf } from '../../model/file-references.ts';
import type { Task } from '../../model/objects.ts';
import { volumeProviders } from '../../model/placement/sharing.ts';
import { containersOf } from '../../model/pod.ts';
import type { Mount, SecretSpec, TaskSpec } from '../../model/spec.ts';
import { BUNDLE_BYTES_MAX, BUNDLE_ROOT, bundleOf } from '../../model/stack/bundle.ts';
import { SENT_LABEL } from '../../model/stack/sent-files.ts';
import { bundleEntries } from '../../model/validation/bundle.ts';
import { isBindName } from '../../model/volumes/directories.ts';
import { fileCredentials } from '../../stacks/plan/file-credentials.ts';
import type { StateView } from '../state/view.ts';

/** Of each file. With the next limit, it bounds how long a manager does nothing else. */
const SEARCHED_BYTES_MAX = 256 * 1024;
const FOUND_CHARACTERS_MAX = 2 ** 20;
/** Of a task's unpacked files, where the search cannot pause. */
const AT_ONCE_BYTES_MAX = 2 * 2 ** 20;

export const isSent = ({ labels }: SecretSpec): boolean => Object.hasOwn(labels, SENT_LABEL);

type SpecOf = (secretId: string) => SecretSpec;

interface Bundle {
  readonly parts: readonly string[];
  readonly mounts: readonly Mount[];
}

const dataOf = ({ data }: SecretSpec): Buffer => Buffer.from(data, 'base64');

const WORD = /[\p{L}\p{N}]+/gu;
const TOKEN = new RegExp(`(?:${MASK}|\\S)+`, 'g');
/** A word is recognized by this much of either end, so also where it was cut. */
const WORD_END_LENGTH = 6;
/** A shorter word is not looked for inside others. */
const INNER_LENGTH_MIN = 4;

/** By the first secret, then by the ids of all: the tasks of a service share one search. */
const wordIndexes = new WeakMap<SecretSpec, Map<string, ReadonlySet<string> | null>>();

/** The task's own, and those of the tasks whose volumes it mounts. Null if one of those is gone. */
export function mountedSpecs(view: StateView, task: Task): TaskSpec[] | null {
  const tasks = new Set([task]);
  for (const { spec, providers = [] } of tasks)
    for (const { service, taskId } of providers) {
      if (!volumeProviders(spec).includes(service)) continue;
      const provider = view.get('task', taskId);
      if (provider === undefined) return null;
      tasks.add(provider);
    }
  return Array.from(tasks, ({ spec }) => spec);
}

/** For log lines, whose reader may also read them unmasked. It is a guess. */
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

/**
 * For a status, which reaches alerts too, so nothing is guessed: hides each word that a sent file has, and all text
 * if the files cannot be searched at once. Null if none was sent.
 */
export function sentWordsMask(view: StateView, task: Task): ((text: string) => string) | null {
  const find = (id: string): SecretSpec | undefined => view.get('secret', id)?.spec;
  const specs = mountedSpecs(view, task);
  if (specs === null || specs.flatMap(secretIdsOf).some((id) => find(id) === undefined)) return () => MASK;
  const specOf = find as SpecOf;
  const files = quotableSecretIdsOf(task.spec).filter((id) => isSent(specOf(id)));
  const bundles = specs.flatMap(bundlesOf).map(({ parts }) => parts);
  const ids = [...files, ...bundles.flat()];
  if (ids[0] === undefined) return null;
  const ends = wordIndexes.getOrInsert(specOf(ids[0]), new Map()).getOrInsertComputed(ids.join(), () =>
    wordEnds(
      files.map(specOf),
      bundles.map((parts) => parts.map(specOf)),
    ),
  );
  if (ends === null) return () => MASK;
  const isFound = (word: string): boolean => {
    for (let length = INNER_LENGTH_MIN; length <= WORD_END_LENGTH; length++)
      for (let at = 0; at + length <= word.length; at++)
        if (ends.has(word.slice(at, at + length))) return true;
    return ends.has(word);
  };
  const hide = (token: string): string =>
    token.replaceAll(MASK, ' ').toLowerCase().match(WORD)?.some(isFound) ? MASK : token;
  return (text) => text.replace(TOKEN, hide);
}

/** Null if the files are too large or cannot be read. */
function wordEnds(files: readonly SecretSpec[], bundles: readonly SecretSpec[][]): Set<string> | null {
  const contents = files.map(dataOf);
  let left = contents.reduce((rest, { length }) => rest - length, AT_ONCE_BYTES_MAX);
  if (left < 0) return null;
  try {
    for (const parts of bundles) {
      const bytes = gunzipSync(Buffer.concat(parts.map(dataOf)), { maxOutputLength: left });
      left -= bytes.length;
      for (const { data } of bundleEntries(bytes.toString())) contents.push(Buffer.from(data, 'latin1'));
    }
  } catch {
    return null;
  }
  const ends = new Set<string>();
  for (const [word] of contents.join('\n').toLowerCase().matchAll(WORD))
    ends.add(word.slice(0, WORD_END_LENGTH)).add(word.slice(-WORD_END_LENGTH));
  return ends;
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
    yield mounts.flatMap(({ source = '', target, volume }) => {
      const subpath = isBindName(source)
        ? join(BUNDLE_ROOT, volume?.subpath ?? '')
        : (volume?.subpath ?? BUNDLE_ROOT);
      if (type !== 'file' || !`${stored}/`.startsWith(`${subpath}/`)) return [];
      return credentialsIn(target + stored.slice(subpath.length), mode, Buffer.from(data, 'latin1'));
    });
  }
}

function credentialsIn(path: string, mode: number, content: Buffer): string[] {
  const start = content.subarray(0, SEARCHED_BYTES_MAX);
  return start.includes(0) ? [] : fileCredentials(path, mode, start.toString());
}
