/** Sends jobs to the loaders' worker, which starts at the first. */
import { SwarmdError } from '../../../../../base/errors.ts';
import type { Job, Jobs, Reply } from './jobs.ts';

interface PolicyFactory {
  createPolicy(name: string, rules: { createScriptURL(): string }): { createScriptURL(url: string): string };
}

const SCRIPT = '/loader.js';
/** The only Trusted Types policy of the dashboard. It can name no other script. */
const policy = (globalThis as { trustedTypes?: PolicyFactory }).trustedTypes?.createPolicy('loader', {
  createScriptURL: () => SCRIPT,
});

const waiting = new Map<number, (reply: Reply) => void>();
let worker: Worker | null = null;
let lastId = 0;

function start(): Worker {
  const started = new Worker(policy?.createScriptURL(SCRIPT) ?? SCRIPT, { type: 'module' });
  started.addEventListener('message', ({ data }: MessageEvent<Reply>) => waiting.get(data.id)?.(data));
  started.addEventListener('error', () => {
    started.terminate();
    worker = null;
    const error = { code: 'UNAVAILABLE', message: 'cannot start the reader of stack files' } as const;
    for (const [id, settle] of waiting) settle({ id, error });
  });
  return started;
}

export async function runJob<N extends keyof Jobs>(
  name: N,
  input: Parameters<Jobs[N]>[0],
): Promise<ReturnType<Jobs[N]>> {
  const id = ++lastId;
  worker ??= start();
  worker.postMessage({ id, name, input } satisfies Job);
  const { result, error } = await new Promise<Reply>((resolve) => waiting.set(id, resolve));
  waiting.delete(id);
  if (error !== undefined) throw new SwarmdError(error.code, error.message);
  return result as ReturnType<Jobs[N]>;
}
