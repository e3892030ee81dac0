/** The images of the witness. They are pushed as a builder in CI would: one OCI manifest, without an index. */
import { hash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { busyboxEntries, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { type TarEntry, tarOf } from '../../../examples/voting/lib/tar.ts';
import { PRIVATE_REGISTRY, REGISTRY } from '../../programs/guides/lib/registry.ts';
import type { Machine } from '../../programs/guides/lib/scene.ts';
import type { Project } from '../project.ts';

/** The database's image, and the base of the builds. */
export const WITNESS_IMAGE = `${REGISTRY}/witness:1.0`;

export function imageOf({ image, code }: Project): string {
  return `${image === 'private' ? PRIVATE_REGISTRY : REGISTRY}/shop:1.${code}`;
}

export function versionFileOf({ code, defect }: Project): string {
  return `CODE=${code}${defect === null ? '' : ` DEFECT=${defect}`}`;
}

let baseLayer: Promise<Buffer> | undefined;

function baseEntries(): TarEntry[] {
  const witness = readFileSync(join(import.meta.dirname, 'witness.sh'), 'utf8');
  return [
    ...rootEntries(),
    ...busyboxEntries(),
    ...['app', 'www', 'www/cgi-bin'].map((path): TarEntry => ({ kind: 'folder', path })),
    { kind: 'text', path: 'bin/witness', text: witness, mode: 0o755 },
    { kind: 'link', path: 'www/cgi-bin/witness', target: '/bin/witness' },
  ];
}

function codeEntry(project: Project): TarEntry {
  // The kernel refuses this file as it refuses a program for another processor, even if an emulator is installed.
  if (project.defect === 'processor')
    return { kind: 'text', path: 'bin/witness', text: '\x7fELF', mode: 0o755 };
  return { kind: 'text', path: 'app/version', text: versionFileOf(project) };
}

/** Pushes the project's image, or with null the witness alone. */
export async function pushImage({ host }: Machine, project: Project | null): Promise<void> {
  const [, name, tag] = /\/(.+):(.+)$/.exec(project === null ? WITNESS_IMAGE : imageOf(project)) ?? [];
  const url = `http://${REGISTRY}/v2/${name}`;
  const typeOf = (kind: string): string => `application/vnd.oci.image.${kind}`;
  const upload = async (
    kind: string,
    content: Buffer,
  ): Promise<{ mediaType: string; digest: string; size: number }> => {
    const digest = `sha256:${hash('sha256', content)}`;
    const file = join(host.directory, 'blob');
    writeFileSync(file, content);
    const start = `${url}/blobs/uploads/?mount=${digest}&from=witness`;
    const place = await host.run(['curl', '-fsS', '-XPOST', '-w', '%header{location}', start]);
    if (!place.endsWith(digest)) await host.run(['curl', '-fsS', '-T', file, `${place}&digest=${digest}`]);
    return { mediaType: typeOf(kind), digest, size: content.length };
  };
  baseLayer ??= buffer(tarOf(baseEntries()));
  const layers = [await upload('layer.v1.tar', await baseLayer)];
  if (project !== null) layers.push(await upload('layer.v1.tar', await buffer(tarOf([codeEntry(project)]))));
  const settings = {
    os: 'linux',
    architecture: (process.arch === 'x64') === (project?.defect === 'processor') ? 'arm64' : 'amd64',
    config: { Env: ['PATH=/bin'], User: `${project?.user ?? 0}` },
    rootfs: { type: 'layers', diff_ids: layers.map(({ digest }) => digest) },
    history: layers.map(() => ({ created_by: 'CI' })),
  };
  const config = await upload('config.v1+json', Buffer.from(JSON.stringify(settings)));
  const mediaType = typeOf('manifest.v1+json');
  const manifest = JSON.stringify({ schemaVersion: 2, mediaType, config, layers });
  await host.run([
    'curl',
    '-fsS',
    '-XPUT',
    '-H',
    `Content-Type: ${mediaType}`,
    '-d',
    manifest,
    `${url}/manifests/${tag}`,
  ]);
}
