/** Serves the dashboard's files. They contain no cluster data, so they need no token. */
import { hash, randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { extname } from 'node:path/posix';
import { pipeline } from 'node:stream/promises';
import { toSwarmdError } from '../../base/errors.ts';
import { DASHBOARD_CALLBACK } from '../../model/access/oidc.ts';
import { statusOfCode } from '../wire.ts';
import { acceptsGzip, compress, GZIP_HEADERS } from './compression.ts';
import { securityHeaders } from './policy.ts';

/** Contents by file name. */
export type Bundle = Readonly<Record<string, string>>;

/** The paths of the page. A sign-in provider sends the browser back to the second. */
const PAGE_PATHS: readonly string[] = ['/', DASHBOARD_CALLBACK];
/** Every script but the entry has a hash of its content in its name. */
const isImmutable = (name: string): boolean => name.endsWith('.js') && name !== 'main.js';

/** About as much of a file waits in memory for a client that does not read. */
const PIECE_BYTES = 32 * 1024;

const types: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

interface File {
  readonly type: string;
  readonly bytes: Buffer;
  readonly etag: string;
  compressed?: Promise<Buffer>;
}

interface Site {
  readonly page: string;
  /** By path. */
  readonly files: ReadonlyMap<string, File>;
}

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Buffer;
}

export class WebFiles {
  readonly #load: () => Promise<Bundle>;
  readonly #servedBy: string;
  #site: Promise<Site> | null = null;

  /** `load` is called once, when the files are first needed. */
  constructor(load: () => Promise<Bundle>, servedBy: 'manager' | 'command') {
    this.#load = load;
    this.#servedBy = servedBy;
  }

  /** Loads the files ahead of the first request, which reports a failure. */
  async prepare(): Promise<void> {
    await this.#loaded().catch(() => {});
  }

  /** Answers a GET or HEAD request. Never rejects. */
  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { status, headers, body } = await this.#answer(request).catch((error: unknown) => {
      const { code, message } = toSwarmdError(error);
      return plain(statusOfCode[code], message);
    });
    const length = status === 304 ? {} : { 'Content-Length': Buffer.byteLength(body) };
    response.writeHead(status, { ...securityHeaders(), ...headers, ...length });
    // It fails only if the client has left.
    await pipeline(piecesOf(body), response).catch(() => {});
  }

  #loaded(): Promise<Site> {
    // A failure is kept too: in a checkout, each attempt runs the bundler.
    this.#site ??= this.#load().then(siteOf);
    return this.#site;
  }

  async #answer({ url = '', headers: asked }: IncomingMessage): Promise<Answer> {
    const [path = ''] = url.split('?');
    const { page, files } = await this.#loaded();
    if (PAGE_PATHS.includes(path)) {
      const nonce = randomBytes(16).toString('hex');
      const body = page.replace('"NONCE"', `"${nonce}"`).replace('"SERVER"', `"${this.#servedBy}"`);
      return {
        status: 200,
        headers: { ...securityHeaders(nonce), 'Content-Type': 'text/html; charset=utf-8' },
        body,
      };
    }
    const file = files.get(path);
    if (file === undefined) return plain(404, 'The dashboard has no such file.');
    const headers = {
      'Content-Type': file.type,
      'Cache-Control': isImmutable(path.slice(1)) ? 'max-age=31536000, immutable' : 'no-cache',
      ETag: file.etag,
      Vary: GZIP_HEADERS.Vary,
    };
    if (asked['if-none-match']?.includes(file.etag) === true) return { status: 304, headers, body: '' };
    if (!acceptsGzip(asked)) return { status: 200, headers, body: file.bytes };
    file.compressed ??= compress(file.bytes, { level: 9 });
    return { status: 200, headers: { ...headers, ...GZIP_HEADERS }, body: await file.compressed };
  }
}

function* piecesOf(body: string | Buffer): Generator<string | Buffer> {
  if (typeof body === 'string') yield body;
  else for (let at = 0; at < body.length; at += PIECE_BYTES) yield body.subarray(at, at + PIECE_BYTES);
}

function siteOf(bundle: Bundle): Site {
  const files = new Map<string, File>();
  for (const [name, text] of Object.entries(bundle)) {
    const type = types[extname(name)];
    // Weak, because both encodings share it.
    if (type !== undefined)
      files.set(`/${name}`, {
        type,
        bytes: Buffer.from(text),
        etag: `W/"${hash('sha256', text, 'base64url')}"`,
      });
  }
  return { page: bundle['index.html'] ?? '', files };
}

function plain(status: number, text: string): Answer {
  return { status, headers: { 'Content-Type': 'text/plain; charset=utf-8' }, body: `${text}\n` };
}
