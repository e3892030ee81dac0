/**
 * Asks a target why restic has failed there: restic has no exit code for a refused login or a full disk (ADR 147).
 * Invariant: the answer changes an error's code and message, and never the details by which damage is judged.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { abortable, timeLimit } from '../../../base/abort.ts';
import type { Clock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-word.ts';
import type { RemoteRepository } from '../../../model/volumes/steps.ts';
import { checkTarget, type TargetAddress } from '../../../model/volumes/target.ts';
import { EXIT_UNAVAILABLE, type Needs } from './confine.ts';
import { EXIT_FATAL, hasExited } from './failures.ts';
import { repositoryNeeds } from './repository.ts';
import { runRestic } from './run.ts';
import { type S3Request, s3Status } from './s3-request.ts';

const PROBE_MS_MAX = 5_000;
/** restic deletes the packs that it could not finish, so a full disk has up to this much room again. */
const FULL_BELOW_BYTES = 80 * 2 ** 20;

const CAUSES = { PERMISSION_DENIED: 'access was refused', RESOURCE_EXHAUSTED: 'no space is left' };
type Cause = keyof typeof CAUSES | null;

interface Probe {
  readonly repository: RemoteRepository;
  readonly isWrite: boolean;
  /** For the confinement. */
  readonly root: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** The last line that a script prints. */
async function outputOf(needs: readonly Needs[], { root, clock, signal }: Probe): Promise<string> {
  let last = '';
  const onLine = (line: string): void => void (last = line);
  await runRestic(
    { program: null, root, needs, name: 'probe', secrets: [], isReader: true, onLine },
    clock,
    signal,
  );
  return last;
}

async function ofDirectory(directory: string, probe: Probe): Promise<Cause> {
  const path = shellQuote(directory);
  const look = `if [ -w ${path} ]; then stat -f -c '%b %a %S %c %d' ${path}; else echo refused; fi`;
  const found = await outputOf([{ checks: [`export FOUND="$(${look})"`], script: 'echo "$FOUND"' }], probe);
  if (found === 'refused') return 'PERMISSION_DENIED';
  const [blocks = 0, free = 0, blockBytes = 0, inodes = 0, freeInodes] = found.split(' ').map(Number);
  const isFull = (blocks > 0 && free * blockBytes < FULL_BELOW_BYTES) || (inodes > 0 && freeInodes === 0);
  return isFull ? 'RESOURCE_EXHAUSTED' : null;
}

async function ofS3({ endpoint, path }: TargetAddress & { kind: 's3' }, probe: Probe): Promise<Cause> {
  const { repository, isWrite, clock, signal } = probe;
  const { credentials } = repository;
  // Only restic has the keys of a role.
  if (credentials['AWS_ACCESS_KEY_ID'] === undefined) return null;
  const ask = (method: S3Request['method'], name: string): Promise<number> =>
    s3Status({
      method,
      endpoint,
      path: join(path, repository.path, name),
      credentials,
      nowMs: clock.nowMs(),
      signal,
    });
  const status = await (isWrite ? ask('PUT', 'probe') : ask('HEAD', 'config'));
  if (isWrite && status === 200) await ask('DELETE', 'probe');
  if (status === 507) return 'RESOURCE_EXHAUSTED';
  return status === 401 || status === 403 ? 'PERMISSION_DENIED' : null;
}

/** ssh has one exit code too. If a server greets and no login follows, one side has refused the other's key. */
async function ofSftp({ host, port, path }: TargetAddress & { kind: 'sftp' }, probe: Probe): Promise<Cause> {
  const { repository, isWrite, signal } = probe;
  const socket = connect(port, host.replace(/^\[|\]$/g, ''));
  const greeting = await once(socket, 'data', { signal }).finally(() => socket.destroy());
  if (!String(greeting[0]).startsWith('SSH-')) return null;
  // A login empties the key.
  const script = `printf '%s\\n' ${shellQuote(`df ${JSON.stringify(path)}`)} | sftp -F /ssh/config -b - target
    [ $? != 255 ] || [ ! -s /ssh/key ] || echo refused`;
  const found = await outputOf([...repositoryNeeds(repository, 'read'), { script }], probe);
  if (found === 'refused') return 'PERMISSION_DENIED';
  const freeKib = Number(/^\s*[1-9]\d*\s+\d+\s+(\d+)\s/.exec(found)?.[1] ?? Infinity);
  return isWrite && freeKib * 1024 < FULL_BELOW_BYTES ? 'RESOURCE_EXHAUSTED' : null;
}

async function causeOf(error: SwarmdError, probe: Probe): Promise<Cause> {
  const target = checkTarget(probe.repository.url, probe.repository.credentials);
  if (!target.ok) return null;
  if (target.value.kind === 's3') return await ofS3(target.value, probe);
  if (target.value.kind === 'sftp') return await ofSftp(target.value, probe);
  // With the other code the disk may be unmounted.
  return probe.isWrite && hasExited(error, EXIT_FATAL) ? await ofDirectory(target.value.path, probe) : null;
}

/** The error as it is, unless the target shows a cause in time. */
export async function withCause(error: unknown, probe: Probe): Promise<unknown> {
  if (!hasExited(error, EXIT_FATAL, EXIT_UNAVAILABLE)) return error;
  using limit = timeLimit(probe.clock, PROBE_MS_MAX, undefined, probe.signal);
  const { signal } = limit;
  const cause = await abortable(signal, () => causeOf(error, { ...probe, signal })).catch(() => null);
  probe.signal.throwIfAborted();
  if (cause === null) return error;
  return new SwarmdError(cause, `${error.message}; ${CAUSES[cause]}`, { details: error.details });
}
