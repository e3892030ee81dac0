/** `cp`: copies files between this machine and a running task, with the semantics of `docker cp`. */
import { stat } from 'node:fs/promises';
import { basename, dirname, posix, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Headers } from 'tar-fs';
import { SwarmdError } from '../../base/errors.ts';
import type { ChannelFrame, TaskChannel } from '../../model/task-io.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { fullRef } from '../connection/short-names.ts';

/** Source or target of a copy: a path in a task, or a local one. `-` is a tar archive on standard input or output. */
export interface CopyEnd {
  readonly ref: string | null;
  readonly path: string;
}

/** Parses `web.1:/etc/hosts` or `./file`. A local path that contains a colon needs a `/` before it. */
export function parseCopyEnd(text: string): CopyEnd {
  const colon = text.indexOf(':');
  if (colon <= 0 || text.startsWith('.') || text.slice(0, colon).includes('/'))
    return { ref: null, path: text };
  return { ref: text.slice(0, colon), path: text.slice(colon + 1) };
}

export function registerCopy(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('cp', 'copy files between a task and this machine')
    .argument('<source>', 'TASK:PATH or PATH; - is a tar archive from standard input')
    .argument('<target>', 'PATH or TASK:PATH; - is a tar archive to standard output');
  withConnectionFlags(command).run(run, async ([source = '', target = ''], self) => {
    const [from, to] = [parseCopyEnd(source), parseCopyEnd(target)];
    if ((from.ref === null) === (to.ref === null)) {
      throw new UsageError(
        'one path must be in a task (TASK:PATH) and the other on this machine',
        fullName(self),
        1,
      );
    }
    await withApi(self, run.cli, async (api) => {
      const ref = await fullRef(run.cli, api, from.ref ?? to.ref ?? '');
      await (from.ref === null
        ? copyIn(run.cli, api, from.path, ref, to.path)
        : copyOut(run.cli, api, ref, from.path, to.path));
    });
  });
}

/** Splits a channel into its first frame, which describes the file, and the archive's bytes. */
async function openArchive(channel: TaskChannel): Promise<{
  readonly file: Extract<ChannelFrame, { kind: 'file' }>;
  readonly bytes: AsyncIterable<Uint8Array>;
}> {
  const frames = channel[Symbol.asyncIterator]();
  const { value: file } = await frames.next();
  if (file?.kind !== 'file') throw new SwarmdError('INTERNAL', 'the task sent an archive without a name');
  const bytes = async function* (): AsyncGenerator<Uint8Array> {
    for (let step = await frames.next(); step.done !== true; step = await frames.next()) {
      if (step.value.kind === 'data') yield step.value.bytes;
    }
  };
  return { file, bytes: bytes() };
}

/** Renames the archive's top-level entry, also in the targets of hard links. */
function renamed(header: Headers, name: string): Headers {
  const rename = (path: string): string => path.replace(/^(?:\.\/)?[^/]+/, () => name);
  header.name = rename(header.name);
  // tar-stream sets `linkname`, but the types of tar-fs omit it.
  const linked = header as Headers & { linkname?: string | null };
  if (header.type === 'link' && typeof linked.linkname === 'string')
    linked.linkname = rename(linked.linkname);
  return header;
}

async function isDirectory(path: string): Promise<boolean | null> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => null,
  );
}

export async function copyOut(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  path: string,
  target: string,
): Promise<void> {
  const purpose = { kind: 'copy-out', path } as const;
  const channel = api.openChannel({ ref, purpose }, { signal: cli.interrupt });
  const { file, bytes } = await openArchive(channel);
  if (target === '-') {
    for await (const piece of bytes) cli.terminal.stdout.write(piece);
    return;
  }
  const { directory, name } = await localTarget(cli, target, file).catch((error: unknown) => {
    channel.destroy();
    throw error;
  });
  const { extract } = await import('tar-fs');
  await pipeline(Readable.from(bytes), extract(directory, { map: (header) => renamed(header, name) }));
}

/** Where a copy goes on this machine: into `target` if that is a directory, otherwise in its place. */
export async function localTarget(
  cli: CliEnv,
  target: string,
  file: { readonly name: string; readonly isFolder: boolean },
): Promise<{ readonly directory: string; readonly name: string }> {
  const localPath = resolve(cli.cwd, target);
  const exists = await isDirectory(localPath);
  if (exists === null && (target.endsWith('/') || (await isDirectory(dirname(localPath))) !== true))
    throw new SwarmdError(
      'NOT_FOUND',
      `no such directory on this machine: ${target.endsWith('/') ? localPath : dirname(localPath)}`,
    );
  if (exists === false && file.isFolder)
    throw new SwarmdError('INVALID_ARGUMENT', `cannot overwrite file ${target} with a directory`);
  return exists === true
    ? { directory: localPath, name: file.name }
    : { directory: dirname(localPath), name: basename(localPath) };
}

export async function copyIn(
  cli: CliEnv,
  api: ApiConnection,
  source: string,
  ref: string,
  path: string,
  { keepsOwners = false } = {},
): Promise<void> {
  const localPath = source === '-' ? null : resolve(cli.cwd, source);
  if (localPath !== null && (await isDirectory(localPath)) === null)
    throw new SwarmdError('NOT_FOUND', `no such file or directory on this machine: ${source}`);
  const target =
    localPath === null
      ? { directory: path, name: '' }
      : await targetIn(cli, api, ref, path, basename(localPath));
  const purpose = { kind: 'copy-in', path: target.directory } as const;
  const channel = api.openChannel({ ref, purpose }, { signal: cli.interrupt });
  const { pack } = await import('tar-fs');
  const archive =
    localPath === null
      ? (cli.openKeyboard().input as AsyncIterable<Uint8Array>)
      : pack(dirname(localPath), {
          entries: [basename(localPath)],
          // Local user ids mean nothing inside the task, but Compose keeps them.
          map: (header) => Object.assign(renamed(header, target.name), keepsOwners ? {} : { uid: 0, gid: 0 }),
        });
  const sending = async (): Promise<void> => {
    for await (const bytes of archive) await channel.write({ kind: 'data', bytes: bytes as Uint8Array });
    channel.end();
  };
  // Errors from the task surface below, when the channel ends.
  sending().catch(() => channel.destroy());
  for await (const _ of channel);
}

/** Where the copy goes: into `path` if that is a directory, otherwise into its parent under its base name. */
async function targetIn(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  path: string,
  name: string,
): Promise<{ readonly directory: string; readonly name: string }> {
  const purpose = { kind: 'copy-out', path } as const;
  const channel = api.openChannel({ ref, purpose }, { signal: cli.interrupt });
  try {
    const { file } = await openArchive(channel);
    if (file.isFolder) return { directory: path, name };
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND' || path.endsWith('/')) throw error;
  } finally {
    channel.destroy();
  }
  return { directory: posix.dirname(path), name: posix.basename(path) };
}
