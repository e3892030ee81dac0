/** Times a change of a service by the containers on the engine, whose label tells old from new. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Engine } from '../../test/e2e/lib/engine.ts';

export const ROUND_LABEL = 'bench.round';
export const TIMEOUT_MS = 300_000;
const LOOK_EVERY_MS = 100;

/** Running containers of a round, and all others that carry the label. */
async function count(engine: Engine, round: string): Promise<{ ofRound: number; others: number }> {
  const filters = encodeURIComponent(JSON.stringify({ label: [ROUND_LABEL] }));
  const list = await engine.callJson<{ State: string; Labels: Record<string, string> }[]>({
    method: 'GET',
    path: `/containers/json?all=1&filters=${filters}`,
  });
  const running = list.filter(
    ({ State, Labels }) => State === 'running' && Labels[ROUND_LABEL] === round,
  ).length;
  return { ofRound: running, others: list.filter(({ State }) => State === 'running').length - running };
}

/** Milliseconds from the start of `change` until `wanted` containers of the round run, and no others. */
export async function timeRound(
  engine: Engine,
  round: string,
  wanted: number,
  change: () => Promise<void>,
): Promise<number> {
  const startedMs = performance.now();
  await change();
  for (;;) {
    const { ofRound, others } = await count(engine, round);
    const elapsedMs = performance.now() - startedMs;
    if (ofRound === wanted && others === 0) return elapsedMs;
    if (elapsedMs > TIMEOUT_MS) throw new Error(`${ofRound} of ${wanted} after ${TIMEOUT_MS} ms`);
    await delay(LOOK_EVERY_MS);
  }
}
