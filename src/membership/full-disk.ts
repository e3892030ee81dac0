/**
 * Stops a member's manager when its Raft log finds the disk full, and starts it again once there is room (ADR 105).
 * The worker and the API go on, so the node can say what takes the space.
 * Invariant: the manager starts again from its log, as after a crash, so it never serves a state that is not durable.
 */
import { statfs } from 'node:fs/promises';
import { hostname } from 'node:os';
import { type Clock, sleep } from '../base/clock.ts';
import { errorMessage, isDiskFull, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { type Authority, isInScope } from '../model/access/caller.ts';
import { type FullDiskDetails, spaceFor, spaceRemedy, spaceText } from '../model/status/disk-space.ts';
import type { NodeCondition } from '../model/status/node-conditions.ts';
import { HEADROOM_BYTES, journalsIn } from '../raft/thread/headroom.ts';
import type { ChangeQueue } from './identity/change-queue.ts';

export const ROOM_POLL_MS = 1_000;
/** The longest pause after a start that failed although the disk showed room, as under a quota. */
const RETRY_MS_MAX = 30_000;
/** Opening the log makes a table, a journal and a manifest. */
const INODES_NEEDED = 16;

interface Dependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** Starts and stops must not overlap with a change of the role. */
  readonly changes: Pick<ChangeQueue, 'add'>;
  hasRoom(): Promise<boolean>;
  stopManager(): Promise<void>;
  /** Does nothing if the node is no manager any more. */
  startManager(): Promise<void>;
  onFatal(error: Error): void;
}

export function isLogFull(error: unknown): boolean {
  return (
    isDiskFull(error) ||
    (error instanceof SwarmdError && error.code === 'RESOURCE_EXHAUSTED' && 'folder' in error.details)
  );
}

export class FullDiskPause {
  readonly #dependencies: Dependencies;
  readonly #signal: AbortSignal;
  #isPaused = false;
  /** Counts the failures of the log, to notice one during a start. */
  #failures = 0;
  /** Null during a first start that must fail on a full disk. */
  #starting: Promise<unknown> | null = Promise.resolve();
  #waiting: Promise<void> = Promise.resolve();

  /** `signal` aborts when the member stops. */
  constructor(signal: AbortSignal, dependencies: Dependencies) {
    this.#dependencies = dependencies;
    this.#signal = signal;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Resolves once it starts and stops nothing any more, after the signal has aborted. */
  get ended(): Promise<void> {
    return this.#waiting;
  }

  /** Runs the manager's first start. One that creates, joins or forces a cluster cannot be repeated, so it may not wait. */
  async first(start: () => Promise<void>, mayWait: boolean): Promise<void> {
    const started = start();
    this.#starting = mayWait ? started : null;
    try {
      await started;
      this.#starting = started;
    } catch (error) {
      if (!mayWait || !isLogFull(error)) throw error;
      this.failed(error as Error);
    }
  }

  /** The log has failed. Any other cause than a full disk is fatal. */
  failed(error: Error): void {
    const [{ log, onFatal }, starting] = [this.#dependencies, this.#starting];
    if (starting === null || !isLogFull(error)) return onFatal(error);
    this.#failures++;
    if (this.#isPaused || this.#signal.aborted) return;
    this.#isPaused = true;
    log.error('the disk is full; the manager stops until there is room', { error: errorMessage(error) });
    this.#waiting = starting
      .catch(() => {})
      .then(() => this.#wait())
      .catch((failure: unknown) => {
        if (!this.#signal.aborted) onFatal(failure as Error);
      });
  }

  async #wait(): Promise<void> {
    const { clock, log, hasRoom, stopManager, startManager } = this.#dependencies;
    for (let pauseMs = ROOM_POLL_MS; this.#isPaused; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      await this.#change(stopManager);
      await sleep(clock, pauseMs, this.#signal);
      while (!(await hasRoom())) await sleep(clock, ROOM_POLL_MS, this.#signal);
      const before = this.#failures;
      try {
        await this.#change(startManager);
        this.#isPaused = this.#failures !== before;
      } catch (error) {
        if (!isLogFull(error)) throw error;
      }
    }
    log.info('the disk has room again; the manager runs');
  }

  #change(change: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#dependencies.changes.add(async () => {
        this.#signal.throwIfAborted();
        resolve(await change());
      }, reject);
    });
  }
}

/** Whether the log in `directory` can be opened, which copies its journals, and then written for a while. */
export async function hasRoomForLog(directory: string): Promise<boolean> {
  try {
    const { bsize, bfree, bavail, files, ffree } = await statfs(directory);
    const freeBytes = bsize * (process.getuid?.() === 0 ? bfree : bavail);
    const neededBytes = (await journalsIn(directory)).reduce(
      (sum, one) => sum + one.sizeBytes,
      HEADROOM_BYTES,
    );
    return freeBytes >= neededBytes && (files === 0 || ffree >= INODES_NEEDED);
  } catch {
    // The start says what is wrong.
    return true;
  }
}

/** What a call gets during the pause. `conditions` are those of the data directory's disk. */
export function fullDiskError(
  dataDir: string,
  conditions: readonly NodeCondition[],
  caller: Pick<Authority, 'stacks'> = { stacks: [] },
): SwarmdError {
  const found = conditions.find(({ space }) => space !== undefined)?.space;
  const space = found && spaceFor(found, (stack) => isInScope(caller, stack));
  const lacksInodes = conditions.some(
    ({ type, reason }) => type === 'InodePressure' && reason === 'Exhausted',
  );
  const state = `the disk of ${dataDir} ${lacksInodes ? 'is out of inodes' : 'is full'}`;
  const fullDisk: FullDiskDetails = {
    hostname: hostname(),
    why: space === undefined ? state : `${state}. The most space goes to ${spaceText(space)}`,
    remedy:
      space === undefined ? 'enlarge the disk, or delete files that you no longer need' : spaceRemedy(space),
  };
  return new SwarmdError(
    'UNAVAILABLE',
    `the manager on ${fullDisk.hostname} has stopped until there is room: ${fullDisk.why}. "swarmd status" says what to do`,
    { details: { fullDisk } },
  );
}
