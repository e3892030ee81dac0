/** A registry of container images on loopback, enough of the v2 protocol for an engine to pull from. */
import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { tarArchive } from '../../../src/worker/runtime/docker/files.ts';

interface Blob {
  readonly type: string;
  readonly content: Buffer;
}

const DIGEST = /^sha256:/;
const MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json';

function digestOf(content: Buffer): string {
  return `sha256:${createHash('sha256').update(content).digest('hex')}`;
}

/** Serves the images it was given; private ones to one user only. */
export class Registry {
  /** Every request, as `GET /v2/…`. */
  readonly requests: string[] = [];
  readonly #blobs = new Map<string, Blob>();
  /** Digest of a manifest by `name:tag`. */
  readonly #tags = new Map<string, string>();
  readonly #private = new Map<string, string>();
  readonly #server: Server;

  private constructor() {
    this.#server = createServer((request, response) => this.#answer(request, response));
  }

  static async start(): Promise<Registry> {
    const registry = new Registry();
    await new Promise<void>((resolve) => registry.#server.listen(0, '127.0.0.1', resolve));
    return registry;
  }

  /** host:port, the first part of its images' names. */
  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Adds an image of one file; `credentials` are `user:password`. Returns its whole reference and its digest. */
  async add(
    name: string,
    tag: string,
    credentials?: string,
  ): Promise<{ readonly image: string; readonly digest: string }> {
    const file = { path: '/name', uid: 0, gid: 0, mode: 0o644, content: Buffer.from(`${name}:${tag}`) };
    const layer = await tarArchive([file]);
    const config = {
      architecture: 'amd64',
      os: 'linux',
      config: { Cmd: ['/name'] },
      rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
      history: [{ created_by: 'test' }],
    };
    const manifest = {
      schemaVersion: 2,
      mediaType: MANIFEST,
      config: this.#put(
        'application/vnd.docker.container.image.v1+json',
        Buffer.from(JSON.stringify(config)),
      ),
      layers: [this.#put('application/vnd.docker.image.rootfs.diff.tar.gzip', gzipSync(layer))],
    };
    const { digest } = this.#put(MANIFEST, Buffer.from(JSON.stringify(manifest)));
    this.#tags.set(`${name}:${tag}`, digest);
    if (credentials !== undefined) this.#private.set(name, `Basic ${btoa(credentials)}`);
    return { image: `${this.address}/${name}:${tag}`, digest };
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #put(type: string, content: Buffer): { mediaType: string; size: number; digest: string } {
    const digest = digestOf(content);
    this.#blobs.set(digest, { type, content });
    return { mediaType: type, size: content.length, digest };
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    const { method = '', url = '', headers } = request;
    this.requests.push(`${method} ${url}`);
    const match = /^\/v2\/(.+)\/(manifests|blobs)\/([^/]+)$/.exec(url);
    const fail = (status: number, code: string): void => {
      response.writeHead(status, { 'Content-Type': 'application/json' });
      response.end(JSON.stringify({ errors: [{ code, message: code.toLowerCase().replace('_', ' ') }] }));
    };
    const [, name = '', , reference = ''] = match ?? [];
    const wanted = this.#private.get(name);
    // The initial `/v2/` request gets an authentication challenge.
    const locked = match === null ? this.#private.size > 0 && headers.authorization === undefined : false;
    if (locked || (wanted !== undefined && headers.authorization !== wanted)) {
      response.setHeader('WWW-Authenticate', 'Basic realm="test"');
      fail(401, 'UNAUTHORIZED');
      return;
    }
    if (match === null) {
      response.end('{}');
      return;
    }
    const digest = DIGEST.test(reference) ? reference : (this.#tags.get(`${name}:${reference}`) ?? '');
    const blob = this.#blobs.get(digest);
    if (blob === undefined) {
      fail(404, 'MANIFEST_UNKNOWN');
      return;
    }
    response.writeHead(200, {
      'Content-Type': blob.type,
      'Content-Length': blob.content.length,
      'Docker-Content-Digest': digest,
    });
    response.end(method === 'HEAD' ? undefined : blob.content);
  }
}
