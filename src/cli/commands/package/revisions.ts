/**
 * What the cluster remembers of an installed package: a config of its stack for each revision, with the package and the
 * options that were given, but for secrets.
 *
 * Invariant: a revision is written before it is deployed, under a name that only one writer can get.
 */
import { SwarmdError } from '../../../base/errors.ts';
import { isNewerDataError, rejectNewerFormat } from '../../../base/stored-format.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { type OptionValues, type Package, readPackage } from '../../../compose/package/package.ts';
import type { ApiConnection } from '../../context.ts';
import { listConfigs } from '../../connection/lookup.ts';

/** Revisions that are kept of one installation; the oldest goes first. */
export const REVISIONS_MAX = 10;
/** Characters of the name of an installation at most: those of its revisions and secrets are longer. */
export const STACK_NAME_MAX = 40;

const REVISION_FORMAT = 1;

const LABELS = {
  name: 'swarmd.package',
  version: 'swarmd.package.version',
  number: 'swarmd.package.revision',
} as const;

export interface Revision {
  /** Of its config. */
  readonly id: string;
  readonly stack: string;
  /** From 1. */
  readonly number: number;
  readonly name: string;
  readonly version: string;
  /** Wall-clock milliseconds. */
  readonly at: number;
}

/** A package with the options that were given. */
export interface Release {
  readonly from: Package;
  readonly values: OptionValues;
}

/** The revisions of a stack, or of all, the oldest first. */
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

/** Throws CORRUPT for a config that only looks like a revision. */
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
      `config ${spec.name} holds no package; remove it: swarmd config rm ${spec.name}`,
      { cause },
    );
  }
}

/** The values that are written down: all but those of secrets. */
export function publicValues({ from, values }: Release): Readonly<Record<string, string>> {
  return Object.fromEntries([...values].filter(([name]) => from.options.get(name)?.type !== 'secret'));
}

/** Returns the id of its config. Throws CONFLICT where somebody else has written that number. */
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
      `somebody else changed ${stack} at the same moment; see swarmd package history ${stack}`,
      { cause },
    );
  }
}
