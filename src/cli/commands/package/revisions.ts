/**
 * Revision history of installed packages. Each revision is a config of the stack that holds the package and its option
 * values, except secrets.
 *
 * Invariant: a revision is written before it is deployed, under a unique name, so only one concurrent writer succeeds.
 */
import { SwarmdError } from '../../../base/errors.ts';
import { isNewerDataError, rejectNewerFormat } from '../../../base/stored-format.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { type OptionValues, type Package, readPackage } from '../../../compose/package/package.ts';
import type { ApiConnection } from '../../context.ts';
import { listConfigs } from '../../connection/lookup.ts';

/** Revisions kept per installation; the oldest is removed first. */
export const REVISIONS_MAX = 10;
/** Maximum length of an installation's name, which leaves room for the suffixes of its revisions and secrets. */
export const STACK_NAME_MAX = 40;

const REVISION_FORMAT = 1;

const LABELS = {
  name: 'swarmd.package',
  version: 'swarmd.package.version',
  number: 'swarmd.package.revision',
} as const;

export interface Revision {
  /** Id of the config that stores the revision. */
  readonly id: string;
  readonly stack: string;
  /** Starts at 1. */
  readonly number: number;
  readonly name: string;
  readonly version: string;
  /** Creation time, in Unix milliseconds. */
  readonly at: number;
}

/** A package and the option values that the user set. */
export interface Release {
  readonly from: Package;
  readonly values: OptionValues;
}

/** The revisions of `stack`, or of all stacks if it is null, oldest first. */
export async function listRevisions(
  api: ApiConnection,
  stack: string | null,
  signal: AbortSignal,
): Promise<Revision[]> {
  return (await listConfigs(api, stack, signal))
    .map(({ id, meta, spec: { labels } }) => ({
      id,
      stack: labels[STACK_LABEL] ?? '',
      number: Number(labels[LABELS.number]),
      name: labels[LABELS.name] ?? '',
      version: labels[LABELS.version] ?? '',
      at: meta.createdAt,
    }))
    .filter(({ number }) => Number.isInteger(number))
    .sort((a, b) => a.number - b.number);
}

/** Throws CORRUPT if the config has a revision's labels but no valid package. */
export async function readRevision(
  api: ApiConnection,
  { id }: Revision,
  signal: AbortSignal,
): Promise<Release> {
  const { spec } = await api.call('config.inspect', { ref: id }, { signal });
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

/** The option values that are stored in a revision: all except secrets. */
export function publicValues({ from, values }: Release): Readonly<Record<string, string>> {
  return Object.fromEntries([...values].filter(([name]) => from.options.get(name)?.type !== 'secret'));
}

/** Stores a revision and returns its config's id. Throws CONFLICT if that number already exists. */
export async function writeRevision(
  api: ApiConnection,
  stack: string,
  number: number,
  release: Release,
  signal: AbortSignal,
): Promise<string> {
  const { file, text, name, version } = release.from;
  const spec = {
    name: `${stack}.revision.${number}`,
    labels: {
      [STACK_LABEL]: stack,
      [LABELS.name]: name,
      [LABELS.version]: version,
      [LABELS.number]: String(number),
    },
    data: Buffer.from(
      JSON.stringify({ format: REVISION_FORMAT, file, text, values: publicValues(release) }),
    ).toString('base64'),
  };
  try {
    return (await api.call('config.create', { spec }, { signal })).id;
  } catch (cause) {
    if (!(cause instanceof SwarmdError) || cause.code !== 'ALREADY_EXISTS') throw cause;
    throw new SwarmdError(
      'CONFLICT',
      `${stack} was modified concurrently; see swarmd package history ${stack}`,
      { cause },
    );
  }
}
