/**
 * Unpacks the artifacts of a process task into its directory. Archives are extracted as the task's user, so that their
 * entries can reach nothing that the task could not.
 */
import { createWriteStream } from 'node:fs';
import { chmod, chown, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { SwarmdError } from '../../../base/errors.ts';
import type { Artifact } from '../../../model/spec.ts';
import { type ArtifactSources, contentOf, filePlace, unpackError } from '../artifacts/content.ts';
import type { Chunks } from '../artifacts/entries.ts';
import { exitCodeOf, startCommand } from './command.ts';
import { pathBelow } from './files.ts';
import type { ProcessUser } from './sandbox/user.ts';
import { requireInside } from './safe-paths.ts';

/** Unpacks every artifact into the task's working directory. */
export async function unpackArtifacts(
  work: string,
  sources: ArtifactSources,
  user: ProcessUser | null,
): Promise<void> {
  for (const artifact of sources.container.artifacts ?? []) {
    const content = await contentOf(artifact, sources);
    if (content.kind === 'tree') {
      await extract(
        await createDirectoryIn(work, artifact.target ?? '', user),
        content.read(),
        artifact,
        user,
      );
      continue;
    }
    const name = pathBelow(filePlace(artifact, content.name));
    const place = join(work, name);
    await createDirectoryIn(work, join(name, '..'), user);
    // Remove first, so that a symlink of that name is replaced instead of followed.
    await rm(place, { force: true });
    await pipeline(content.read(), createWriteStream(place, { mode: 0o600 }));
    await chmod(place, content.mode);
    if (user !== null) await chown(place, user.uid, user.gid);
  }
}

async function createDirectoryIn(work: string, target: string, user: ProcessUser | null): Promise<string> {
  let directory = work;
  const parts = target === '' || target === '.' || target === './' ? [] : pathBelow(target).split('/');
  for (const part of parts) {
    directory = join(directory, part);
    await mkdir(directory, { recursive: true, mode: 0o755 });
    await requireInside(work, directory);
    if (user !== null) await chown(directory, user.uid, user.gid);
  }
  return directory;
}

async function extract(
  directory: string,
  archive: Chunks,
  artifact: Artifact,
  user: ProcessUser | null,
): Promise<void> {
  const args = ['--extract', '--file=-', '--no-same-owner', `--directory=${directory}`];
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' };
  const command = { file: 'tar', args, cwd: '/', env, uid: user?.uid ?? null, gid: user?.gid ?? null };
  const child = await startCommand(command, ['pipe', 'ignore', 'pipe']);
  const exit = exitCodeOf(child);
  let stderr = '';
  child.stderr?.on('data', (bytes: Buffer) => {
    if (stderr.length < 500) stderr += bytes.toString('utf8');
  });
  const failure = child.stdin && (await pipeline(archive, child.stdin).catch((error: unknown) => error));
  const code = await exit;
  // Any other error is the pipe's: if tar failed, its stderr has the reason.
  if (failure instanceof SwarmdError) throw failure;
  if (code !== 0) throw unpackError(artifact, stderr.trim() || `tar ended with ${code}`);
}
