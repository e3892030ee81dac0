/** The check `host.restic` of `swarmd doctor`. It pulls no image. */
import { existsSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Check } from '../../../model/doctor.ts';
import { installedRestic, type ProgramOptions, VERSION_MIN } from './program.ts';
import { requireConfinement } from './run.ts';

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
    await requireConfinement(program ?? '/bin/true', root.path, clock, signal);
  } catch (error) {
    return problem(errorMessage(error), 'Run the daemon as root, in a unit that allows mount namespaces.');
  }
  return check(
    'ok',
    program === null ? 'restic will come from its image when it is needed' : 'restic is usable',
  );
}
