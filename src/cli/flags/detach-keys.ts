/** Parses and detects the key sequence that detaches from a task and leaves it running. */

/** Input with the detach sequence removed, and whether the sequence occurred. */
export interface Keys {
  readonly bytes: Uint8Array;
  readonly detached: boolean;
}

const CONTROLS: Readonly<Record<string, number>> = { '@': 0, '[': 27, '\\': 28, ']': 29, '^': 30, _: 31 };

/** The bytes of a sequence such as `ctrl-p,ctrl-q` or `a,b`; null if invalid. */
export function parseDetachKeys(text: string): Uint8Array | null {
  const bytes: number[] = [];
  for (const key of text.split(',')) {
    const control = /^ctrl-([a-z@[\\\]^_])$/.exec(key)?.[1];
    const byte =
      control === undefined
        ? key.length === 1
          ? key.charCodeAt(0)
          : 256
        : (CONTROLS[control] ?? control.charCodeAt(0) - 96);
    if (byte > 255) return null;
    bytes.push(byte);
  }
  return Uint8Array.from(bytes);
}

/** Scans input for the detach sequence, which may be split across chunks. */
export class DetachKeyScanner {
  readonly #sequence: Uint8Array;
  #matched = 0;

  constructor(sequence: Uint8Array) {
    this.#sequence = sequence;
  }

  /** Returns the bytes to forward. A partial match is buffered until it completes or fails. */
  take(typed: Uint8Array): Keys {
    const bytes: number[] = [];
    for (const byte of typed) {
      if (byte !== this.#sequence[this.#matched]) {
        bytes.push(...this.#sequence.subarray(0, this.#matched));
        this.#matched = 0;
      }
      if (byte === this.#sequence[this.#matched]) this.#matched += 1;
      else bytes.push(byte);
      if (this.#matched === this.#sequence.length) return { bytes: Uint8Array.from(bytes), detached: true };
    }
    return { bytes: Uint8Array.from(bytes), detached: false };
  }
}
