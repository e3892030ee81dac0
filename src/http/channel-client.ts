/** The client's end of a channel to a task. */
import type { SwarmdError } from '../base/errors.ts';
import type { ChannelFrame, TaskChannel } from '../model/task-io.ts';

/** A channel that can be used while it is still connecting. Iterating over it throws if the connection fails. */
export class ClientChannel implements TaskChannel {
  readonly closed: Promise<void>;
  readonly #connecting: Promise<TaskChannel>;

  constructor(connecting: Promise<TaskChannel>) {
    this.#connecting = connecting;
    this.closed = connecting.then(
      (channel) => channel.closed,
      () => {},
    );
  }

  async write(frame: ChannelFrame): Promise<void> {
    await (await this.#connecting).write(frame);
  }

  end(): void {
    void this.#withChannel((channel) => channel.end());
  }

  destroy(error?: SwarmdError): void {
    void this.#withChannel((channel) => channel.destroy(error));
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ChannelFrame, undefined> {
    const channel = await this.#connecting;
    try {
      yield* channel;
    } finally {
      channel.destroy();
    }
    return undefined;
  }

  async #withChannel(act: (channel: TaskChannel) => void): Promise<void> {
    // A connection failure is reported by the iterator.
    await this.#connecting.then(act, () => {});
  }
}
