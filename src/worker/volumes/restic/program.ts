/** Finds restic: a recent one on the PATH, or else the one in the official image, which is copied out once. */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, mkdir, rename, rm } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import { promisify } from 'node:util';
import { errorMessage, failedPrecondition } from '../../../base/errors.ts';
import { readImageFile } from '../../images/engine.ts';
import { receiveFile } from '../../verified-files.ts';

const RESTIC_IMAGE =
  'restic/restic:0.18.1@sha256:39d9072fb5651c80d75c7a811612eb60b4c06b32ffe87c2e9f3c7222e1797e76';
/** The first whose exit code tells a wrong password. */
export const VERSION_MIN = '0.17.1';
const VERSION_TIMEOUT_MS = 30_000;
const ADVICE = `install restic ${VERSION_MIN} or later, or set SWARMD_RESTIC_IMAGE to a copy of its image`;

export interface ProgramOptions {
  /** For the program and its caches. */
  readonly directory: string;
  readonly dockerHost: string | null;
  /** Default: the daemon's. */
  readonly env?: NodeJS.ProcessEnv;
}

async function isUsable(path: string): Promise<boolean> {
  if (!existsSync(path)) return false;
  const output = await promisify(execFile)(path, ['version'], { timeout: VERSION_TIMEOUT_MS }).catch(
    () => null,
  );
  const rank = (version: string): number =>
    version.split('.').reduce((sum, part) => sum * 1000 + Number(part), 0);
  return rank(/^restic (\d+\.\d+\.\d+)/.exec(output?.stdout ?? '')?.[1] ?? '0') >= rank(VERSION_MIN);
}

function imageOf({ directory, env = process.env }: ProgramOptions): { image: string; copy: string } {
  const image = env['SWARMD_RESTIC_IMAGE'] || RESTIC_IMAGE;
  return { image, copy: join(directory, 'bin', hash('sha256', image)) };
}

export async function installedRestic(options: ProgramOptions): Promise<string | null> {
  const { env = process.env } = options;
  // A snap is a launcher, which cannot run under another root.
  const searched = (env['PATH'] ?? '')
    .split(':')
    .filter((path) => isAbsolute(path) && !path.endsWith('/snap/bin'));
  for (const path of [...searched.map((one) => join(one, 'restic')), imageOf(options).copy])
    if (await isUsable(path)) return path;
  return null;
}

export async function findRestic(options: ProgramOptions, signal: AbortSignal): Promise<string> {
  const installed = await installedRestic(options);
  if (installed !== null) return installed;
  const { dockerHost } = options;
  const { image, copy } = imageOf(options);
  const programs = dirname(copy);
  if (dockerHost === null)
    throw failedPrecondition(
      `this node has no container engine to bring restic; install restic ${VERSION_MIN} or later`,
    );
  try {
    await mkdir(programs, { recursive: true, mode: 0o700 });
    const { path } = await receiveFile(programs, readImageFile(dockerHost, image, '/usr/bin/restic', signal));
    await using _temporary = { [Symbol.asyncDispose]: () => rm(path, { force: true }) };
    await chmod(path, 0o700);
    if (!(await isUsable(path))) throw new Error(`its program is too old, or cannot run in ${programs}`);
    await rename(path, copy);
    return copy;
  } catch (error) {
    signal.throwIfAborted();
    throw failedPrecondition(`cannot get restic from the image ${image} (${errorMessage(error)}); ${ADVICE}`);
  }
}
