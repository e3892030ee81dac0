/**
 * Ends a deadlock of Engine 20.10. If a pause freezes an exec that is starting, such as a health check, the engine neither
 * inspects nor resumes the container until that exec has started.
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { type Clock, sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { NEVER } from '../disk.ts';

const ANSWER_MS = 1_000;
const FREEZE_ATTEMPTS = 500;

/** Asks whether the container is paused, and lets it run for as long as that takes if the engine does not answer. */
export async function settlePause(id: string, isPaused: () => Promise<boolean>, clock: Clock): Promise<void> {
  const answer = isPaused();
  const late = Promise.withResolvers<'late'>();
  const timer = clock.setTimer(ANSWER_MS, () => late.resolve('late'));
  if ((await Promise.race([answer, late.promise]).finally(() => timer.cancel())) !== 'late') return;
  const freezer = await freezerOf(id);
  if (freezer !== null && (await freezer.isFrozen())) {
    await freezer.set(false);
    // The engine cannot resume a container that is not frozen.
    if (await answer.catch(() => true)) await freeze(freezer, clock);
  }
  await answer;
}

interface Freezer {
  isFrozen(): Promise<boolean>;
  set(isFrozen: boolean): Promise<void>;
}

async function freeze(freezer: Freezer, clock: Clock): Promise<void> {
  for (let attempt = 0; attempt < FREEZE_ATTEMPTS; attempt++) {
    await freezer.set(true);
    if (await freezer.isFrozen()) return;
    await sleep(clock, 10, NEVER);
  }
  throw new SwarmdError('TIMEOUT', 'a container could not be paused');
}

const textOf = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');

/** Found without the engine. A host with both versions of cgroups freezes through version 1. */
async function freezerOf(id: string): Promise<Freezer | null> {
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    const groups = await textOf(`/proc/${pid}/cgroup`);
    const [v1, v2] = ['freezer', ''].map(
      (controller) =>
        new RegExp(`^\\d+:${controller}:(.*?${RegExp.escape(id)}[^/\\n]*)`, 'm').exec(groups)?.[1],
    );
    if (v1 !== undefined) {
      const state = `/sys/fs/cgroup/freezer${v1}/freezer.state`;
      return {
        isFrozen: async () => (await textOf(state)).includes('FROZEN'),
        set: (isFrozen) => writeFile(state, isFrozen ? 'FROZEN' : 'THAWED'),
      };
    }
    if (v2 !== undefined)
      return {
        isFrozen: async () => (await textOf(`/sys/fs/cgroup${v2}/cgroup.events`)).includes('frozen 1'),
        set: (isFrozen) => writeFile(`/sys/fs/cgroup${v2}/cgroup.freeze`, isFrozen ? '1' : '0'),
      };
  }
  return null;
}
