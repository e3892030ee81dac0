/** Runs jobs on directory trees in threads, so that neither a large tree nor a hung disk stalls the daemon. */
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { onAbort } from '../../../base/abort.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { startThread } from '../../../system/program.ts';
import type { jobs } from './jobs.ts';

type Jobs = typeof jobs;
type Arguments<N extends keyof Jobs> = Parameters<Jobs[N]> extends [unknown, ...infer Rest] ? Rest : never;

export interface JobRequest {
  readonly name: keyof Jobs;
  readonly root: string;
  readonly args: readonly unknown[];
  readonly isAborted: Int32Array;
}

export type JobAnswer = { readonly result: unknown } | { readonly failure: string };

/** A thread stays for the next job of the same operation, which may come while tasks are paused. */
const IDLE_MS = 15_000;
const idle = new Map<Worker, NodeJS.Timeout>();

function takeThread(): Worker {
  const resourceLimits = { maxYoungGenerationSizeMb: 4 };
  const [thread = startThread('worker/volumes/trees/thread', { resourceLimits })] = idle.keys();
  clearTimeout(idle.get(thread));
  idle.delete(thread);
  thread.ref();
  return thread;
}

function release(thread: Worker): void {
  const end = (): void => {
    idle.delete(thread);
    void thread.terminate();
  };
  thread.unref();
  idle.set(thread, setTimeout(end, IDLE_MS).unref());
}

/** Settles only when the job has ended, also if it is aborted. */
export async function runJob<N extends keyof Jobs>(
  name: N,
  root: string,
  args: Arguments<N>,
  signal: AbortSignal,
): Promise<ReturnType<Jobs[N]>> {
  signal.throwIfAborted();
  const [thread, isAborted] = [takeThread(), new Int32Array(new SharedArrayBuffer(4))];
  using _listener = onAbort(signal, () => Atomics.store(isAborted, 0, 1));
  thread.postMessage({ name, root, args, isAborted } satisfies JobRequest);
  const [answer] = (await once(thread, 'message')) as [JobAnswer];
  release(thread);
  signal.throwIfAborted();
  if ('failure' in answer) throw new SwarmdError('RUNTIME', `cannot process ${escapeValue(answer.failure)}`);
  return answer.result as ReturnType<Jobs[N]>;
}
