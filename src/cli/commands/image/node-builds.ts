/** Has the nodes build the images of a command, for a caller who may not use the engine. */
import { randomUUID } from 'node:crypto';
import { mkdtempDisposable, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '../../../base/clock.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { usedImages } from '../../../builds/dockerfile.ts';
import { packBuilds } from '../../../builds/pack.ts';
import { archivesOf, type PackedBuild } from '../../../model/images/builds.ts';
import type { NamedImage } from '../../../model/images/resolve.ts';
import { type ArchivePiece, type ArchivePlace, PIECE_BYTES } from '../../../model/images/uploads.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { diskFiles } from '../stack/compose-files.ts';

/** The pause while the leader does not know the build. */
const IDLE_MS = 50;

interface NodeBuildOptions {
  readonly withRegistryAuth: boolean;
  readonly isOneOff: boolean;
  readonly onOutput: (text: string) => void;
}

export async function buildThroughLeader(
  cli: CliEnv,
  api: ApiConnection,
  { name: stack, builds: wanted, services }: StackPlan,
  { withRegistryAuth, isOneOff, onOutput }: NodeBuildOptions,
): Promise<readonly NamedImage[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'swarmd-'));
  const builds = await packBuilds(wanted, diskFiles, directory.path, services);
  const registryAuths = withRegistryAuth ? loginsFor(cli, builds) : [];
  const session = { stack, id: randomUUID() };
  const broken = new AbortController();
  const signal = AbortSignal.any([cli.interrupt, broken.signal]);
  const state = { isOver: false };
  const feed = async (): Promise<void> => {
    for (let piece: ArchivePiece | undefined; !state.isOver;) {
      const { output, wanted: place } = await api.call(
        'image.feed',
        { ...session, ...(piece && { piece }) },
        { signal },
      );
      onOutput(output);
      piece = place && (await pieceAt(directory.path, builds, place));
      if (piece === undefined && output === '') await sleep(cli.clock, IDLE_MS, signal);
    }
  };
  const built = api.call('image.build', { ...session, builds, registryAuths, isOneOff }, { signal });
  const fed = feed().catch((error: unknown) => broken.abort(error));
  try {
    return await built;
  } catch (error) {
    broken.signal.throwIfAborted();
    throw error;
  } finally {
    state.isOver = true;
    await fed;
  }
}

function loginsFor(cli: CliEnv, builds: readonly PackedBuild[]): string[] {
  const images = builds.flatMap(({ recipe }) => usedImages(recipe, recipe.dockerfileInline ?? ''));
  return [...new Set(images.flatMap((image) => registryAuthFor(cli, image).registryAuth ?? []))];
}

async function pieceAt(
  directory: string,
  builds: readonly PackedBuild[],
  { archive, offset }: ArchivePlace,
): Promise<ArchivePiece> {
  // The server must not choose which file of this machine it gets.
  if (!builds.some(({ recipe }) => archivesOf(recipe).includes(archive)))
    throw invalidArgument('the leader asked for an unknown context');
  await using file = await open(join(directory, archive));
  const { buffer, bytesRead } = await file.read(Buffer.alloc(PIECE_BYTES), 0, PIECE_BYTES, offset);
  return { archive, offset, data: buffer.toString('base64', 0, bytesRead) };
}
