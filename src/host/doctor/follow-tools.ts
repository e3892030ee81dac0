/** The check `host.following`. A missing program is a warning only on a node that has needed it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { findBuildx } from '../../builds/buildx.ts';
import type { Check } from '../../model/doctor.ts';
import { check } from './core/checks.ts';

export async function checkFollowTools(dataDir: string, signal: AbortSignal): Promise<Check> {
  const id = 'host.following';
  const hasGit = (process.env['PATH'] ?? '').split(':').some((path) => existsSync(join(path, 'git')));
  if (!hasGit && existsSync(join(dataDir, 'git')))
    return check(
      id,
      'warning',
      'git is not installed, so this manager cannot fetch a followed repository',
      'apt-get install git',
    );
  // Like a build, this must not find a plugin in root's home.
  const env = { PATH: process.env['PATH'], DOCKER_CONFIG: join(dataDir, 'no-docker-config') };
  const hasBuildx = (await findBuildx({ env, signal })) !== null;
  if (!hasBuildx && existsSync(join(dataDir, 'builds')))
    return check(
      id,
      'warning',
      'buildx is not installed, so this node cannot build a Dockerfile that needs BuildKit',
      'Install the package docker-buildx-plugin (Docker) or docker-buildx (Debian 13, Ubuntu).',
    );
  const state = (has: boolean): string => (has ? 'installed' : 'not installed, and was not needed yet');
  return check(id, 'ok', `git is ${state(hasGit)}; buildx is ${state(hasBuildx)}`);
}
