/** The engine's part in cluster images. Archives are streamed in both directions, so this speaks HTTP itself. */
import { type IncomingMessage, request } from 'node:http';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../model/images/reference.ts';
import { tarEntries } from '../runtime/artifacts/entries.ts';
import { ENGINE_SLOW_CALL_MS, engineAddress } from '../runtime/docker/engine.ts';
import { engineOutage } from '../runtime/docker/errors.ts';
import { pullFailure, withTag } from '../runtime/docker/image.ts';

/** An engine says nothing while it prepares an export or unpacks layers. */
const ARCHIVE_SILENCE_MS = 30 * 60_000;

export interface EngineImage {
  /** The digest of the config in the classic store, and of the manifest in the containerd store. */
  readonly id: string;
  readonly layers: readonly string[];
  readonly sizeBytes: number;
}

export interface ImageEngine {
  /** Null if the engine has no such image. */
  inspect(image: string, signal: AbortSignal): Promise<EngineImage | null>;
  save(id: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  load(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  tag(id: string, tag: string, signal: AbortSignal): Promise<void>;
  /** The tags of cluster images. */
  tags(signal: AbortSignal): Promise<string[]>;
  /** Removes a tag, and the image if it has no other. Fails while a container uses it. */
  untag(tag: string, signal: AbortSignal): Promise<void>;
}

async function sendTo(
  host: string,
  method: string,
  path: string,
  signal: AbortSignal,
  body?: AsyncIterable<Uint8Array>,
  bodyType = 'application/x-tar',
): Promise<IncomingMessage> {
  const { socketPath, host: hostname, port } = engineAddress(host);
  const timeout = /^\/images\/(get|load)\?/.test(path) ? ARCHIVE_SILENCE_MS : ENGINE_SLOW_CALL_MS;
  const headers = { connection: 'keep-alive', ...(body && { 'content-type': bodyType }) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const options = { socketPath, hostname, port, method, path, headers, signal, timeout, agent: false };
    const call = request(options, resolve);
    const fail = (error: unknown): void => {
      if (signal.aborted) reject(signal.reason as Error);
      else reject(error instanceof SwarmdError ? error : engineOutage(host, errorMessage(error), error));
    };
    call.on('error', fail);
    call.on('timeout', () => call.destroy(new Error(`no answer in ${timeout} ms`)));
    if (body === undefined) call.end();
    else pipeline(reporting(body, fail), call).catch(fail);
  });
  const status = response.statusCode ?? 500;
  if (status < 300) return response;
  const answer = await text(response);
  const message = answer.startsWith('{') ? (JSON.parse(answer) as { message?: string }).message : answer;
  throw new SwarmdError(status === 404 ? 'NOT_FOUND' : 'RUNTIME', `the engine says: ${message}`);
}

/** The body of the engine's response. Throws NOT_FOUND for the status 404. */
export async function requestText(
  host: string,
  method: string,
  path: string,
  signal: AbortSignal,
): Promise<string> {
  return await text(await sendTo(host, method, path, signal));
}

/** The engine reports a failure among its lines of progress, after the status 200. */
async function followProgress(response: IncomingMessage): Promise<void> {
  const failure = (await text(response))
    .split('\n')
    .map(pullFailure)
    .find((one) => one !== null);
  if (failure !== undefined) throw new SwarmdError('RUNTIME', `the engine says: ${failure}`);
}

/** Yields a file of an image, which is pulled if the engine lacks it. Nothing of the image runs. */
export async function* readImageFile(
  host: string,
  image: string,
  path: string,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const send = sendTo.bind(null, host);
  if ((await imageEngine(host).inspect(image, signal)) === null)
    await followProgress(
      await send('POST', `/images/create?fromImage=${encodeURIComponent(withTag(image))}`, signal),
    );
  const options = Readable.from([
    JSON.stringify({ Image: image, Entrypoint: [path], NetworkDisabled: true }),
  ]);
  const created = await text(await send('POST', '/containers/create', signal, options, 'application/json'));
  const container = `/containers/${(JSON.parse(created) as { Id: string }).Id}`;
  try {
    const archive = await send('GET', `${container}/archive?path=${encodeURIComponent(path)}`, signal);
    for await (const { content } of tarEntries(archive)) yield* content?.chunks ?? [];
  } finally {
    await requestText(host, 'DELETE', `${container}?v=1`, AbortSignal.timeout(ENGINE_SLOW_CALL_MS));
  }
}

export function imageEngine(host: string): ImageEngine {
  const send = sendTo.bind(null, host);
  const ask = requestText.bind(null, host);
  return {
    async inspect(image, signal) {
      try {
        const info = JSON.parse(await ask('GET', `/images/${image}/json`, signal)) as {
          Id: string;
          Size?: number;
          RootFS?: { Layers?: string[] };
        };
        return { id: info.Id, layers: info.RootFS?.Layers ?? [], sizeBytes: info.Size ?? 0 };
      } catch (error) {
        if (hasCode(error, 'NOT_FOUND')) return null;
        throw error;
      }
    },
    save: (id, signal) => send('GET', `/images/get?names=${id}`, signal),
    async load(archive, signal) {
      await followProgress(await send('POST', '/images/load?quiet=1', signal, archive));
    },
    async tag(id, name, signal) {
      const [repo = '', tag = ''] = name.split(':');
      await ask('POST', `/images/${id}/tag?${new URLSearchParams({ repo, tag }).toString()}`, signal);
    },
    async tags(signal) {
      const images = JSON.parse(await ask('GET', '/images/json', signal)) as { RepoTags?: string[] | null }[];
      return images
        .flatMap((one) => one.RepoTags ?? [])
        .filter((tag) => tag.startsWith(CLUSTER_IMAGE_PREFIX));
    },
    async untag(tag, signal) {
      await ask('DELETE', `/images/${tag}`, signal);
    },
  };
}

/** Reports the body's own failure first; the aborted request would look like an outage of the engine. */
async function* reporting(
  body: AsyncIterable<Uint8Array>,
  fail: (error: unknown) => void,
): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (error) {
    fail(error);
    throw error;
  }
}
