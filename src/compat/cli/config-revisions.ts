/**
 * Revisions of packages as 0.1.0 stores them: each is a config `STACK.revision.N` with the package and its options.
 * They are written while the managers do not store stacks. A package that has some also gets a copy of each later
 * revision, or else the command line of 0.1.0 would upgrade from outdated options and undo the newer ones.
 *
 * Invariant: a revision that is no copy is written before it is deployed, under a unique name, so only one concurrent writer succeeds.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import { isNewerDataError, rejectNewerFormat } from '../../base/stored-format.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { type Package, readPackage } from '../../stacks/compose/package/package.ts';
import { REVISIONS_MAX } from '../../model/stack/limits.ts';
import type { ApiConnection } from '../../cli/context.ts';
import { listConfigs } from '../../cli/connection/lookup.ts';
import { isRejection } from './deploy.ts';
import {
  type Installation,
  type Release,
  type Revision,
  storedRelease,
} from '../../stacks/compose/package/release.ts';

const REVISION_FORMAT = 1;

const LABELS = {
  name: 'swarmd.package',
  version: 'swarmd.package.version',
  number: 'swarmd.package.revision',
  copyOf: 'swarmd.package.copy-of',
} as const;

/** The revisions of `stack`, or of all stacks if it is null, oldest first. */
export async function listConfigRevisions(api: ApiConnection, stack: string | null): Promise<Revision[]> {
  return (await listConfigs(api, stack))
    .map(({ id, meta, spec: { labels } }) => ({
      configId: id,
      stack: labels[STACK_LABEL] ?? '',
      number: Number(labels[LABELS.number]),
      name: labels[LABELS.name] ?? '',
      version: labels[LABELS.version] ?? '',
      at: meta.createdAt,
      ...(labels[LABELS.copyOf] === undefined ? {} : { stackRevision: Number(labels[LABELS.copyOf]) }),
    }))
    .filter(({ number }) => Number.isInteger(number))
    .sort((a, b) => a.number - b.number);
}

/** Throws CORRUPT if the config has a revision's labels but no valid package. */
export async function readConfigRevision(api: ApiConnection, id: string): Promise<Release> {
  const { spec } = await api.call('config.inspect', { ref: id });
  try {
    const document: unknown = JSON.parse(Buffer.from(spec.data, 'base64').toString());
    rejectNewerFormat(`config ${spec.name}`, document, REVISION_FORMAT);
    const { file, text, values } = document as Package & { values: Record<string, string> };
    return { from: readPackage(file, text), values: new Map(Object.entries(values)) };
  } catch (cause) {
    if (isNewerDataError(cause)) throw cause;
    throw new SwarmdError(
      'CORRUPT',
      `config ${spec.name} does not contain a valid package; remove it: swarmd config rm ${spec.name}`,
      { cause },
    );
  }
}

/** Stores a revision and returns its config's id. Throws CONFLICT if that number already exists. */
async function writeRevision(
  api: ApiConnection,
  stack: string,
  number: number,
  release: Release,
  copyOf?: number,
): Promise<string> {
  const { file, text, name, version, values } = storedRelease(release);
  const spec = {
    name: `${stack}.revision.${number}`,
    labels: {
      [STACK_LABEL]: stack,
      [LABELS.name]: name,
      [LABELS.version]: version,
      [LABELS.number]: String(number),
      ...(copyOf === undefined ? {} : { [LABELS.copyOf]: String(copyOf) }),
    },
    data: Buffer.from(JSON.stringify({ format: REVISION_FORMAT, file, text, values })).toString('base64'),
  };
  try {
    return (await api.call('config.create', { spec })).id;
  } catch (cause) {
    if (!(cause instanceof SwarmdError) || cause.code !== 'ALREADY_EXISTS') throw cause;
    throw new SwarmdError(
      'CONFLICT',
      `${stack} was modified concurrently; see swarmd package history ${stack}`,
      { cause },
    );
  }
}

function isCurrent({ from, values }: Release, current: Release | undefined): boolean {
  return (
    current?.from.text === from.text && deepEqual(storedRelease(current).values, Object.fromEntries(values))
  );
}

/**
 * Records `release` as the next revision, unless it equals the current one, and runs `work`. The revision is removed
 * again if the deployment is rejected.
 */
export async function asConfigRevision<T>(
  api: ApiConnection,
  { stack, revisions, current }: Installation,
  release: Release,
  work: () => Promise<T>,
): Promise<T> {
  if (isCurrent(release, current)) return await work();
  const number = (revisions.at(-1)?.number ?? 0) + 1;
  const id = await writeRevision(api, stack, number, release);
  const done = await work().catch(async (error: unknown) => {
    if (isRejection(error)) await api.call('config.remove', { ref: id });
    throw error;
  });
  await removeOldestConfigs(api, revisions, number);
  return done;
}

/** Copies the stack's new revision to a config, if earlier revisions of the package are configs. */
export async function copyToConfig(
  api: ApiConnection,
  { stack, revisions, current }: Installation,
  release: Release,
  stackRevision: number,
): Promise<void> {
  if (isCurrent(release, current) || revisions.every(({ configId }) => configId === undefined)) return;
  const number = (revisions.at(-1)?.number ?? 0) + 1;
  await writeRevision(api, stack, number, release, stackRevision);
  await removeOldestConfigs(api, revisions, number);
}

/** Removes the configs of those of `revisions` that the revision `latest` has pushed out of the history. */
async function removeOldestConfigs(
  api: ApiConnection,
  revisions: readonly Revision[],
  latest: number,
): Promise<void> {
  for (const { configId, number } of revisions)
    if (configId !== undefined && number <= latest - REVISIONS_MAX)
      await api.call('config.remove', { ref: configId });
}
