/** Runs `planAlerts` for one term of leadership. Without managed volumes and backup targets it has no timer. */
import type { Clock, Timer } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { TableName } from '../../../model/objects.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action, Change } from '../../state/actions.ts';
import { planAlerts } from './core/alerts.ts';

/** Changes within this time share a round. */
const SETTLE_MS = 5_000;
/** The wall clock may jump. */
const SLEEP_MS_MAX = 10 * 60_000;
const TABLES: ReadonlySet<TableName> = new Set([
  'backupTarget',
  'managedVolume',
  'volumeBackup',
  'volumeOperation',
  'volume',
  'node',
  'service',
]);

interface Dependencies {
  readonly clock: Clock;
  readonly log: Logger;
}

export class VolumeAlerter {
  readonly #context: ApiContext;
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  #next: { readonly timer: Timer; readonly atMs: number } | null = null;
  #running = Promise.resolve();

  constructor(context: ApiContext, dependencies: Dependencies) {
    this.#context = context;
    this.#dependencies = dependencies;
    if (this.#hasSubjects()) this.#runWithin(SETTLE_MS);
  }

  changed(changes: readonly Change[]): void {
    if (this.#hasSubjects() && changes.some(({ table }) => TABLES.has(table))) this.#runWithin(SETTLE_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    this.#next?.timer.cancel();
    await this.#running;
  }

  #hasSubjects(): boolean {
    const { view } = this.#context;
    return view.count('managedVolume') + view.count('backupTarget') > 0;
  }

  #runWithin(delayMs: number): void {
    const { clock } = this.#dependencies;
    const atMs = clock.monotonicMs() + delayMs;
    if (this.#abort.signal.aborted || atMs >= (this.#next?.atMs ?? Infinity)) return;
    this.#next?.timer.cancel();
    const timer = clock.setTimer(delayMs, () => {
      this.#next = null;
      this.#running = this.#running.then(() => this.#run());
    });
    this.#next = { timer, atMs };
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const context = this.#context;
    const { signal } = this.#abort;
    const build = (): Action[] => {
      const nowMs = context.nowMs();
      const { actions, wakeAtMs } = planAlerts(context.view, nowMs);
      if (wakeAtMs < Infinity) this.#runWithin(Math.min(Math.max(wakeAtMs - nowMs, SETTLE_MS), SLEEP_MS_MAX));
      return signal.aborted ? [] : actions;
    };
    try {
      await commitLatest(context, build, signal);
    } catch (error) {
      if (!signal.aborted)
        this.#dependencies.log.warn('failed to record alerts of volumes', { error: errorMessage(error) });
      this.#runWithin(SETTLE_MS);
    }
  }
}
