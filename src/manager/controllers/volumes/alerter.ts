/** Runs `planAlerts` for one term of leadership. Without managed volumes and backup targets it has no timer. */
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { TableName } from '../../../model/objects.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action, Change } from '../../state/actions.ts';
import { Rounds } from '../rounds.ts';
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
  readonly #rounds: Rounds;

  constructor(context: ApiContext, dependencies: Dependencies) {
    this.#context = context;
    this.#dependencies = dependencies;
    this.#rounds = new Rounds(dependencies.clock, () => this.#run());
    if (this.#hasSubjects()) this.#rounds.runWithin(SETTLE_MS);
  }

  changed(changes: readonly Change[]): void {
    if (this.#hasSubjects() && changes.some(({ table }) => TABLES.has(table)))
      this.#rounds.runWithin(SETTLE_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await this.#rounds.stop();
  }

  #hasSubjects(): boolean {
    const { view } = this.#context;
    return view.count('managedVolume') + view.count('backupTarget') > 0;
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const context = this.#context;
    const { signal } = this.#abort;
    const build = (): Action[] => {
      const nowMs = context.nowMs();
      const { actions, wakeAtMs } = planAlerts(context.view, nowMs);
      if (wakeAtMs < Infinity)
        this.#rounds.runWithin(Math.min(Math.max(wakeAtMs - nowMs, SETTLE_MS), SLEEP_MS_MAX));
      return signal.aborted ? [] : actions;
    };
    try {
      await commitLatest(context, build, signal);
    } catch (error) {
      if (!signal.aborted)
        this.#dependencies.log.warn('failed to record alerts of volumes', { error: errorMessage(error) });
      this.#rounds.runWithin(SETTLE_MS);
    }
  }
}
