/** Runs work while nothing writes some volumes, and fails if something did. */
import { abortable, timeLimit } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { formatDuration } from '../../../model/quantities.ts';
import type { CapturePolicy } from '../../../model/volumes/policy.ts';
import type { Moment } from '../../../model/volumes/steps.ts';
import type { ReadableVolume, VolumeStore, VolumeUser } from '../stores/types.ts';
import { wasWritten } from './changes.ts';
import type { Pauses } from './pause.ts';

/** Longer than a tick of the kernel's clock for files, so that no later write has the time of an earlier one. */
export const TICK_MS = 15;
/** A later ctime is from before the clock was set back. */
const WRITES_AHEAD_MS = 60_000;

/** The volumes of one runtime. */
export interface VolumeSet {
  readonly store: VolumeStore;
  readonly pauses: Pauses;
  readonly volumes: readonly ReadableVolume[];
}

export interface QuietWork {
  readonly reach?: Moment['reach'];
  /** It may change timestamps. */
  prepare?(signal: AbortSignal): Promise<unknown>;
  read(signal: AbortSignal): Promise<unknown>;
  /** Where to list a volume's files as they were read. */
  listingOf?(volume: ReadableVolume): string;
  /** What to do if the pause is too short. */
  readonly advice: string;
}

/** The leader does not stop a task that binds a directory above a host path, but the node can pause it. */
async function writersOf(
  { store, volumes }: VolumeSet,
  mode: CapturePolicy['mode'],
  signal: AbortSignal,
): Promise<VolumeUser[]> {
  return (await store.users(volumes, signal, mode === 'pause')).filter(({ writes }) => writes);
}

/** Returns how long the writers were paused. In the mode `stop` there must be none. */
export async function whileQuiet(
  sets: readonly VolumeSet[],
  { mode, maxPauseMs }: CapturePolicy,
  work: QuietWork,
  { clock, signal: outer }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<number> {
  const volumes = sets.flatMap((set) => set.volumes);
  const subject = `volume ${volumes.map(({ name }) => name).join(', ')}`;
  const tooLong = (): Error =>
    new SwarmdError(
      'FAILED_PRECONDITION',
      `${subject} could not be captured within max_pause (${formatDuration(maxPauseMs)}), and its writers run again; ${work.advice}`,
      { details: { isPauseTooShort: true } },
    );
  let signal = outer;
  let reading: Promise<unknown> | undefined;
  let pausedAtMs: number | null = null;
  const requireQuiet = async (problem: string): Promise<void> => {
    for (const set of sets)
      for (const writer of await writersOf(set, mode, signal))
        if (mode === 'stop' || (await set.store.unpaused([writer], signal)).length > 0)
          throw failedPrecondition(`${writer.title} ${problem}`);
  };
  await work.reach?.('ready');
  try {
    await using held = new AsyncDisposableStack();
    if (mode === 'stop') await requireQuiet(`still runs on ${subject}; stop it first`);
    for (const set of mode === 'stop' ? [] : sets) {
      const writers = await writersOf(set, mode, signal);
      let entries = await set.store.unpaused(writers, signal);
      if (entries.length === 0) continue;
      const pause = held.use(await set.pauses.begin(maxPauseMs, signal));
      pausedAtMs ??= clock.monotonicMs();
      ({ signal } = held.use(timeLimit(clock, maxPauseMs, tooLong, signal)));
      // A process may fork, or finish a write, before it stops.
      for (; entries.length > 0; entries = await set.store.unpaused(writers, signal)) {
        await pause.add(entries);
        await sleep(clock, 2, signal);
      }
    }
    // The volumes are read while the stack's other writers are being paused.
    const allQuiet = work.reach?.('quiet') ?? Promise.resolve();
    allQuiet.catch(() => {});
    await work.prepare?.(signal);
    const fromMs = clock.nowMs() + 1;
    await sleep(clock, TICK_MS, signal);
    // The writers do not wait for an aborted program to exit.
    await abortable(signal, (inner) => (reading = work.read(inner)));
    await abortable(signal, () => allQuiet);
    await requireQuiet(`started or was resumed while ${subject} was captured; try again`);
    for (const volume of volumes) {
      const period = { fromMs, toMs: clock.nowMs() + WRITES_AHEAD_MS };
      if (await wasWritten(volume.directory, period, work.listingOf?.(volume) ?? null, signal))
        throw failedPrecondition(
          `a program that swarmd did not pause wrote volume ${volume.name} while it was captured; stop that program, and try again`,
        );
    }
  } catch (error) {
    await reading?.catch(() => {});
    // Resuming failed too, which matters more.
    if (error instanceof SuppressedError) throw error.error;
    throw signal.aborted ? signal.reason : error;
  }
  return pausedAtMs === null ? 0 : Math.round(clock.monotonicMs() - pausedAtMs);
}
