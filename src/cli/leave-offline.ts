/** `leave --force` on a machine whose daemon does not run, or cannot: its log is damaged, or its directory is a copy. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SwarmdError } from '../base/errors.ts';
import type { SwarmdCommand } from './command.ts';
import type { Outside } from './context.ts';
import { nodeOptionsOf } from './daemon-flags.ts';
import { dataDirOf, localSocketOf } from './data-dir.ts';
import { hostOf } from './host.ts';
import { printError, printLine } from './output.ts';

/** Removes the local node where `error` says that its daemon did not respond; throws `error` otherwise. */
export async function leaveOffline(
  command: SwarmdCommand,
  outside: Outside,
  error: unknown,
): Promise<number> {
  const isSilent = error instanceof SwarmdError && error.code === 'UNAVAILABLE';
  const isLocal = hostOf(command, outside) === `unix://${localSocketOf(command, outside)}`;
  if (!isSilent || !isLocal || !existsSync(join(dataDirOf(command, outside), 'identity.json'))) throw error;
  const { leaveWithoutDaemon } = await import('../node/abandon.ts');
  await leaveWithoutDaemon(nodeOptionsOf(command, outside), (line) => printError(outside, line));
  printLine(outside, 'This node left the cluster.');
  printError(
    outside,
    'Its daemon was not running, so no manager was told. Unless this was a copy of another node, run "swarmd node rm --force" on a manager.',
  );
  return 0;
}
