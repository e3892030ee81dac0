/**
 * What an artifact holds: one file, or a tree. gzip is read by Node, zip by a library, and bzip2 and xz by the node's
 * own programs, which see only a stream.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { createGunzip } from 'node:zlib';
import { errorMessage, invalidArgument, type SwarmdError } from '../../../base/errors.ts';
import { maskUrl } from '../../../model/access/masks.ts';
import type { Artifact, ContainerSpec } from '../../../model/spec.ts';
import { outputOf } from '../../../system/archive-program.ts';
import { artifactName, unpacksByName } from '../../../model/workload/volumes.ts';
import { downloadName, isUrl, requireDigest } from './downloads.ts';
import { type Chunks, tarOf, zipEntries } from './entries.ts';

/** The most that one artifact may unpack to. */
export const UNPACKED_BYTES_MAX = 16 * 1024 ** 3;
const TAR_BLOCK = 512;

/** `read` starts from the beginning each time. Its errors are INVALID_ARGUMENT, and name the artifact. */
export type Content =
  | { readonly kind: 'file'; readonly name: string; readonly mode: number; read(): Chunks }
  /** A tree, as a tar archive. */
  | { readonly kind: 'tree'; read(): Chunks };

/** Where the artifacts of one container or process are. */
export interface ArtifactSources {
  readonly downloads: string;
  readonly taskId: string;
  readonly container: ContainerSpec;
  readonly configs: ReadonlyMap<string, Uint8Array>;
}

type Stored = string | Uint8Array;

const chunksOf = (stored: Stored): Readable =>
  typeof stored === 'string' ? createReadStream(stored) : Readable.from([stored]);

export async function contentOf(
  artifact: Artifact,
  sources: ArtifactSources,
  bytesMax: number = UNPACKED_BYTES_MAX,
): Promise<Content> {
  const stored = storedOf(artifact, sources);
  const found = typeof stored === 'string' ? await stat(stored).catch(() => null) : undefined;
  if (found === null)
    throw invalidArgument(
      `${maskUrl(artifact.source)} is not on this node; the task needs it as an artifact`,
    );
  const checked = (read: () => Chunks) => () => bounded(read(), artifact, bytesMax);
  if (found?.isDirectory() === true) {
    const args = ['--create', '--file=-', `--directory=${stored as string}`, '.'];
    return { kind: 'tree', read: checked(() => outputOf('tar', args, Readable.from([]))) };
  }
  if (artifact.sha256 !== undefined && !isUrl(artifact)) {
    const hash = createHash('sha256');
    await pipeline(chunksOf(stored), hash);
    requireDigest(maskUrl(artifact.source), artifact.sha256, hash.digest('hex'));
  }
  const name = artifactName(artifact);
  const format = formatOf(artifact, await headOf(chunksOf(stored)));
  if (format === null) {
    // Downloads and configs have no mode of their own, and may be the task's executable.
    const own = found === undefined || isUrl(artifact) ? 0o755 : found.mode & 0o777;
    const mode = artifact.executable === true ? own | 0o555 : own;
    return { kind: 'file', name, mode, read: checked(() => chunksOf(stored)) };
  }
  if (format === 'zip') return { kind: 'tree', read: checked(() => tarOf(zipEntries(stored))) };
  const read = checked(() => decompressed(format, chunksOf(stored)));
  if (format === 'tar' || isTarHeader(await headOf(read()))) return { kind: 'tree', read };
  return { kind: 'file', name: name.replace(/(?<=.)\.(?:gz|bz2|xz)$/i, ''), mode: 0o755, read };
}

function storedOf(artifact: Artifact, { downloads, taskId, container, configs }: ArtifactSources): Stored {
  const { source } = artifact;
  if (isUrl(artifact)) return join(downloads, downloadName(artifact, taskId));
  if (source.startsWith('file://')) return fileURLToPath(source);
  if (!source.startsWith('config:')) return source;
  const config = container.configs.find(({ name }) => `config:${name}` === source);
  return configs.get(config?.id ?? '') ?? new Uint8Array();
}

type Format = 'tar' | 'gzip' | 'bzip2' | 'xz' | 'zip';

/** Detected from the first bytes; null for a file that stays as it is. */
function formatOf(artifact: Artifact, head: Buffer): Format | null {
  if (artifact.unpack === false || artifact.executable === true) return null;
  const start = head.toString('latin1');
  if (start.startsWith('\x1f\x8b')) return 'gzip';
  if (start.startsWith('ustar', 257)) return 'tar';
  if (!unpacksByName(artifact)) return null;
  if (start.startsWith('BZh')) return 'bzip2';
  if (start.startsWith('\xfd7zXZ')) return 'xz';
  if (start.startsWith('PK')) return 'zip';
  throw unpackError(artifact, 'it is not in the format that its name says');
}

/** By its checksum, since the oldest format has no magic. An empty archive starts with zeros. */
function isTarHeader(head: Buffer): boolean {
  if (head.length < TAR_BLOCK) return false;
  const sum = head.reduce((total, byte, at) => total + (at >= 148 && at < 156 ? 0x20 : byte), 0);
  return Number.parseInt(head.toString('latin1', 148, 156), 8) === sum || head.every((byte) => byte === 0);
}

async function headOf(chunks: Chunks): Promise<Buffer> {
  let head = Buffer.alloc(0);
  for await (const chunk of chunks) {
    head = Buffer.concat([head, chunk]);
    if (head.length >= TAR_BLOCK) break;
  }
  return head.subarray(0, TAR_BLOCK);
}

function decompressed(format: Exclude<Format, 'zip'>, input: Readable): Chunks {
  if (format === 'tar') return input;
  if (format !== 'gzip') return outputOf(format, ['--decompress', '--stdout'], input);
  const output = createGunzip();
  // Errors reach the reader of the output.
  pipeline(input, output).catch(() => {});
  return output;
}

async function* bounded(chunks: Chunks, artifact: Artifact, bytesMax: number): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  try {
    for await (const chunk of chunks) {
      bytes += chunk.byteLength;
      if (bytes > bytesMax) throw new Error(`it has more than ${bytesMax} bytes`);
      yield chunk;
    }
  } catch (error) {
    throw unpackError(artifact, errorMessage(error));
  }
}

export function unpackError({ source }: Artifact, reason: string): SwarmdError {
  return invalidArgument(
    `${maskUrl(source)} cannot be unpacked (${reason}); give \`unpack: false\` to keep it as it is`,
  );
}

/** The path of a single file below the directory of artifacts. It is not normalized. */
export function filePlace({ target = '' }: Artifact, name: string): string {
  return target === '' || target.endsWith('/') ? join(target, name) : target;
}
