/** Sends the contexts of a build to its node: what the node lacks, or everything to a node of 0.4.0 (ADR 179). */
import { tryParseJson } from '../../../base/json.ts';
import { type ArchiveIndex, archivesOf, type BuildOrder, indexFileOf } from '../../../model/images/builds.ts';

type Chunks = AsyncIterable<Uint8Array>;

export interface ContextSender {
  readonly readContext: (name: string) => Chunks;
  readonly write: (message: Uint8Array | null) => Promise<void>;
  /** The node's next answer to an index. */
  readonly nextWanted: () => Promise<readonly number[]>;
  readonly onOutput: (text: string) => void;
}

export async function sendContexts(
  { recipe, sendsChanges }: Pick<BuildOrder, 'recipe' | 'sendsChanges'>,
  { readContext, write, nextWanted, onOutput }: ContextSender,
): Promise<void> {
  const send = async (chunks: Chunks | Iterable<Uint8Array>): Promise<void> => {
    for await (const chunk of chunks) await write(chunk);
    await write(null);
  };
  for (const id of archivesOf(recipe)) {
    if (sendsChanges !== true) {
      await send(readContext(id));
      continue;
    }
    const chunks = await Array.fromAsync(readContext(indexFileOf(id)));
    const index = tryParseJson(Buffer.concat(chunks).toString()) as ArchiveIndex;
    const [answer] = await Promise.all([nextWanted(), send(chunks)]);
    const wanted = new Set(answer);
    onOutput(`Sending ${wanted.size} of the context's ${index.length} files and directories\n`);
    await send(within(readContext(id), rangesOf(index, wanted)));
  }
}

interface ByteRange {
  readonly start: number;
  end: number;
}

/** Neighbours are joined, so that a first build goes in large messages. */
function rangesOf(index: ArchiveIndex, wanted: ReadonlySet<number>): ByteRange[] {
  const ranges: ByteRange[] = [];
  let offset = 0;
  for (const [position, [, , bytes]] of index.entries()) {
    const [start, last] = [offset, ranges.at(-1)];
    offset += bytes;
    if (!wanted.has(position)) continue;
    if (last?.end === start) last.end = offset;
    else ranges.push({ start, end: offset });
  }
  return ranges;
}

async function* within(chunks: Chunks, ranges: readonly ByteRange[]): AsyncGenerator<Uint8Array> {
  let [offset, next] = [0, 0];
  for await (const chunk of chunks) {
    const end = offset + chunk.length;
    for (let range = ranges[next]; range !== undefined && range.start < end; range = ranges[++next]) {
      yield chunk.subarray(Math.max(0, range.start - offset), range.end - offset);
      if (range.end > end) break;
    }
    if (next === ranges.length) return;
    offset = end;
  }
}
