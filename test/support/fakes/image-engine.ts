/**
 * An engine's side of cluster images. It speaks the registry protocol as the two image stores do, and exports archives
 * as the containerd store does: compressed.
 */
import assert from 'node:assert/strict';
import { hash, randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { gunzipSync, gzipSync, zstdCompressSync } from 'node:zlib';
import { pack } from 'tar-stream';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { EngineImage, ImageEngine, RegistryLogin } from '../../../src/worker/images/engine.ts';

export const digestOf = (bytes: Buffer): string => `sha256:${hash('sha256', bytes)}`;

/** Copies each chunk before it requests the next, which may overwrite it. */
export async function bytesOf(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(chunks, (chunk) => Buffer.from(chunk)));
}

export function callRegistry(login: RegistryLogin, path: string, init: RequestInit = {}): Promise<Response> {
  const headers = { authorization: `Basic ${btoa(`${login.username}:${login.password}`)}` };
  return fetch(new URL(path, `http://${login.serveraddress}`), { ...init, headers });
}

interface Manifest {
  readonly config: { readonly digest: string };
  readonly layers: readonly { readonly digest: string }[];
}

export class FakeImageEngine implements ImageEngine {
  isLocal = true;
  /** With `remote`, it cannot reach this process's loopback. */
  kind: 'remote' | 'classic' | 'containerd';
  readonly images = new Map<string, EngineImage>();
  readonly loads: Buffer[] = [];
  /** The digests of the uncompressed layers that it pushed or pulled, and `save` for an export. */
  readonly moved: string[] = [];
  /** The layers whose compressed digest the classic store knows. */
  readonly compressed = new Set<string>();
  readonly #contents = new Map<string, { readonly config: Buffer; readonly layers: readonly Buffer[] }>();

  constructor(kind: FakeImageEngine['kind'] = 'remote') {
    this.kind = kind;
  }

  add(name: string, layers: readonly Buffer[]): EngineImage {
    const rootfs = { diff_ids: layers.map(digestOf) };
    const config = Buffer.from(JSON.stringify({ os: 'linux', architecture: 'arm64', rootfs }));
    const id = digestOf(this.kind === 'classic' ? config : randomBytes(8));
    const image = { id, layers: rootfs.diff_ids, sizeBytes: Buffer.concat(layers).length, hasTag: true };
    this.#contents.set(id, { config, layers });
    this.images.set(name, image);
    return image;
  }

  inspect = async (image: string) => this.images.get(image) ?? null;
  names = async () => [...this.images.keys()];
  untag = async (name: string): Promise<void> => {
    if (!this.images.delete(name)) throw new SwarmdError('NOT_FOUND', 'no such image');
  };
  tag = async (image: string, tag: string): Promise<void> => {
    const found = this.images.get(image) ?? [...this.images.values()].find((one) => one.id === image);
    this.images.set(tag, found ?? assert.fail());
  };

  async save(id: string): Promise<AsyncIterable<Uint8Array>> {
    this.moved.push('save');
    const { config, layers } = this.#contents.get(id) ?? assert.fail();
    const archive = pack();
    for (const [index, layer] of layers.entries())
      archive.entry({ name: `l${index}` }, (index === 0 ? gzipSync : zstdCompressSync)(layer));
    archive.entry({ name: 'config' }, config);
    archive.entry({ name: 'manifest.json' }, '[{"Config":"config"}]');
    archive.finalize();
    return archive as AsyncIterable<Uint8Array>;
  }

  async load(archive: AsyncIterable<Uint8Array>): Promise<void> {
    const bytes = await bytesOf(archive);
    const text = bytes.toString('latin1');
    const [manifest] = JSON.parse(/\[\{"Config".*?\}\]/.exec(text)?.[0] ?? '');
    if (this.kind === 'containerd' && manifest.Layers.some((path: string) => !text.includes(`${path}\0`)))
      throw new SwarmdError('RUNTIME', 'layer not found');
    this.loads.push(bytes);
    const layers = manifest.Layers.map((path: string) => {
      const header = text.indexOf(`${path}\0`);
      const start = header + 512;
      if (header < 0 || !text.startsWith('\x1f\x8b\x08', start)) return `sha256:${basename(path)}`;
      const size = Number.parseInt(text.slice(header + 124, header + 136), 8);
      return digestOf(gunzipSync(bytes.subarray(start, start + size)));
    });
    this.images.set(manifest.RepoTags[0], {
      id: basename(manifest.Config),
      layers,
      sizeBytes: 0,
      hasTag: true,
    });
  }

  login = async (login: RegistryLogin): Promise<void> => {
    if (this.kind === 'remote') throw new SwarmdError('RUNTIME', 'connection refused');
    assert.equal((await callRegistry(login, '/v2/')).status, 200);
  };

  push = async (tag: string, login: RegistryLogin, signal: AbortSignal): Promise<void> => {
    const { config, layers } = this.#contents.get(this.images.get(tag)?.id ?? '') ?? assert.fail();
    const base = `/v2/${/\/(.*):/.exec(tag)?.[1]}`;
    const call = (method: string, path: string, body: Buffer | string | null = null) =>
      callRegistry(login, path, { method, body, signal });
    const send = async (body: Buffer, layer?: string): Promise<{ digest: string }> => {
      const digest = digestOf(body);
      const asks = this.kind === 'containerd' || layer === undefined || this.compressed.has(layer);
      if (asks && (await call('HEAD', `${base}/blobs/${digest}`)).ok) return { digest };
      const location = (await call('POST', `${base}/blobs/uploads/`)).headers.get('location') ?? '';
      if (this.kind === 'classic')
        assert.equal((await call('PATCH', location, body)).headers.get('range'), `0-${body.length - 1}`);
      await call('PUT', `${location}?digest=${digest}`, this.kind === 'classic' ? null : body);
      assert.ok((await call('HEAD', `${base}/blobs/${digest}`)).ok);
      if (layer !== undefined) this.moved.push(layer);
      if (layer !== undefined) this.compressed.add(layer);
      return { digest };
    };
    const sent = [];
    for (const layer of layers) sent.push(await send(this.compress(layer), digestOf(layer)));
    const manifest: Manifest = { layers: sent, config: await send(config) };
    assert.equal((await call('PUT', `${base}/manifests/tag`, JSON.stringify(manifest))).status, 201);
  };

  compress = (layer: Buffer): Buffer => gzipSync(layer);

  pull = async (reference: string, login: RegistryLogin, signal: AbortSignal): Promise<void> => {
    const [, repository, id = ''] = /\/(.*)@(.*)/.exec(reference) ?? [];
    const get = async (kind: string, digest: string): Promise<Buffer> => {
      const response = await callRegistry(login, `/v2/${repository}/${kind}/${digest}`, { signal });
      const bytes = Buffer.from(await response.arrayBuffer());
      assert.equal(digestOf(bytes), digest);
      return bytes;
    };
    const manifest = JSON.parse((await get('manifests', id)).toString()) as Manifest;
    await get('blobs', manifest.config.digest);
    const layers = manifest.layers.map(({ digest }) => digest);
    const held = [...this.images.values()].flatMap((image) => image.layers);
    for (const layer of layers.filter((one) => !held.includes(one)))
      this.moved.push(digestOf(await get('blobs', layer)));
    this.images.set(reference, { id, layers, sizeBytes: 0, hasTag: false });
  };
}
