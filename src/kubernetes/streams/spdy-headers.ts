/** The header blocks of SPDY/3.1, which share one zlib stream in each direction. @see SPDY/3.1 §2.6.10 */
import { constants, createInflate, deflateRawSync } from 'node:zlib';
import { invalidArgument } from '../../base/errors.ts';

/** The specification's dictionary: these words, each after its length, and then the text. */
const WORDS =
  'options,head,post,put,delete,trace,accept,accept-charset,accept-encoding,accept-language,accept-ranges,age,allow,' +
  'authorization,cache-control,connection,content-base,content-encoding,content-language,content-length,' +
  'content-location,content-md5,content-range,content-type,date,etag,expect,expires,from,host,if-match,' +
  'if-modified-since,if-none-match,if-range,if-unmodified-since,last-modified,location,max-forwards,pragma,' +
  'proxy-authenticate,proxy-authorization,range,referer,retry-after,server,te,trailer,transfer-encoding,upgrade,' +
  'user-agent,vary,via,warning,www-authenticate,method,get,status,200 OK,version,HTTP/1.1,url,public,set-cookie,' +
  'keep-alive,origin';
const TEXT =
  '100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505' +
  '203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized' +
  '403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented503 Service Unavailable' +
  'Jan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMT' +
  'chunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,' +
  'text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0.';

export const DICTIONARY = Buffer.from(
  WORDS.split(',')
    .map((word) => `\0\0\0${String.fromCharCode(word.length)}${word}`)
    .join('') + TEXT,
);

/** The largest header block, after decompression. */
const BLOCK_BYTES_MAX = 16 * 1024;
const ZLIB_HEADER = Buffer.from([0x78, 0x01]);
/** A block without headers. It refers to no earlier bytes, so the server needs no compressor. */
const EMPTY_BLOCK = deflateRawSync(Buffer.alloc(4), { finishFlush: constants.Z_SYNC_FLUSH });

export function emptyHeaderBlock(isFirst: boolean): Buffer {
  return isFirst ? Buffer.concat([ZLIB_HEADER, EMPTY_BLOCK]) : EMPTY_BLOCK;
}

/** Reads the blocks of one connection, one at a time and in their order. */
export class HeaderReader implements Disposable {
  readonly #inflate = createInflate({ dictionary: DICTIONARY, flush: constants.Z_SYNC_FLUSH });
  #block = Buffer.alloc(0);
  #reject: (error: Error) => void = () => {};

  constructor() {
    this.#inflate.on('error', (error) => this.#reject(error));
    this.#inflate.on('data', (chunk: Buffer) => {
      this.#block = Buffer.concat([this.#block, chunk]);
      if (this.#block.length > BLOCK_BYTES_MAX)
        this.#inflate.destroy(invalidArgument('a header block of SPDY is too large'));
    });
  }

  /** Rejects if the block is malformed. */
  async read(compressed: Buffer): Promise<Map<string, string>> {
    await new Promise<void>((resolve, reject) => {
      this.#reject = reject;
      this.#inflate.write(compressed, (error) => (error ? reject(error) : resolve()));
    });
    // zlib reports a write as done when its stream is destroyed.
    if (this.#inflate.errored !== null) throw this.#inflate.errored;
    const block = this.#block;
    this.#block = Buffer.alloc(0);
    let offset = 4;
    const text = (): string => {
      const start = offset + 4;
      offset = start + block.readUInt32BE(offset);
      return block.toString('utf8', start, offset);
    };
    const headers = new Map<string, string>();
    for (let left = block.readUInt32BE(0); left > 0; left--) headers.set(text(), text());
    return headers;
  }

  [Symbol.dispose](): void {
    this.#inflate.destroy();
  }
}
