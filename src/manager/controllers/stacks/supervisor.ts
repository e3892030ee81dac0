/**
 * The leader's upkeep of stacks: it concludes atomic deployments, and collects abandoned chunks and the revisions of
 * stacks that other commands removed. It holds no state, so a new leader continues where the last one stopped.
 */
import type { Clock } from '../../../base/clock.ts';
import { errorLine, type ErrorCode, errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { NOTE_LENGTH_MAX } from '../../../model/stack/limits.ts';
import type { AtomicDeployment, Stack } from '../../../model/stack/objects.ts';
import { commit } from '../../calls/commit.ts';
import type { StackContext } from '../../calls/context.ts';
import type { Change } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { Rounds } from '../rounds.ts';
import { atomicVerdict, migratedServices } from './atomic.ts';
import { lastWorking } from './last-working.ts';
import { stackAction } from './recording.ts';
import { deploy } from './methods.ts';
import { forgetStack } from './removal.ts';
import { isScopedWrite } from '../../records/stacks/revisions.ts';
import { objectsByStack } from '../../records/stacks/snapshot.ts';
import { collectChunks, commitWhole } from './staging.ts';
import { isAbandoned } from './views.ts';
import { withOwnAudit } from '../../records/audit/changes.ts';
import { withAdmission } from '../../admission/admission.ts';

/** Changes within this time are examined together. */
const DEBOUNCE_MS = 200;
/** Delay after a failed round. */
const RETRY_MS = 1_000;
/** Longest sleep. It bounds how late a deadline fires if the wall clock is set. */
const SLEEP_MAX_MS = 60_000;
/** Errors of a rollback that another attempt would meet again. */
const PERMANENT: ReadonlySet<ErrorCode> = new Set([
  'FAILED_PRECONDITION',
  'NOT_FOUND',
  'INVALID_ARGUMENT',
  'PERMISSION_DENIED',
]);

export class StackSupervisor {
  readonly #context: StackContext;
  readonly #log: Logger;
  readonly #abort = new AbortController();
  readonly #rounds: Rounds;
  #isWatching = false;
  /** An object was removed, so a stack may have lost its last one. */
  #mayBeAbandoned = true;

  constructor(context: StackContext, { clock, log }: { readonly clock: Clock; readonly log: Logger }) {
    this.#context = context;
    this.#rounds = new Rounds(clock, () => this.#round());
    this.#log = log;
    this.#wakeAfter(0);
  }

  changed(changes: readonly Change[]): void {
    let isRelevant = this.#isWatching;
    const isRecorded = isScopedWrite(changes);
    for (const { table, before, after } of changes) {
      if (table === 'stack' || table === 'chunk') isRelevant = true;
      else if (
        !isRecorded &&
        table !== 'task' &&
        table !== 'audit' &&
        (table === 'service' ? !before?.pendingDelete && after?.pendingDelete !== false : after === null)
      )
        isRelevant = this.#mayBeAbandoned = true;
    }
    if (isRelevant) this.#wakeAfter(DEBOUNCE_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'no longer the leader'));
    await this.#rounds.stop();
  }

  #wakeAfter(delayMs: number): void {
    const { view } = this.#context;
    if (view.count('stack') + view.count('chunk') > 0) this.#rounds.runWithin(delayMs);
  }

  /** Never rejects. The write lock stalls other calls, so it is taken only if there is something to write. */
  async #round(): Promise<void> {
    const { signal } = this.#abort;
    try {
      if (this.#work().length > 0) {
        await this.#context.withLocks('all', async () => {
          // One stack that cannot be written must not hold up the others.
          for (const step of this.#work()) await step(signal).catch((error: unknown) => this.#failed(error));
        });
      }
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    if (this.#abort.signal.aborted) return;
    this.#log.warn('failed to maintain stacks', { error: errorMessage(error) });
    this.#wakeAfter(RETRY_MS);
  }

  /** What there is to write now. Also schedules the next round. */
  #work(): ((signal: AbortSignal) => Promise<void>)[] {
    const context = this.#context;
    const { view } = context;
    const steps = view.count('chunk') === 0 ? [] : [(signal: AbortSignal) => collectChunks(context, signal)];
    const existing = this.#mayBeAbandoned ? objectsByStack(view) : null;
    this.#isWatching = this.#mayBeAbandoned = false;
    for (const stack of view.all('stack')) {
      const { id, atomic } = stack;
      if (existing !== null && isAbandoned(view, id, existing)) {
        this.#mayBeAbandoned = true;
        steps.push((signal) => commitWhole(context, forgetStack(view, id, context.nowMs()), signal));
      } else if (atomic?.state === 'watching') {
        this.#isWatching = true;
        const nowMs = context.nowMs();
        const verdict = atomicVerdict(view, id, atomic, nowMs);
        if (verdict.kind === 'waiting') this.#wakeAfter(Math.min(verdict.wakeAt - nowMs, SLEEP_MAX_MS));
        else if (verdict.kind === 'failed')
          steps.push((signal) => this.#rollBack(stack, atomic, verdict.message, signal));
        else steps.push((signal) => this.#conclude(stack, { ...atomic, state: 'succeeded' }, signal));
      }
    }
    return steps;
  }

  async #conclude(stack: Stack, atomic: AtomicDeployment, signal: AbortSignal): Promise<void> {
    await commit(this.#context, [stackAction(stack, { ...stack, atomic })], signal);
  }

  async #rollBack(
    stack: Stack,
    atomic: AtomicDeployment,
    reason: string,
    signal: AbortSignal,
  ): Promise<void> {
    const spared = atomic.isLenient
      ? migratedServices(this.#context.view, stack.id, atomic, this.#context.nowMs())
      : [];
    const note =
      spared.length === 0
        ? ''
        : `; left at the new version, which may have migrated data: ${spared.join(', ')}`;
    const failure = `${reason}${note}`.slice(0, NOTE_LENGTH_MAX).toWellFormed();
    if (atomic.isLenient && atomic.previous === 0) {
      const message = `${failure}; there is no earlier version, so the services stay`;
      return await this.#conclude(stack, { ...atomic, state: 'rollback-failed', message }, signal);
    }
    this.#log.warn('rolling back a stack', { stack: stack.id, revision: atomic.revision, reason: failure });
    try {
      // A first deployment keeps its secrets: the data in its volumes may depend on a generated password.
      const target =
        atomic.previous === 0
          ? { definition: emptyDefinition(stack.id), revision: null, prune: true }
          : {
              definition: null,
              revision: returnPoint(this.#context.view, stack.id, atomic),
              prune: false,
              spared,
            };
      const context = withAdmission(withOwnAudit(this.#context, 'atomic-rollback', 'stack.apply'));
      const by = atomic.by === undefined ? {} : { by: atomic.by };
      await deploy(context, { stack: stack.id, ...target, failure, ...by }, null, signal);
    } catch (error) {
      if (!(error instanceof SwarmdError) || !PERMANENT.has(error.code)) throw error;
      const message = `${failure}; the rollback failed: ${errorLine(error)}`;
      await this.#conclude(stack, { ...atomic, state: 'rollback-failed', message }, signal);
    }
  }
}

/** A commit's rollback spares services by what `previous` has, so only another deployment skips a failed release. */
function returnPoint(view: StateView, stack: string, { previous, isLenient }: AtomicDeployment): number {
  const working = isLenient ? undefined : lastWorking(view, stack);
  return working === undefined || working.hasOtherChanges ? previous : Math.min(previous, working.revision);
}

function emptyDefinition(name: string): StackDefinition {
  const none = { networks: [], secrets: [], configs: [] };
  return { name, services: [], ...none, external: none, versioned: { secrets: [], configs: [] } };
}
