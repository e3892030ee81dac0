/** Shortens the day of a fault by delta debugging. Each try needs a new world, so the number of tries is limited. */
import type { Fault } from './day.ts';
import { formatScript, type Script } from './plan.ts';

/** Tries to drop the whole list, then its halves, and so on. `drop` returns whether the fault is still there. */
async function reduce<T>(items: readonly T[], drop: (some: readonly T[]) => Promise<boolean>): Promise<void> {
  const queue = [items];
  for (const some of queue) {
    if (some.length === 0 || (await drop(some)) || some.length === 1) continue;
    const half = Math.ceil(some.length / 2);
    queue.push(some.slice(0, half), some.slice(half));
  }
}

/** Returns the same fault after fewer acts, in a simpler project. */
export async function shrink(
  fault: Fault,
  play: (script: Script) => Promise<readonly Fault[]>,
  triesMax: number,
): Promise<Fault> {
  let best = fault;
  const tried = new Set<string>();
  const stillFails = async (script: Script): Promise<boolean> => {
    const text = formatScript(script);
    if (text === formatScript(best.script)) return true;
    if (tried.size >= triesMax || tried.has(text)) return false;
    tried.add(text);
    const same = (await play(script)).find(
      ({ rule, key, known }) => rule === fault.rule && key === fault.key && known === fault.known,
    );
    best = same ?? best;
    return same !== undefined;
  };
  // The first act deploys the project, and the last shows the fault.
  const { steps } = fault.script;
  for (const candidates of [steps.slice(1, -1), steps.slice(0, 1)])
    if (best.script.steps.length > 2)
      await reduce(candidates, (some) =>
        stillFails({ ...best.script, steps: best.script.steps.filter((step) => !some.includes(step)) }),
      );
  await reduce(Object.keys(best.script.parts), (some) =>
    stillFails({
      ...best.script,
      parts: Object.fromEntries(Object.entries(best.script.parts).filter(([key]) => !some.includes(key))),
    }),
  );
  return best;
}
