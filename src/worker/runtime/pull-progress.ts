/** How far the pull of an image is, from the lines in which engines tell of it; and how far a download. */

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
/** A layer that is there: nothing more of it is fetched, though it may still be unpacked. */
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

  /** In words; empty until a layer is known. Sizes are known of the layers that were begun. */
  get text(): string {
    const layers = [...this.#layers.values()];
    if (layers.length === 0) return '';
    const sum = (of: (layer: Layer) => number): number =>
      Math.round(layers.reduce((bytes, layer) => bytes + of(layer), 0) / MEGABYTE);
    const done = layers.filter(({ isDone }) => isDone).length;
    const sizes = `${sum(({ current }) => current)} of ${sum(({ total }) => total)} MB`;
    return `pulling ${this.#image}: ${done} of ${layers.length} layers, ${sizes}`;
  }

  /** Takes one line; one that tells of no layer changes nothing. */
  read(line: string): void {
    const { id, status, progressDetail = {} } = parsed(line);
    if (typeof id !== 'string' || typeof status !== 'string' || status.startsWith('Pulling from')) return;
    const before = this.#layers.get(id) ?? { current: 0, total: 0, isDone: false };
    if (before.isDone) return;
    const { current, total } = progressDetail;
    if (fetched.includes(status)) {
      this.#layers.set(id, { current: before.total, total: before.total, isDone: true });
    } else if (status === 'Downloading' && typeof current === 'number') {
      // Registries may leave out how much it will be.
      this.#layers.set(id, { current, total: typeof total === 'number' ? total : current, isDone: false });
    } else {
      this.#layers.set(id, before);
    }
  }
}

function parsed(line: string): ProgressLine {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? value : {};
  } catch {
    return {};
  }
}

/** How long a fetch takes before those who wait hear of it, milliseconds: most are over by then. */
export const FIRST_PROGRESS_MS = 2_000;
/** How often they hear from then on. Managers write it down each time. */
export const PROGRESS_MS = 10_000;

/** Tells what `read` gives, when it changed and it is time. */
export function atIntervals(
  setTimer: (delayMs: number, callback: () => void) => { cancel(): void },
  read: () => string,
  tell: (text: string) => void,
): { changed(): void; stop(): void } {
  let told = '';
  let timer: { cancel(): void } | null = null;
  const waitFor = (delayMs: number): void => {
    timer = setTimer(delayMs, () => {
      timer = null;
      changed();
    });
  };
  const changed = (): void => {
    if (timer !== null || read() === told) return;
    told = read();
    waitFor(PROGRESS_MS);
    tell(told);
  };
  waitFor(FIRST_PROGRESS_MS);
  return { changed, stop: () => timer?.cancel() };
}

/** How far a download of `total` bytes is; 0: nobody said how many. */
export function downloadText(source: string, bytes: number, total: number): string {
  const size = Math.round(bytes / MEGABYTE);
  return `fetching ${source}: ${size}${total === 0 ? '' : ` of ${Math.round(total / MEGABYTE)}`} MB`;
}
