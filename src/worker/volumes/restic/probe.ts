/** The check `host.restic` of `swarmd doctor`. It backs a file up and restores it, but pulls no image. */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Check } from '../../../model/doctor.ts';
import { installedRestic, type ProgramOptions, VERSION_MIN } from './program.ts';
import { requireConfinement } from './run.ts';
import { timeLimit } from '../../../base/abort.ts';
import { Restic } from './restic.ts';

/** The leader waits only so long for a node's checks. */
const TRIAL_MS_MAX = 8_000;

export async function probeRestic(
  options: ProgramOptions,
  clock: Clock,
  signal: AbortSignal,
): Promise<Check> {
  const check = (status: Check['status'], message: string, remedy = ''): Check => ({
    id: 'host.restic',
    status,
    message,
    remedy,
  });
  using limit = timeLimit(clock, TRIAL_MS_MAX, undefined, signal);
  const wasNeeded = existsSync(options.directory);
  const problem = (reason: string, remedy: string): Check => {
    const message = `volumes cannot be backed up or moved here: ${reason}`;
    return wasNeeded ? check('warning', message, remedy) : check('skipped', message);
  };
  const program = await installedRestic(options);
  if (program === null && (wasNeeded || options.dockerHost === null))
    return problem(
      `there is no restic ${VERSION_MIN} or later`,
      "Put it on the daemon's PATH, or let the engine pull its image.",
    );
  try {
    await using root = await mkdtempDisposable(join(tmpdir(), 'swarmd-restic-'));
    await requireConfinement(program, root.path, clock, signal);
  } catch (error) {
    return problem(errorMessage(error), 'Run the daemon as root, in a unit that allows mount namespaces.');
  }
  if (program === null) return check('ok', 'restic will come from its image when it is needed');
  try {
    await backUpAndRestore(program, clock, limit.signal);
    return check('ok', 'restic has backed up and restored a test file');
  } catch (error) {
    if (limit.signal.aborted) return check('skipped', 'the node is too busy for a test backup');
    return check(
      'warning',
      `a test backup and restore failed: ${errorMessage(error)}`,
      `Check that ${tmpdir()} has room, and that ${program} is an official build of restic.`,
    );
  }
}

async function backUpAndRestore(program: string, clock: Clock, signal: AbortSignal): Promise<void> {
  await using root = await mkdtempDisposable(join(tmpdir(), 'swarmd-restic-'));
  const at = (path: string): string => join(root.path, path);
  const restic = new Restic({ directory: at('restic'), dockerHost: null, clock, program });
  const [repository, content] = [{ directory: at('repository'), password: randomUUID() }, randomUUID()];
  await mkdir(at('volume'));
  await writeFile(at('volume/file'), content);
  const { snapshot } = await restic.backup(repository, at('volume'), { signal, mayCreate: true });
  await restic.restore(repository, snapshot, at('restored'), { signal });
  if ((await readFile(at('restored/file'), 'utf8')) !== content) throw new Error('the restored file differs');
}
