/** The images of the witness. They are pushed as a builder in CI would: one OCI manifest, without an index. */
import { hash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { busyboxEntries, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { type TarEntry, tarOf } from '../../../examples/voting/lib/tar.ts';
import { PRIVATE_REGISTRY, REGISTRY } from '../../programs/guides/lib/registry.ts';
import type { Machine } from '../../programs/guides/lib/scene.ts';
import { POSTGRES_HOME } from '../../support/needs.ts';
import { postgresEntries } from '../../support/postgres-image.ts';
import type { Project } from '../project.ts';

/** The database's image, and the base of the builds. */
export const WITNESS_IMAGE = `${REGISTRY}/witness:1.0`;
/** The witness in front of a real server. */
export const POSTGRES_IMAGE = `${REGISTRY}/postgres:15`;

export function imageOf({ image, code }: Project): string {
  return `${image === 'private' ? PRIVATE_REGISTRY : REGISTRY}/shop:1.${code}`;
}

export function versionFileOf({ code, defect }: Project): string {
  return `CODE=${code}${defect === null ? '' : ` DEFECT=${defect}`}`;
}

let baseLayer: Promise<Buffer> | undefined;
let postgresLayer: Promise<Buffer> | undefined;

function witnessEntries(): TarEntry[] {
  const witness = readFileSync(join(import.meta.dirname, 'witness.sh'), 'utf8');
  return [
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
export async function pushImage(machine: Machine, project: Project | null): Promise<void> {
  baseLayer ??= buffer(tarOf([...rootEntries(), ...busyboxEntries(), ...witnessEntries()]));
  const layers = [await baseLayer];
  if (project !== null) layers.push(await buffer(tarOf([codeEntry(project)])));
  await push(machine, project === null ? WITNESS_IMAGE : imageOf(project), layers, {
    user: project?.user ?? 0,
    isForeign: project?.defect === 'processor',
  });
}

export async function pushPostgresImage(machine: Machine): Promise<void> {
  const script: TarEntry = {
    kind: 'file',
    path: 'app/postgres.sh',
    from: join(import.meta.dirname, 'postgres.sh'),
  };
  postgresLayer ??= buffer(tarOf(postgresEntries([...witnessEntries(), script])));
  await push(machine, POSTGRES_IMAGE, [await postgresLayer], { path: `/bin:${POSTGRES_HOME}/bin` });
}

async function push(
  { host }: Machine,
  image: string,
  archives: readonly Buffer[],
  { user = 0, isForeign = false, path = '/bin' },
): Promise<void> {
  const [, name, tag] = /\/(.+):(.+)$/.exec(image) ?? [];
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
  const layers = [];
  for (const archive of archives) layers.push(await upload('layer.v1.tar', archive));
  const settings = {
    os: 'linux',
    architecture: (process.arch === 'x64') === isForeign ? 'arm64' : 'amd64',
    config: { Env: [`PATH=${path}`], User: `${user}` },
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
