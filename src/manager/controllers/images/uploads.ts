/**
 * Builds images from a client's files, with the rights of a followed commit (ADR 175).
 * Invariants:
 * - The leader stores nothing of a context: it asks the client for each piece when a node is ready for it.
 * - An archive ends only if it has the digest that it is named by, because later builds are reused by that digest.
 */
import { createHash } from 'node:crypto';
import { abortable } from '../../../base/abort.ts';
import {
  errorMessage,
  failedPrecondition,
  hasCode,
  invalidArgument,
  SwarmdError,
} from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import { buildLimits } from '../../../model/images/builds.ts';
import type { NamedImage } from '../../../model/images/resolve.ts';
import type {
  ArchivePiece,
  ArchivePlace,
  BuildProgress,
  BuildSession,
} from '../../../model/images/uploads.ts';
import { admitBuild } from '../../admission/builds.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { naming } from './names.ts';

/** Of all stacks, and of one. */
const UPLOADS_MAX = 64;
const STACK_UPLOADS_MAX = 4;
/** Below the idle timeouts of common proxies. */
const POLL_MS = 20_000;
/** A client that sends no piece for this long is gone. */
const PIECE_TIMEOUT_MS = 120_000;
/** The time for a client to fetch the end of the output. */
const DRAIN_MS = 2_000;
const OUTPUT_CHARACTERS_MAX = 2 ** 18;
/** Beside its content, a file takes a header, padding, and perhaps a record for its name. */
const ARCHIVE_BYTES_MAX = buildLimits.contextBytes + 2_048 * buildLimits.contextFiles;

/** One running `image.build`. */
class Upload {
  readonly stack: string;
  #output = '';
  #request: (ArchivePlace & PromiseWithResolvers<Uint8Array>) | undefined;
  #change = Promise.withResolvers<void>();
  #isOver = false;

  constructor(stack: string) {
    this.stack = stack;
  }

  print(text: string): void {
    this.#output = (this.#output + text).slice(-OUTPUT_CHARACTERS_MAX);
    this.#changed();
  }

  async *read(archive: string, parent: AbortSignal): AsyncGenerator<Uint8Array> {
    const hash = createHash('sha256');
    for (let offset = 0; ;) {
      // The node that made an earlier request has failed.
      this.#request?.reject(new SwarmdError('CANCELLED', 'another node builds now'));
      const request = { archive, offset, ...Promise.withResolvers<Uint8Array>() };
      this.#request = request;
      this.#changed();
      const signal = AbortSignal.any([parent, AbortSignal.timeout(PIECE_TIMEOUT_MS)]);
      const data = await abortable(signal, () => request.promise);
      if (data.length === 0) break;
      offset += data.length;
      if (offset > ARCHIVE_BYTES_MAX) throw new SwarmdError('COMPOSE', 'the context is too large');
      hash.update(data);
      yield data;
    }
    if (hash.digest('hex') !== archive)
      throw new SwarmdError('COMPOSE', 'the context does not have its digest');
  }

  async feed(piece: ArchivePiece | undefined, signal: AbortSignal): Promise<BuildProgress> {
    const request = this.#request;
    if (piece !== undefined && request?.archive === piece.archive && request.offset === piece.offset) {
      this.#request = undefined;
      request.resolve(Buffer.from(piece.data, 'base64'));
    }
    await this.#until(
      () => this.#isOver || this.#output !== '' || this.#request !== undefined,
      POLL_MS,
      signal,
    );
    const output = this.#output;
    this.#output = '';
    this.#changed();
    if (this.#request === undefined) return { output };
    return { output, wanted: { archive: this.#request.archive, offset: this.#request.offset } };
  }

  async end(signal: AbortSignal): Promise<void> {
    this.#isOver = true;
    this.#request?.reject(new SwarmdError('CANCELLED', 'the build has ended'));
    this.#request = undefined;
    this.#changed();
    await this.#until(() => this.#output === '', DRAIN_MS, signal);
  }

  #changed(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }

  /** Never rejects. */
  async #until(holds: () => boolean, limitMs: number, parent: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([parent, AbortSignal.timeout(limitMs)]);
    while (!holds() && !signal.aborted) await abortable(signal, () => this.#change.promise).catch(() => {});
  }
}

const uploads = new Map<string, Upload>();
const keyOf = ({ stack, id }: BuildSession): string => JSON.stringify([stack, id]);

/** `image.build`. */
export async function buildUploaded(
  context: FollowContext,
  params: ApiParams<'image.build'>,
  signal: AbortSignal,
): Promise<readonly NamedImage[]> {
  const { stack, builds, registryAuths } = params;
  const rights = admitBuild(context.view, context.caller, stack);
  if (uploads.has(keyOf(params))) throw invalidArgument('a build with this id is running');
  const own = [...uploads.values()].filter((one) => one.stack === stack);
  if (uploads.size >= UPLOADS_MAX || own.length >= STACK_UPLOADS_MAX)
    throw new SwarmdError('RESOURCE_EXHAUSTED', 'too many commands are building; try again later');
  const upload = new Upload(stack);
  uploads.set(keyOf(params), upload);
  try {
    const { buildOnNodes } = await import('./builds.ts');
    const request = {
      rights,
      builds,
      registryAuths,
      masked: [],
      isForced: false,
      isUploaded: true,
      readContext: (archive: string) => upload.read(archive, signal),
      onOutput: (text: string) => upload.print(text),
    };
    const built = await buildOnNodes(context, request, signal).catch((error: unknown) => {
      // To a client, UNAVAILABLE means that the leader was lost.
      throw hasCode(error, 'UNAVAILABLE') ? failedPrecondition(errorMessage(error)) : error;
    });
    if (params.isOneOff === true) return built;
    const images = new Map(built.flatMap(({ id, names }) => names.map((name) => [name, id] as const)));
    const { isConfined } = rights;
    await commitLatest(
      context,
      () => naming(context.view, { stack, images, takes: 'never', isConfined }, context.nowMs()),
      signal,
    );
    return built;
  } finally {
    await upload.end(signal);
    uploads.delete(keyOf(params));
  }
}

/** `image.feed`. The result is empty at once if the build has not begun yet, or has ended. */
export async function feedUpload(
  _context: unknown,
  params: ApiParams<'image.feed'>,
  signal: AbortSignal,
): Promise<BuildProgress> {
  return (await uploads.get(keyOf(params))?.feed(params.piece, signal)) ?? { output: '' };
}
