/** Streams JSON arrays of any length. */
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';

/** The chunk size; producing a chunk takes about a millisecond. */
const CHUNK_CHARACTERS = 64 * 1024;

/**
 * Serializes a list: as one buffer if it is short, otherwise as a stream that yields to the event loop between chunks.
 * String items are already JSON.
 */
export function jsonList(items: Iterable<object | string>): Buffer | Readable {
  const chunks = write(items);
  const first = chunks.next();
  const second = chunks.next();
  if (second.done === true) return first.value ?? Buffer.alloc(0);
  return Readable.from(paced([first.value ?? Buffer.alloc(0), second.value], chunks), { objectMode: false });
}

/**
 * Serializes a list that arrives in batches. Rejects if the first batch fails; a later failure destroys the stream, so
 * that a client cannot mistake a partial list for the whole.
 */
export async function jsonStream(batches: AsyncIterable<readonly object[]>): Promise<Readable> {
  const chunks = join(batches);
  const first = await chunks.next();
  return Readable.from(resumed(first.value ?? Buffer.alloc(0), chunks), { objectMode: false });
}

async function* resumed(first: Buffer, rest: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield first;
  yield* rest;
}

async function* join(batches: AsyncIterable<readonly object[]>): AsyncGenerator<Buffer, undefined> {
  let before = '[';
  for await (const batch of batches) {
    if (batch.length === 0) continue;
    yield Buffer.from(before + batch.map((item) => JSON.stringify(item)).join());
    before = ',';
  }
  yield Buffer.from(before === '[' ? '[]\n' : ']\n');
}

async function* paced(known: readonly Buffer[], rest: Iterable<Buffer>): AsyncGenerator<Buffer> {
  yield* known;
  for (const chunk of rest) {
    await setImmediate();
    yield chunk;
  }
}

function* write(items: Iterable<object | string>): Generator<Buffer, undefined> {
  let text = '[';
  let separator = '';
  for (const item of items) {
    text += separator + (typeof item === 'string' ? item : JSON.stringify(item));
    separator = ',';
    if (text.length < CHUNK_CHARACTERS) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(`${text}]\n`);
}
