/** Reads the entries of tar and zip archives, and writes entries as a tar archive. Loads each library on first use. */
import { constants } from 'node:fs';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import type * as Zip from 'yauzl';

export type Chunks = AsyncIterable<Uint8Array>;

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export interface Entry extends Partial<Owner> {
  readonly name: string;
  readonly type: 'file' | 'directory' | 'symlink' | 'link';
  /** Permission bits. */
  readonly mode: number;
  readonly mtime?: Date;
  readonly linkname?: string;
  /** Of a file. It must be read before the next entry. */
  readonly content?: { readonly size: number; readonly chunks: Chunks };
  /** Replaces `content` for a file that is in memory, where a stream would cost more than the file. */
  readonly data?: Uint8Array;
}

/** Largest uid or gid that tar-stream writes into a ustar header. It clamps larger ones, so those go in a PAX record. */
const USTAR_ID_MAX = 0o777777;
const PATH_MAX = 4_096;

export async function* tarOf(entries: AsyncIterable<Entry> | Iterable<Entry>): AsyncGenerator<Uint8Array> {
  const archive = (await import('tar-stream')).pack();
  const fill = async (): Promise<void> => {
    for await (const { content, data = Buffer.alloc(0), uid = 0, gid = 0, mode, ...entry } of entries) {
      const header = {
        ...entry,
        uid,
        gid,
        // Without a type bit, tar-stream would replace a mode of 0 by its default.
        mode: constants.S_IFREG | mode,
        size: content?.size ?? 0,
        ...(Math.max(uid, gid) > USTAR_ID_MAX ? { pax: { uid, gid } } : {}),
      };
      if (content !== undefined)
        await pipeline(content.chunks, archive.entry(header) as unknown as NodeJS.WritableStream);
      else
        await new Promise<void>((resolve, reject) => {
          archive
            .entry(header, data as Buffer, (error) => (error ? reject(error) : resolve()))
            .on('error', reject);
        });
    }
    archive.finalize();
  };
  fill().catch((error: unknown) => archive.destroy(error as Error));
  yield* archive as Chunks;
}

/** Devices, pipes and sockets are left out. */
export async function* tarEntries(chunks: Chunks): AsyncGenerator<Entry> {
  const archive = (await import('tar-stream')).extract();
  pipeline(chunks, archive as unknown as NodeJS.WritableStream).catch((error: unknown) =>
    archive.destroy(error as Error),
  );
  for await (const body of archive) {
    const { name, type, mode, mtime, linkname, size } = body.header;
    const common = { name, mode, mtime };
    if (type === 'file' || type === 'contiguous-file') {
      yield { ...common, type: 'file', content: { size, chunks: body as Chunks } };
      continue;
    }
    body.resume();
    if (type === 'directory') yield { ...common, type };
    else if (type === 'symlink' || type === 'link') yield { ...common, type, linkname: linkname ?? '' };
    // Such as a sparse file, whose loss would go unnoticed.
    else if (!type) throw new Error(`${name} is of an unknown type`);
  }
}

/** The library refuses absolute names, `..`, and content whose size is not the stated one. */
export async function* zipEntries(stored: string | Uint8Array): AsyncGenerator<Entry> {
  const { default: yauzl } = await import('yauzl');
  const options = { lazyEntries: true, autoClose: false };
  const archive = await (typeof stored === 'string'
    ? promisify<string, Zip.Options, Zip.ZipFile>(yauzl.open)(stored, options)
    : promisify<Buffer, Zip.Options, Zip.ZipFile>(yauzl.fromBuffer)(Buffer.from(stored), options));
  const read = promisify<Zip.Entry, Readable>(archive.openReadStream.bind(archive));
  const next = (): Promise<Zip.Entry | undefined> =>
    new Promise((resolve, reject) => {
      archive.removeAllListeners().on('entry', resolve).on('end', resolve).on('error', reject).readEntry();
    });
  try {
    for (let entry = await next(); entry !== undefined; entry = await next()) {
      const { fileName: name, uncompressedSize: size, externalFileAttributes } = entry;
      // Archives from other systems than Unix have no mode.
      const mode = externalFileAttributes >>> 16;
      const mtime = entry.getLastModDate();
      if (name.endsWith('/')) yield { name, mtime, type: 'directory', mode: mode & 0o777 || 0o755 };
      else if ((mode & constants.S_IFMT) === constants.S_IFLNK && size <= PATH_MAX)
        yield { name, mtime, type: 'symlink', mode: 0o777, linkname: await text(await read(entry)) };
      else {
        const chunks = await read(entry);
        yield { name, mtime, type: 'file', mode: mode & 0o777 || 0o644, content: { size, chunks } };
      }
    }
  } finally {
    archive.close();
  }
}

/** The owner and mode of an archive's first entry. The rest is not read. */
export async function firstOwner(chunks: Chunks): Promise<Owner & { readonly mode: number }> {
  const archive = (await import('tar-stream')).extract();
  const input = Readable.from(chunks);
  pipeline(input, archive as unknown as NodeJS.WritableStream).catch(() => {});
  for await (const { header } of archive) {
    const { uid = header.uid, gid = header.gid } = (header as { pax?: Record<string, string> }).pax ?? {};
    return { uid: Number(uid), gid: Number(gid), mode: (header.mode ?? 0) & 0o7777 };
  }
  throw new Error('the archive is empty');
}
