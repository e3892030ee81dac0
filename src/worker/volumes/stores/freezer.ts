/**
 * Ends a deadlock of Engine 20.10. If a pause freezes an exec that is starting, such as a health check, the engine neither
 * inspects nor resumes the container until that exec has started or failed. So it is killed, before its command has run.
 * Thawing the container instead would leave the engine's state wrong if whoever did so died.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import { runTool } from '../disk.ts';

const ANSWER_MS = 1_000;

/**
 * A shell function, so that the pause's watchdog has it too. It takes a container's id, and sets `$frozen` if that is frozen.
 * An exec is starting while its parent is `runc exec`. Under cgroup 1, a killed process exits only outside the frozen group.
 */
export const KILL_FROZEN_EXECS = String.raw`
kill_frozen_execs() {
  for pid in $(grep -lsF "$1" /proc/[0-9]*/cgroup | cut -d/ -f3); do
    v1=$(sed -n 's/^[0-9]*:freezer://p' /proc/$pid/cgroup) v2=$(sed -n 's/^0:://p' /proc/$pid/cgroup)
    grep -qsE '^(FR|1)' "/sys/fs/cgroup/freezer$v1/freezer.state" "/sys/fs/cgroup$v2/cgroup.freeze" || continue
    frozen=1
    case $(tr '\0' ' ' </proc/$(sed -n 's/^PPid:\s*//p' /proc/$pid/status)/cmdline) in
      *" exec "*" $1 ") kill -KILL $pid && [ -n "$v1" ] && echo $pid >/sys/fs/cgroup/freezer/cgroup.procs
    esac
  done
}`;

/** Waits for calls to the engine about a container that may be paused. */
export async function withoutDeadlock(id: string, calls: Promise<unknown>, clock: Clock): Promise<void> {
  const answered = new AbortController();
  const watch = async (signal: AbortSignal): Promise<void> => {
    for (;;) {
      await sleep(clock, ANSWER_MS, signal);
      await runTool(['sh', '-c', `${KILL_FROZEN_EXECS}; kill_frozen_execs "$0"`, id], signal, true);
    }
  };
  await Promise.race([calls, watch(answered.signal)]).finally(() => answered.abort());
}
