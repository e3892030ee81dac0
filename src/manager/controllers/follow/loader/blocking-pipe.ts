/** Talks to another process without the event loop, because the loader reads its files synchronously. */
import { readSync, writeFileSync } from 'node:fs';
import { SwarmdError } from '../../../../base/errors.ts';

const CHUNK_BYTES = 2 ** 16;

export interface Received {
  readonly size: number;
  /** Null if it is larger than the limit. */
  readonly content: Buffer | null;
}

export class BlockingPipe {
  readonly #peer: string;
  readonly #output: number;
  readonly #input: number;
  readonly #chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  /** The part of the chunk that was not returned yet. */
  #held = Buffer.alloc(0);

  constructor(peer: string, outputFd: number, inputFd: number) {
    this.#peer = peer;
    this.#output = outputFd;
    this.#input = inputFd;
  }

  /** Sends a line, and returns the next line of the peer. */
  request(line: string): string {
    this.send([line]);
    return this.line();
  }

  send(lines: readonly string[]): void {
    writeFileSync(this.#output, lines.map((line) => `${line}\n`).join(''));
  }

  line(): string {
    const parts: Buffer[] = [];
    for (;;) {
      const end = this.#fill().indexOf('\n');
      parts.push(this.bytes(end < 0 ? this.#held.length : end + 1));
      if (end >= 0) return Buffer.concat(parts).subarray(0, -1).toString('utf8');
    }
  }

  bytes(count: number): Buffer {
    const result = Buffer.allocUnsafe(count);
    for (let done = 0; done < count;) {
      const copied = this.#fill().copy(result, done);
      this.#held = this.#held.subarray(copied);
      done += copied;
    }
    return result;
  }

  /** Reads up to `end`, an ASCII text after which the peer waits for the next request. */
  until(end: string, bytesMax: number): Received {
    const parts: Buffer[] = [];
    let size = -end.length;
    for (let tail = ''; tail !== end;) {
      const part = this.bytes(this.#fill().length);
      tail = (tail + part.subarray(-end.length).toString('latin1')).slice(-end.length);
      size += part.length;
      if (size <= bytesMax) parts.push(part);
    }
    return { size, content: size > bytesMax ? null : Buffer.concat(parts, size) };
  }

  #fill(): Buffer {
    if (this.#held.length === 0) this.#held = this.#chunk.subarray(0, readSync(this.#input, this.#chunk));
    if (this.#held.length === 0)
      throw new SwarmdError('UNAVAILABLE', `${this.#peer} ended while the commit was loaded`);
    return this.#held;
  }
}
