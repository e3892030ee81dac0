/**
 * Images: looked for on the engine, pulled only when missing.
 *
 * Invariant: one pull of an image at a time, shared by the tasks that wait for it.
 */
import { SwarmdError } from '../base/errors.ts';
import type { DockerEngine } from './docker-engine.ts';
import { engineText, pullError } from './docker-errors.ts';
import { atIntervals, PullProgress } from './pull-progress.ts';
import { type OnProgress, SharedFetches } from './shared-fetches.ts';

/** A pull may take as long as it likes, but not be silent for longer than this. */
export const PULL_SILENCE_MS = 120_000;

/** A reference with the tag the engine would otherwise not assume. */
export function withTag(reference: string): string {
  const name = reference.slice(reference.lastIndexOf('/') + 1);
  return name.includes(':') || name.includes('@') ? reference : `${reference}:latest`;
}

/** What one line of a pull's progress says went wrong, or null. */
export function pullFailure(line: string): string | null {
  try {
    const value = JSON.parse(line) as { error?: unknown; errorDetail?: { message?: unknown } };
    const text = value.errorDetail?.message ?? value.error;
    return typeof text === 'string' ? text : null;
  } catch {
    return null;
  }
}

type SetTimer = (delayMs: number, callback: () => void) => { cancel(): void };

/** The images of one engine. */
export class DockerImages {
  readonly #engine: DockerEngine;
  readonly #setTimer: SetTimer;
  readonly #fetches = new SharedFetches<boolean>();

  constructor(engine: DockerEngine, clock: { setTimer: SetTimer }) {
    this.#engine = engine;
    this.#setTimer = (delayMs, callback) => clock.setTimer(delayMs, callback);
  }

  /** Makes sure the image is there; true when it had to be pulled. NOT_FOUND, PERMISSION_DENIED or UNAVAILABLE say what to do otherwise. */
  async ensure(
    image: string,
    signal: AbortSignal,
    registryAuth?: string,
    onProgress?: OnProgress,
  ): Promise<boolean> {
    if (image === '')
      throw new SwarmdError('INVALID_ARGUMENT', 'a container needs an image; its service has none');
    const fetch = async (abort: AbortController, tell: OnProgress): Promise<boolean> => {
      if (await this.#present(image, abort.signal)) return false;
      await this.#pull(withTag(image), registryAuth, abort, tell);
      return true;
    };
    // Whoever may not pull it must not be let in, or kept out, by another's credentials.
    return await this.#fetches.join(`${image} ${registryAuth ?? ''}`, fetch, signal, onProgress);
  }

  async #present(image: string, signal: AbortSignal): Promise<boolean> {
    try {
      const look = (abortSignal: AbortSignal) =>
        this.#engine.reads.getImage(image).inspect({ abortSignal } as object);
      await this.#engine.call(`look for image ${image}`, signal, look);
      return true;
    } catch (error) {
      if (error instanceof SwarmdError && error.code === 'NOT_FOUND') return false;
      throw error;
    }
  }

  async #pull(
    image: string,
    registryAuth: string | undefined,
    abort: AbortController,
    tell: OnProgress,
  ): Promise<void> {
    const what = `pull image ${image}`;
    const query = { fromImage: image };
    // Engines answer once the registry has: that is no outage of theirs.
    const limitMs = PULL_SILENCE_MS;
    const request = { method: 'POST' as const, path: '/images/create', query, registryAuth, limitMs };
    let stream: NodeJS.ReadableStream;
    try {
      stream = await this.#engine.stream(what, abort.signal, request);
    } catch (error) {
      // Some engines answer a failed pull by its status instead of in the stream.
      if (error instanceof SwarmdError && (error.code === 'NOT_FOUND' || error.code === 'RUNTIME')) {
        throw pullError(image, engineText(error.cause ?? error));
      }
      throw error;
    }
    const silence = (): { cancel(): void } =>
      this.#setTimer(PULL_SILENCE_MS, () =>
        abort.abort(new SwarmdError('UNAVAILABLE', `${what}: no progress in ${PULL_SILENCE_MS} ms`)),
      );
    let timer = silence();
    const progress = new PullProgress(image);
    const telling = atIntervals(this.#setTimer, () => progress.text, tell);
    let pending = '';
    try {
      for await (const chunk of stream) {
        timer.cancel();
        timer = silence();
        pending += String(chunk);
        const lines = pending.split('\n');
        pending = lines.pop() ?? '';
        for (const line of lines) {
          failOn(image, line);
          progress.read(line);
        }
        telling.changed();
      }
      failOn(image, pending);
    } finally {
      timer.cancel();
      telling.stop();
    }
  }
}

function failOn(image: string, line: string): void {
  const failure = pullFailure(line);
  if (failure !== null) throw pullError(image, failure);
}
