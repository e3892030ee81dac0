/** Progress messages for image pulls and downloads. */
import { isObject } from '../../base/is-object.ts';
import { tryParseJson } from '../../base/json.ts';

interface Layer {
  readonly current: number;
  readonly total: number;
  readonly isDone: boolean;
}

interface ProgressLine {
  readonly id?: unknown;
  readonly status?: unknown;
  readonly progressDetail?: { readonly current?: unknown; readonly total?: unknown };
}

const MEGABYTE = 1_000_000;
/** Statuses of a layer that is fully downloaded, though perhaps not yet extracted. */
const fetched: readonly string[] = [
  'Download complete',
  'Verifying Checksum',
  'Extracting',
  'Pull complete',
  'Already exists',
];

/** Adds up the layers of one pull. */
export class PullProgress {
  readonly #image: string;
  readonly #layers = new Map<string, Layer>();

  constructor(image: string) {
    this.#image = image;
  }

  /** The progress message; empty until a layer is known. Sizes include only layers whose download has started. */
  get text(): string {
    const layers = [...this.#layers.values()];
    if (layers.length === 0) return '';
    const sum = (of: (layer: Layer) => number): number =>
      Math.round(layers.reduce((bytes, layer) => bytes + of(layer), 0) / MEGABYTE);
    const done = layers.filter(({ isDone }) => isDone).length;
    const sizes = `${sum(({ current }) => current)} of ${sum(({ total }) => total)} MB`;
    return `pulling ${this.#image}: ${done} of ${layers.length} layers, ${sizes}`;
  }

  /** Processes one line of the engine's progress stream. Lines that are not about a layer are ignored. */
  read(line: string): void {
    const { id, status, progressDetail = {} } = parsed(line);
    if (typeof id !== 'string' || typeof status !== 'string' || status.startsWith('Pulling from')) return;
    const before = this.#layers.get(id) ?? { current: 0, total: 0, isDone: false };
    if (before.isDone) return;
    const { current, total } = progressDetail;
    if (fetched.includes(status)) {
      this.#layers.set(id, { current: before.total, total: before.total, isDone: true });
    } else if (status === 'Downloading' && typeof current === 'number') {
      // Some registries omit the total size.
      this.#layers.set(id, { current, total: typeof total === 'number' ? total : current, isDone: false });
    } else {
      this.#layers.set(id, before);
    }
  }
}

function parsed(line: string): ProgressLine {
  const value = tryParseJson(line);
  return isObject(value) ? value : {};
}

/** Delay before the first progress report; most downloads finish sooner. */
export const FIRST_PROGRESS_MS = 2_000;
/** Minimum interval between later reports. The managers store each one. */
export const PROGRESS_MS = 10_000;

/** Throttles progress: reports the result of `read` when it has changed, at most every {@link PROGRESS_MS}. */
export function throttleProgress(
  setTimer: (delayMs: number, callback: () => void) => { cancel(): void },
  read: () => string,
  report: (text: string) => void,
): { changed(): void; stop(): void } {
  let reported = '';
  let timer: { cancel(): void } | null = null;
  const waitFor = (delayMs: number): void => {
    timer = setTimer(delayMs, () => {
      timer = null;
      changed();
    });
  };
  const changed = (): void => {
    if (timer !== null || read() === reported) return;
    reported = read();
    waitFor(PROGRESS_MS);
    report(reported);
  };
  waitFor(FIRST_PROGRESS_MS);
  return { changed, stop: () => timer?.cancel() };
}

/** The progress message of a download. `total` is 0 if the size is unknown. */
export function downloadText(source: string, bytes: number, total: number): string {
  const size = Math.round(bytes / MEGABYTE);
  return `fetching ${source}: ${size}${total === 0 ? '' : ` of ${Math.round(total / MEGABYTE)}`} MB`;
}
