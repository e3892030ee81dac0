/** A clock that also has the steady time (base/steady-time.ts), and the file that carries it across restarts. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, sleep } from '../base/clock.ts';
import { writeFileAtomically } from '../base/durable-files.ts';
import { errorMessage } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { advanceSteady, JUMP_MIN_MS, type SteadyState, steadyAt } from '../base/steady-time.ts';

export const CLOCK_FILE = 'clock.json';
const CLOCK_FORMAT = 1;
/** Short enough that a crash and a reboot are not a jump. */
const SAVE_INTERVAL_MS = JUMP_MIN_MS / 2;

export interface SteadyClock extends Clock {
  steadyMs(): number;
  state(): SteadyState;
}

export function steadyClock(base: Clock, initial: SteadyState = steadyAt(base.nowMs())): SteadyClock {
  let current = initial;
  let readAtMs = base.monotonicMs();
  const state = (): SteadyState => {
    const monotonicMs = base.monotonicMs();
    current = advanceSteady(current, monotonicMs - readAtMs, base.nowMs());
    readAtMs = monotonicMs;
    return current;
  };
  return {
    nowMs: () => base.nowMs(),
    monotonicMs: () => base.monotonicMs(),
    setTimer: (delayMs, callback) => base.setTimer(delayMs, callback),
    steadyMs: () => Math.floor(state().steadyMs),
    state,
  };
}

/** Continues from the data directory. Without a readable file, the steady time starts at the wall clock. */
export async function loadSteadyClock(dataDir: string, base: Clock): Promise<SteadyClock> {
  const stored = await readFile(join(dataDir, CLOCK_FILE), 'utf8')
    .then((text) => JSON.parse(text) as (SteadyState & { readonly format: unknown }) | null)
    .catch(() => null);
  if (stored?.format !== CLOCK_FORMAT) return steadyClock(base);
  const { steadyMs, jumpMs, jumpAgeMs } = stored;
  const isValid = [steadyMs, jumpMs, jumpAgeMs].every(Number.isFinite) && !Number.isNaN(+new Date(steadyMs));
  return isValid ? steadyClock(base, { steadyMs, jumpMs, jumpAgeMs }) : steadyClock(base);
}

/** The node's warning about a clock that went back. One that went ahead cannot be told from a downtime. */
export function clockWarnings(clock: SteadyClock): string[] {
  if (clock.state().jumpMs >= 0) return [];
  return ['its clock went back; unless that was a correction, set it (timedatectl set-ntp true)'];
}

/** Saves the steady time and logs jumps until `signal` aborts, then saves it once more. Never rejects. */
export async function keepSteadyTime(
  dataDir: string,
  clock: SteadyClock,
  log: Logger,
  signal: AbortSignal,
): Promise<void> {
  let loggedJumpMs = 0;
  for (let isLast = false; !isLast; await sleep(clock, SAVE_INTERVAL_MS, signal).catch(() => {})) {
    isLast = signal.aborted;
    const state = clock.state();
    if (Math.abs(state.jumpMs - loggedJumpMs) > JUMP_MIN_MS) {
      loggedJumpMs = state.jumpMs;
      const expected = new Date(state.steadyMs).toISOString();
      if (state.jumpMs === 0) log.info('the clock is trusted again');
      else if (state.jumpMs < 0) log.warn('the clock went back; check it', { expected });
      else
        log.warn('the clock jumped ahead, or the node was off; that time does not count for retention yet', {
          expected,
        });
    }
    const text = `${JSON.stringify({ format: CLOCK_FORMAT, ...state })}\n`;
    await writeFileAtomically(join(dataDir, CLOCK_FILE), text, 0o600).catch((error: unknown) =>
      log.debug('failed to save the time', { error: errorMessage(error) }),
    );
  }
}
