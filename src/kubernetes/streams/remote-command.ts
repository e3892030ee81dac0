/** Joins a client of `exec` or `attach` to a task's channel, by Kubernetes' remote command protocols v4 and v5. */
import type { Duplex } from 'node:stream';
import { errorMessage } from '../../base/errors.ts';
import { merge } from '../../base/fan-in.ts';
import { type ChannelFrame, isChannelFrame, type TaskChannel } from '../../model/task-io.ts';
import { serveSpdy } from './spdy.ts';
import { type Handshake, send, type Subprotocols } from './upgrade.ts';

/** Version 5 adds the end of the input, which a stream of SPDY has by itself. */
export const COMMAND_PROTOCOLS: Subprotocols = {
  websocket: ['v5.channel.k8s.io', 'v4.channel.k8s.io'],
  'spdy/3.1': ['v4.channel.k8s.io'],
};

/** The streams that the request asked for. */
export interface CommandOptions {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tty: boolean;
  /** An attachment has no exit code: `kubectl run` would take one for a failure, and print the log again. */
  readonly isAttach: boolean;
}

/** Over WebSocket, the first byte of a message is an index of this list. */
const STREAMS = ['stdin', 'stdout', 'stderr', 'error', 'resize'] as const;
type StreamName = (typeof STREAMS)[number];
/** The first byte of a message that ends the stream in its second. */
const CLOSE = 255;
/** How long a client of SPDY has to open its streams. */
const STREAMS_WAIT_MS = 30_000;
const RESIZE_LENGTH_MAX = 1_024;

interface Input {
  readonly stream: StreamName | undefined;
  /** Null at the stream's end. */
  readonly bytes: Buffer | null;
}

interface Client {
  readonly input: AsyncIterable<Input>;
  send(stream: StreamName, bytes: Uint8Array): Promise<void>;
  end(): void;
}

/** Resolves once the client has the command's result, or is gone. The channel is closed by then. */
export async function serveCommand(
  connection: Duplex,
  { transport }: Handshake,
  options: CommandOptions,
  channel: TaskChannel,
): Promise<void> {
  connection.once('close', () => channel.destroy());
  try {
    const client =
      transport === 'websocket' ? overWebSocket(connection) : await overSpdy(connection, options);
    forwardInput(client.input, options, channel).catch(() => connection.destroy());
    const status = await forwardOutput(channel, options, client).then(statusOf, (error: unknown) => ({
      status: 'Failure',
      reason: 'InternalError',
      message: errorMessage(error),
      code: 500,
    }));
    await client.send('error', Buffer.from(JSON.stringify({ metadata: {}, ...status })));
    client.end();
  } finally {
    channel.destroy();
  }
}

function statusOf(exitCode: number): object {
  if (exitCode === 0) return { status: 'Success' };
  return {
    status: 'Failure',
    reason: 'NonZeroExitCode',
    message: `command terminated with non-zero exit code ${exitCode}`,
    details: { causes: [{ reason: 'ExitCode', message: String(exitCode) }] },
  };
}

/** Resolves with the exit code. */
async function forwardOutput(channel: TaskChannel, options: CommandOptions, client: Client): Promise<number> {
  for await (const frame of channel) {
    if (frame.kind === 'exit') return options.isAttach ? 0 : frame.code;
    if (frame.kind !== 'data' || frame.bytes.length === 0) continue;
    const stream = options.tty ? 'stdout' : (frame.stream ?? 'stdout');
    if (options[stream]) await client.send(stream, frame.bytes);
  }
  return 0;
}

async function forwardInput(
  input: AsyncIterable<Input>,
  { stdin, tty }: CommandOptions,
  channel: TaskChannel,
): Promise<void> {
  // A command may exit before it has read its input. Its result still comes.
  const write = (frame: ChannelFrame): Promise<void> => channel.write(frame).catch(() => {});
  let sizes = '';
  for await (const { stream, bytes } of input) {
    if (stream === 'stdin' && stdin) {
      if (bytes === null) channel.end();
      else await write({ kind: 'data', bytes });
    } else if (stream === 'resize' && tty && bytes !== null) {
      const texts = (sizes + bytes.toString()).split(/(?<=\})/);
      sizes = texts.at(-1)?.endsWith('}') === true ? '' : (texts.pop() ?? '').slice(-RESIZE_LENGTH_MAX);
      for (const text of texts) {
        const { Width: columns, Height: rows } = JSON.parse(text) as Readonly<Record<string, unknown>>;
        const frame = { kind: 'resize', size: { columns, rows } };
        if (isChannelFrame(frame)) await write(frame);
      }
    }
  }
}

function overWebSocket(connection: Duplex): Client {
  async function* input(): AsyncGenerator<Input> {
    for await (const chunk of connection as AsyncIterable<Buffer | string>) {
      const message = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      const [first = -1, second = -1] = message;
      yield first === CLOSE
        ? { stream: STREAMS[second], bytes: null }
        : { stream: STREAMS[first], bytes: message.subarray(1) };
    }
  }
  return {
    input: input(),
    send: (stream, bytes) => send(connection, Buffer.concat([Buffer.of(STREAMS.indexOf(stream)), bytes])),
    end: () => connection.end(),
  };
}

async function overSpdy(connection: Duplex, options: CommandOptions): Promise<Client> {
  const asked = { ...options, error: true, resize: options.tty };
  const expected = STREAMS.filter((name) => asked[name]);
  const streams = new Map<StreamName, Duplex>();
  using _limit = setTimeout(() => connection.destroy(), STREAMS_WAIT_MS);
  await new Promise<void>((resolve, reject) => {
    void serveSpdy(connection, ({ headers, data }) => {
      const name = expected.find((one) => one === headers.get('streamtype') && !streams.has(one));
      if (name === undefined) data.destroy();
      else streams.set(name, data);
      if (streams.size === expected.length) resolve();
    }).then(() => reject(new Error('the client did not open its streams')));
  });
  async function* read(stream: StreamName, data: Duplex): AsyncGenerator<Input> {
    for await (const bytes of data.iterator({ destroyOnReturn: false }))
      yield { stream, bytes: bytes as Buffer };
    yield { stream, bytes: null };
  }
  return {
    input: merge([...streams].map(([name, data]) => read(name, data))),
    send: (stream, bytes) => send(streams.get(stream) as Duplex, bytes),
    end() {
      for (const data of streams.values()) data.end();
    },
  };
}
