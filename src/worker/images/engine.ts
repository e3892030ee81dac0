/** The engine's part in cluster images. Archives are streamed in both directions, so this speaks HTTP itself. */
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import { tarEntries } from '../runtime/artifacts/entries.ts';
import { ENGINE_SLOW_CALL_MS, engineAddress } from '../runtime/docker/engine.ts';
import { engineOutage } from '../runtime/docker/errors.ts';
import { type HeldImage, referencesOf } from '../runtime/docker/held-images.ts';
import { pullFailure, withTag } from '../runtime/docker/image.ts';
import { type BorrowedChunks, writeChunks } from '../verified-files.ts';

/** An engine says nothing while it prepares an export or unpacks layers. */
const ARCHIVE_SILENCE_MS = 30 * 60_000;

export interface EngineImage {
  /** The digest of the config in the classic store, and of the manifest in the containerd store. */
  readonly id: string;
  readonly layers: readonly string[];
  readonly sizeBytes: number;
  readonly hasTag: boolean;
}

/** Credentials, in the engine's spelling. */
export interface RegistryLogin {
  readonly username: string;
  readonly password: string;
  readonly serveraddress: string;
}

export interface ImageEngine {
  /** Whether it has a Unix socket. Even then it may run in a virtual machine, or in another network namespace. */
  readonly isLocal: boolean;
  /** Null if the engine has no such image. */
  inspect(image: string, signal: AbortSignal): Promise<EngineImage | null>;
  save(id: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  load(archive: BorrowedChunks, signal: AbortSignal): Promise<void>;
  /** Has the engine try the credentials at their registry. It does not keep them. */
  login(login: RegistryLogin, signal: AbortSignal): Promise<void>;
  push(tag: string, login: RegistryLogin, signal: AbortSignal): Promise<void>;
  pull(reference: string, login: RegistryLogin, signal: AbortSignal): Promise<void>;
  tag(image: string, tag: string, signal: AbortSignal): Promise<void>;
  /** The tags and the digest references of all images. */
  names(signal: AbortSignal): Promise<string[]>;
  /** Removes a name, and the image if it has no other. Fails while a container uses it. */
  untag(tag: string, signal: AbortSignal): Promise<void>;
}

const JSON_BODY = { 'content-type': 'application/json' };

/** The engine needs the padding, which Node's base64url leaves out. */
function loginHeader(login: RegistryLogin): OutgoingHttpHeaders {
  return { 'x-registry-auth': btoa(JSON.stringify(login)).replaceAll('+', '-').replaceAll('/', '_') };
}

function splitTag(name: string): { readonly repo: string; readonly tag: string } {
  const colon = name.lastIndexOf(':');
  return { repo: name.slice(0, colon), tag: name.slice(colon + 1) };
}

async function sendTo(
  host: string,
  method: string,
  path: string,
  signal: AbortSignal,
  moreHeaders: OutgoingHttpHeaders = {},
  body?: BorrowedChunks,
): Promise<IncomingMessage> {
  const { socketPath, host: hostname, port } = engineAddress(host);
  const timeout = /^\/images\/(get|load)\?/.test(path) ? ARCHIVE_SILENCE_MS : ENGINE_SLOW_CALL_MS;
  const headers = { connection: 'keep-alive', ...moreHeaders };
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
    else
      writeChunks(body, call).catch((error: unknown) => {
        // The body's own failure comes first; the aborted request would look like an outage of the engine.
        fail(error);
        call.destroy();
      });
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
  const created = await text(await send('POST', '/containers/create', signal, JSON_BODY, options));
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
    isLocal: engineAddress(host).socketPath !== undefined,
    async inspect(image, signal) {
      try {
        const info = JSON.parse(await ask('GET', `/images/${image}/json`, signal)) as {
          Id: string;
          Size?: number;
          RepoTags?: string[] | null;
          RootFS?: { Layers?: string[] };
        };
        const hasTag = (info.RepoTags ?? []).length > 0;
        return { id: info.Id, layers: info.RootFS?.Layers ?? [], sizeBytes: info.Size ?? 0, hasTag };
      } catch (error) {
        if (hasCode(error, 'NOT_FOUND')) return null;
        throw error;
      }
    },
    save: (id, signal) => send('GET', `/images/get?names=${id}`, signal),
    async load(archive, signal) {
      const headers = { 'content-type': 'application/x-tar' };
      await followProgress(await send('POST', '/images/load?quiet=1', signal, headers, archive));
    },
    async login(login, signal) {
      await text(await send('POST', '/auth', signal, JSON_BODY, Readable.from([JSON.stringify(login)])));
    },
    async push(name, login, signal) {
      const { repo, tag } = splitTag(name);
      await followProgress(await send('POST', `/images/${repo}/push?tag=${tag}`, signal, loginHeader(login)));
    },
    async pull(reference, login, signal) {
      const path = `/images/create?fromImage=${encodeURIComponent(reference)}`;
      await followProgress(await send('POST', path, signal, loginHeader(login)));
    },
    async tag(image, name, signal) {
      await ask('POST', `/images/${image}/tag?${new URLSearchParams(splitTag(name)).toString()}`, signal);
    },
    async names(signal) {
      return (JSON.parse(await ask('GET', '/images/json', signal)) as HeldImage[]).flatMap(referencesOf);
    },
    async untag(tag, signal) {
      await ask('DELETE', `/images/${tag}`, signal);
    },
  };
}
