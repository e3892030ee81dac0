/** Puts `stand-in.sh` in the place of a project's images, Dockerfiles and programs, so that none of its code runs. */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { busyboxEntries, rootEntries } from '../../examples/voting/lib/node-image.ts';
import { type TarEntry, tarOf } from '../../examples/voting/lib/tar.ts';
import type { Engine } from '../e2e/lib/engine.ts';
import type { ProjectModel } from './model.ts';

export const STAND_IN = '/.stand-in/main';
const BASE_IMAGE = 'swarmd-test/stand-in:1';
const SCRIPT = readFileSync(join(import.meta.dirname, 'stand-in.sh'), 'utf8');

function entriesOf(model: ProjectModel): TarEntry[] {
  const services = Object.values(model.services);
  const programs = services
    .flatMap(({ entrypoint, healthcheck }) => [
      entrypoint?.[0],
      healthcheck?.test?.[0] === 'CMD' ? healthcheck.test[1] : undefined,
    ])
    .filter((program) => program !== undefined)
    .map((program) => resolve(program.includes('/') ? '/' : '/bin', program));
  const names = services.flatMap(({ user = '' }) => user.split(':')).filter((name) => /^\D/.test(name));
  const accounts = [...new Set(['root', ...names])];
  // Without these, swarmd would give a new volume to the container's user, and Docker would leave it to root.
  const volumes = services.flatMap((one) => one.volumes ?? []).filter(({ type }) => type === 'volume');
  const entries: TarEntry[] = [
    ...volumes.map(({ target }): TarEntry => ({ kind: 'folder', path: target.slice(1), mode: 0o777 })),
    ...rootEntries(),
    ...busyboxEntries().map((entry) => ({ ...entry, path: entry.path.replace('bin/', '.stand-in/') })),
    ...[STAND_IN, '/bin/sh', ...programs].map(
      (path): TarEntry => ({ kind: 'text', path: path.slice(1), text: SCRIPT, mode: 0o755 }),
    ),
    {
      kind: 'text',
      path: 'etc/passwd',
      text: accounts.map((name, id) => `${name}:x:${id}:${id}::/:\n`).join(''),
    },
    { kind: 'text', path: 'etc/group', text: accounts.map((name, id) => `${name}:x:${id}:\n`).join('') },
  ];
  return [...new Map(entries.map((entry) => [entry.path, entry])).values()];
}

/** Gives every engine the same image, as a registry would, under each name that the project pulls. */
export async function loadStandIns(
  model: ProjectModel,
  first: Engine,
  others: readonly Engine[],
): Promise<void> {
  const docker = (engine: Engine, ...args: string[]): Promise<string> =>
    engine.host.run(['docker', '-H', `unix://${engine.socketPath}`, ...args], { timeoutMs: 120_000 });
  // Compose does not build an image whose name an earlier project has left.
  await docker(first, 'image', 'prune', '--all', '--force');
  const query = new URLSearchParams({
    fromSrc: '-',
    repo: BASE_IMAGE,
    changes: `ENTRYPOINT ["${STAND_IN}"]`,
  });
  await first.call({
    method: 'POST',
    path: `/images/create?${query.toString()}`,
    tar: tarOf(entriesOf(model)),
  });
  const images = new Set(
    Object.values(model.services).flatMap(({ image, build }) => (build ? [] : (image ?? []))),
  );
  for (const image of images) await docker(first, 'tag', '--', BASE_IMAGE, image);
  const archive = join(first.host.directory, 'stand-ins.tar');
  await docker(first, 'save', '-o', archive, '--', BASE_IMAGE, ...images);
  await Promise.all(others.map((engine) => docker(engine, 'load', '-i', archive)));
}

/** Rewrites a copy of the project. A built image reports its target and arguments as variables. */
export function replacePrograms(model: ProjectModel, directory: string): void {
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const isProgram = entry.isFile() && (statSync(path).mode & 0o111) !== 0;
    if (isProgram && /^(#!|.ELF)/.test(readFileSync(path, 'latin1'))) writeFileSync(path, SCRIPT);
  }
  const builds = Object.values(model.services).flatMap(({ build }) => build ?? []);
  const files = Map.groupBy(builds, ({ context, dockerfile = 'Dockerfile' }) => resolve(context, dockerfile));
  for (const [path, users] of files) {
    const args = [...new Set(users.flatMap((build) => Object.keys(build.args ?? {})))];
    const stages = [...new Set(users.flatMap(({ target }) => target ?? [])), 'last-stage'].flatMap(
      (stage) => [
        `FROM ${BASE_IMAGE} AS ${stage}`,
        ...args.map((name) => `ARG ${name}`),
        `ENV BUILT="${[stage, ...args.map((name) => `$${name}`)].join(' ')}"`,
        'LABEL built="$BUILT"',
      ],
    );
    if (existsSync(path)) writeFileSync(path, `${stages.join('\n')}\n`);
  }
}
