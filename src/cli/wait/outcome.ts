/** How a wait for a rollout can end, and the message and exit code of each ending. */
import { escapeValue } from '../../base/control-characters.ts';
import type { CliEnv } from '../context.ts';
import { printError, printQuoted } from '../output/format.ts';
import type { Problem } from '../output/progress.ts';
import { supersededText } from './own-change.ts';

export type WaitOutcome =
  /** `isScheduled`: a job that has nothing to do before it is due. `promotionHint`: its canaries are ready. */
  | { readonly kind: 'converged'; readonly isScheduled?: true; readonly promotionHint?: string }
  /** `failing`: its tasks keep failing or cannot be scheduled. `output`: the last log lines of such a task. */
  | (Problem & {
      readonly kind: 'rolled-back' | 'paused' | 'rollback-paused' | 'timeout' | 'failing';
      readonly output?: readonly string[];
      /** A rollback that the service's settings did not ask for, which fails the command like a pause. */
      readonly isUnasked?: true;
    })
  /** It waits for a dependency whose own outcome has the cause. */
  | (Problem & { readonly kind: 'blocked' })
  /** Another command has changed or removed the service, whose tasks say nothing about this command any more. */
  | (Problem & { readonly kind: 'superseded' })
  | { readonly kind: 'interrupted' };

export interface ServiceOutcome {
  readonly ref: string;
  readonly outcome: WaitOutcome;
}

export function superseded(name: string): WaitOutcome {
  return { kind: 'superseded', message: supersededText(`service ${name}`) };
}

export function removed(name: string): WaitOutcome {
  return { kind: 'superseded', message: `service ${name} was removed meanwhile` };
}

/** @param strict whether an automatic rollback counts as failure. */
function exitCodeOf(outcome: WaitOutcome, strict: boolean): number {
  switch (outcome.kind) {
    case 'converged':
    case 'interrupted':
      return 0;
    case 'rolled-back':
      return strict || outcome.isUnasked === true ? 1 : 0;
    default:
      return 1;
  }
}

/** Prints the outcome of a wait for the service `name`, with hints. Returns the exit code. */
export function reportOutcome(cli: CliEnv, outcome: WaitOutcome, strict: boolean, name: string): number {
  const exitCode = exitCodeOf(outcome, strict);
  if (outcome.kind === 'interrupted') {
    printError(cli, `The operation continues in the background. To check: swarmd service ps ${name}`);
  } else if (outcome.kind === 'converged') {
    if (outcome.promotionHint !== undefined) printError(cli, outcome.promotionHint);
  } else if (outcome.kind === 'superseded') {
    printError(cli, `Error: ${escapeValue(outcome.message)}`);
  } else {
    printError(cli, `${exitCode === 0 ? 'warning' : 'Error'}: ${escapeValue(outcome.message)}`);
    if (outcome.kind !== 'blocked') for (const line of outcome.output ?? []) printQuoted(cli, line);
    if (outcome.kind === 'failing' || outcome.kind === 'timeout')
      printError(cli, `The service stays as it is. To check: swarmd service ps ${name}`);
    if (outcome.kind === 'paused')
      printError(cli, `The next update resumes from here; to go back: swarmd service rollback ${name}`);
    // A task that exited by itself has usually logged why.
    if (outcome.taskReason === 'NonZeroExit')
      printError(cli, `What its tasks printed: swarmd service logs ${name}`);
    if (outcome.taskReason === 'Unschedulable')
      printError(cli, `Why no node accepts it: swarmd service explain ${name}`);
  }
  return exitCode;
}

/** Prints the outcomes of a stack's services. Returns the exit code. */
export function reportOutcomes(
  cli: CliEnv,
  stack: string,
  results: readonly ServiceOutcome[],
  strict: boolean,
): number {
  const ended = results.filter(({ outcome }) => outcome.kind !== 'interrupted');
  if (ended.length < results.length) reportInterruption(cli, stack);
  const blocked = ended.filter(({ outcome }) => outcome.kind === 'blocked').map(({ ref }) => ref);
  const causes = ended.filter(({ outcome }) => outcome.kind !== 'blocked');
  const exitCodes = causes.map(({ ref, outcome }) => reportOutcome(cli, outcome, strict, ref));
  if (blocked.length === 0) return Math.max(0, ...exitCodes);
  printError(cli, `Error: these services still wait for their dependencies: ${blocked.join(', ')}`);
  return 1;
}

/** Says that the deployment goes on after Ctrl-C, and which list shows it. */
export function reportInterruption(cli: CliEnv, stack: string, list: 'ps' | 'commits' = 'ps'): void {
  printError(cli, `The deployment continues in the background. To follow it: swarmd stack ${list} ${stack}`);
}

/** Says that a later deployment has replaced this one, and which list shows that. Returns the exit code. */
export function reportSuperseded(cli: CliEnv, stack: string, list: 'history' | 'commits'): number {
  printError(cli, `Error: ${supersededText(`stack ${stack}`)}; see swarmd stack ${list} ${stack}`);
  return 1;
}
