/** Sends an archive to an engine, and reads its progress. */
import { type IncomingMessage, request } from 'node:http';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { urlToHttpOptions } from 'node:url';

export interface EngineRequest {
  readonly engineHost: string;
  /** By default POST. */
  readonly method?: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A tar archive. */
  readonly body?: AsyncIterable<Uint8Array> | undefined;
  readonly signal: AbortSignal;
}

/** POSTs a build or a load, and passes on the engine's output. Throws an Error with the engine's reason. */
export async function postToEngine(
  { engineHost, body, headers, ...target }: EngineRequest,
  onOutput: (text: string) => void,
): Promise<void> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const all = { ...headers, 'content-type': 'application/x-tar', connection: 'keep-alive' };
    const { hostname, port } = engineHost.startsWith('unix://') ? {} : urlToHttpOptions(new URL(engineHost));
    const address = hostname ? { hostname, port } : { socketPath: engineHost.slice('unix://'.length) };
    const call = request({ ...address, method: 'POST', ...target, headers: all, agent: false }, resolve);
    call.on('error', reject);
    if (body === undefined) call.end();
    else pipeline(body, call).catch(reject);
  });
  let failure =
    (response.statusCode ?? 500) < 300 ? null : `the engine responded with status ${response.statusCode}`;
  for await (const line of createInterface({ input: response, crlfDelay: Infinity })) {
    if (!line.startsWith('{')) continue;
    const { stream, status, id, progress, error, message } = JSON.parse(line) as Record<string, string>;
    failure = error ?? message ?? failure;
    if (stream !== undefined) onOutput(stream);
    else if (status !== undefined && progress === undefined)
      onOutput(`${id === undefined ? '' : `${id}: `}${status}\n`);
  }
  if (failure !== null) throw new Error(failure.trim());
  if (!response.complete) throw new Error('the connection to the engine broke off');
}
