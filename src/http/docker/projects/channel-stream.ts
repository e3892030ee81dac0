/** A channel of bytes as a stream that Node's HTTP client takes for a socket. */
import { Duplex } from 'node:stream';
import type { TaskChannel } from '../../../model/task-io.ts';

/** Each direction ends on its own. If the channel cannot be opened, the stream fails. */
export function channelStream(open: (signal: AbortSignal) => Promise<TaskChannel>): Duplex {
  const closed = new AbortController();
  const opened = open(closed.signal).then((channel) => ({
    channel,
    frames: channel[Symbol.asyncIterator](),
  }));
  const fail = (error: unknown): void => void stream.destroy(error as Error);
  const pull = async (): Promise<void> => {
    const next = await (await opened).frames.next();
    stream.push(next.done !== true && next.value.kind === 'data' ? next.value.bytes : null);
  };
  /** The reader gets a channel's error. An engine may respond, and close, before it has read everything. */
  const send = (work: (channel: TaskChannel) => Promise<void> | void, done: () => void): void =>
    void opened.then(({ channel }) => work(channel)).then(done, () => done());
  const stream: Duplex = new Duplex({
    read: () => void pull().catch(fail),
    write: (bytes: Buffer, _encoding, done) =>
      send((channel) => channel.write({ kind: 'data', bytes }), done),
    final: (done) => send((channel) => channel.end(), done),
    destroy: (error, done) => {
      closed.abort();
      done(error);
    },
  });
  opened.catch(fail);
  return stream;
}
