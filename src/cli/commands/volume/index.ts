/** The `volume` commands. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { registerVolumeReads } from './list.ts';
import { registerVolumeOperations } from './operations.ts';
import { registerVolumeRemoval } from './remove.ts';
import { registerBackupFiles } from './files.ts';

export function registerVolume(program: SwarmdCommand, run: Run): void {
  const volume = program.sub('volume', 'manage the data of volumes');
  registerVolumeReads(volume, run);
  registerVolumeOperations(volume, run);
  registerBackupFiles(volume, run);
  registerVolumeRemoval(volume, run);
}
