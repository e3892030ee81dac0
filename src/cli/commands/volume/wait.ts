/** Waits for an operation on volumes, and shows its progress and notes. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import { hasEnded } from '../../../model/volumes/objects.ts';
import type { VolumeOperationView } from '../../../model/volumes/views.ts';
import { capitalized } from '../../../presentation/format.ts';
import { activityText, operationTitle, progressText } from '../../../presentation/volumes.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printRaw } from '../../output/format.ts';
import { pollDelayMs } from '../../wait.ts';

/** Enough for an election, or a restart of the daemon. */
const SILENCE_MAX_MS = 120_000;

/** Prints each note once, and the progress: in place on a terminal, otherwise when the activity changes. */
function screenOf(cli: CliEnv): { show(operation: VolumeOperationView): void; clear(): void } {
  const { isTty, columns } = cli.terminal;
  const printed = new Set<string>();
  let activity = '';
  const clear = (): void => {
    if (isTty) printRaw(cli, '\r\u001B[2K');
  };
  const show = (operation: VolumeOperationView): void => {
    clear();
    for (const note of operation.notes) {
      if (!printed.has(note)) printLine(cli, escapeValue(note));
      printed.add(note);
    }
    if (hasEnded(operation)) return;
    const line = `  ${escapeValue(progressText(operation))}`;
    if (isTty) printRaw(cli, line.slice(0, Math.max(20, columns) - 1));
    else if (activityText(operation) !== activity) printLine(cli, line);
    activity = activityText(operation);
  };
  return { show, clear };
}

export function continuationText(operation: VolumeOperationView): string {
  const [name] = operation.volumes;
  return `The ${operationTitle(operation)} continues in the background. To check: swarmd volume inspect ${name}. To end it: swarmd volume cancel ${name}`;
}

/** Resolves to the operation once it is done, or to null after Ctrl-C. Throws if it fails. */
export async function waitForOperation(
  cli: CliEnv,
  api: ApiConnection,
  started: VolumeOperationView,
): Promise<VolumeOperationView | null> {
  const { clock } = cli;
  const [screen, title, startedAt] = [screenOf(cli), operationTitle(started), clock.monotonicMs()];
  let [operation, answeredAt] = [started, startedAt];
  for (screen.show(operation); !hasEnded(operation); screen.show(operation)) {
    try {
      await sleep(clock, pollDelayMs(clock.monotonicMs() - startedAt, 0), cli.interrupt);
      operation = await api.call('volume.operation', { ref: started.id });
      answeredAt = clock.monotonicMs();
    } catch (error) {
      screen.clear();
      if (cli.interrupt.aborted) {
        printError(cli, continuationText(operation));
        return null;
      }
      if (!hasCode(error, 'NO_LEADER', 'UNAVAILABLE', 'TIMEOUT', 'OUTCOME_UNKNOWN', 'CANCELLED')) throw error;
      if (clock.monotonicMs() - answeredAt > SILENCE_MAX_MS)
        throw new SwarmdError('OUTCOME_UNKNOWN', `${errorMessage(error)}. ${continuationText(operation)}`);
    }
  }
  if (operation.phase === 'failed') throw failedPrecondition(`the ${title} failed: ${operation.error}`);
  printLine(cli, escapeValue(`${capitalized(title)} is done`));
  return operation;
}
