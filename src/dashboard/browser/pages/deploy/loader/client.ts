/** Sends jobs to the loaders' worker, which starts at the first. */
import { SwarmdError } from '../../../../../base/errors.ts';
import type { ApiMethod } from '../../../../../model/api.ts';
import { call } from '../../../api/client.ts';
import { Calls, type Message } from './calls.ts';
import type { Jobs } from './jobs.ts';

interface PolicyFactory {
  createPolicy(name: string, rules: { createScriptURL(): string }): { createScriptURL(url: string): string };
}

const SCRIPT = '/loader.js';
/** The only Trusted Types policy of the dashboard. It can name no other script. */
const policy = (globalThis as { trustedTypes?: PolicyFactory }).trustedTypes?.createPolicy('loader', {
  createScriptURL: () => SCRIPT,
});

let worker: Calls | null = null;

function start(): Calls {
  const started = new Worker(policy?.createScriptURL(SCRIPT) ?? SCRIPT, { type: 'module' });
  const calls = new Calls(
    (message) => started.postMessage(message),
    (method, params) => call(method as ApiMethod, params as never),
  );
  started.addEventListener('message', ({ data }: MessageEvent<Message>) => void calls.receive(data));
  started.addEventListener('error', () => {
    started.terminate();
    worker = null;
    calls.fail(new SwarmdError('UNAVAILABLE', 'cannot start the reader of stack files'));
  });
  return calls;
}

export function runJob<N extends keyof Jobs>(
  name: N,
  input: Parameters<Jobs[N]>[0],
): Promise<Awaited<ReturnType<Jobs[N]>>> {
  worker ??= start();
  return worker.call(name, input) as Promise<Awaited<ReturnType<Jobs[N]>>>;
}
