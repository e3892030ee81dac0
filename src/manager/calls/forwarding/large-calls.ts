/** Forwards a call whose parameters or result may exceed the size of an RPC message, as JSON in pieces over a stream. */
import { SwarmdError } from '../../../base/errors.ts';
import { readBounded } from '../../../base/read-bounded.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { STACK_REQUEST_BYTES_MAX } from '../../../model/stack/limits.ts';
import type { RpcConnection, RpcStream } from '../../../rpc/types.ts';

export const LARGE_CALL_METHOD = 'api.large-call';

/** What a manager tells the leader of a call, besides its parameters. */
export interface ForwardedCall {
  readonly method: string;
  /** Absent from managers below feature level 4. */
  readonly caller?: Caller;
}

/** Small enough not to delay the heartbeats that share the connection. */
const PIECE_BYTES = 64 * 1024;
/** A result has both the old and the new values of a definition. */
const MESSAGE_BYTES_MAX = 3 * STACK_REQUEST_BYTES_MAX;

async function send(stream: RpcStream, value: unknown): Promise<void> {
  const bytes = Buffer.from(JSON.stringify(value));
  for (let from = 0; from < bytes.length; from += PIECE_BYTES)
    await stream.write(bytes.subarray(from, from + PIECE_BYTES));
  stream.end();
}

async function receive(stream: RpcStream): Promise<unknown> {
  const content = await readBounded(stream as AsyncIterable<Uint8Array>, MESSAGE_BYTES_MAX);
  if (content === null)
    throw new SwarmdError('RESOURCE_EXHAUSTED', `a forwarded call is larger than ${MESSAGE_BYTES_MAX} bytes`);
  return JSON.parse(content.toString());
}

export async function callLarge(
  connection: RpcConnection,
  call: ForwardedCall,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  const stream = connection.openStream(LARGE_CALL_METHOD, call, { signal });
  await send(stream, params);
  return await receive(stream);
}

export async function serveLarge(
  stream: RpcStream,
  call: (params: unknown) => Promise<unknown>,
): Promise<void> {
  await send(stream, await call(await receive(stream)));
}
