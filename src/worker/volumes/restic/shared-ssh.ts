/**
 * Lets the runs of restic share one SSH connection to a target, because firewalls limit new ones (ADR 101).
 * Invariant: the process that holds the connection sees no volume, and ends by itself once it is idle.
 */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { shellQuote } from '../../../base/shell-word.ts';
import { SingleFlight } from '../../runtime/single-flight.ts';
import type { Needs } from './confine.ts';
import { hasExited } from './failures.ts';
import { nameOf, type Repository, repositoryNeeds, secretsOf } from './repository.ts';
import { runRestic } from './run.ts';

const IDLE_SECONDS = 10;
const EXIT_SSH = 255;
const logins = new SingleFlight<string>();

/**
 * Uses the connection, or else logs in: it may have just ended, or have no session left. Only then does ssh run its
 * proxy, which leaves a mark. The key is gone before restic reads a volume.
 */
const connectScript = (socket: string): string => `key=$(cat /ssh/key); : >/ssh/key; rm /ssh/key 2>&-
ssh -F /ssh/config -S ${socket} -o ControlMaster=auto -o "ProxyCommand=/bin/sh -c ': >/ssh/alone'" -s target sftp 2>/dev/null
[ -e /ssh/alone ] || exit
printf '%s\\n' "$key" >/ssh/key
. /ssh/login`;

/** Logs in if need be. The result has the script by which restic connects. */
export async function sharedSshNeeds(
  repository: Repository,
  directory: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<Needs> {
  if (!('url' in repository) || !nameOf(repository).startsWith('sftp:')) return {};
  const shared = join(directory, 'ssh');
  const name = hash('sha256', JSON.stringify([repository.url, repository.credentials])).slice(0, 16);
  const [mounts, socket] = [
    [{ source: shared, target: '/ssh/shared', options: 'bind,rw' }],
    `/ssh/shared/${name}`,
  ];
  const logIn = async ({ signal: own }: AbortController): Promise<string> => {
    const said: string[] = [];
    await mkdir(shared, { recursive: true, mode: 0o700 });
    const script = `exec ssh -F /ssh/config -S ${socket} -o ControlMaster=auto -o ControlPersist=${IDLE_SECONDS} -s target sftp 2>&1 >/dev/null`;
    const needs = [...repositoryNeeds(repository, 'read'), { mounts, script }];
    const run = {
      program: null,
      root: join(directory, 'root'),
      needs,
      name: 'ssh',
      secrets: secretsOf(repository),
      isReader: true,
      onLine: (line: string) => void said.push(line),
    };
    return await runRestic(run, clock, own).then(
      () => '',
      (error: unknown) => (hasExited(error, EXIT_SSH) ? said.join('\n') || 'cannot log in' : ''),
    );
  };
  const failure = existsSync(join(shared, name)) ? '' : await logins.join(join(shared, name), logIn, signal);
  if (failure === '') return { mounts, files: { '/ssh/connect': connectScript(socket) } };
  // restic reports it as its own failure, without a second wait for the server.
  return {
    files: { '/ssh/connect': `printf '%s\\n' ${shellQuote(failure)} >&2; sleep 1; exit ${EXIT_SSH}` },
  };
}
