/** One end of the calls between the page and its worker, which go both ways. */
import { SwarmdError, toSwarmdError } from '../../../../../base/errors.ts';

interface Reply {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: Pick<SwarmdError, 'code' | 'message' | 'details'>;
}

export type Message = Reply | { readonly id: number; readonly name: string; readonly input: unknown };

export class Calls {
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  readonly #send: (message: Message) => void;
  readonly #answer: (name: string, input: unknown) => unknown;
  #lastId = 0;

  constructor(send: (message: Message) => void, answer: (name: string, input: unknown) => unknown) {
    this.#send = send;
    this.#answer = answer;
  }

  async call(name: string, input: unknown): Promise<unknown> {
    const id = ++this.#lastId;
    const { result, error } = await new Promise<Reply>((resolve) => {
      this.#waiting.set(id, resolve);
      this.#send({ id, name, input });
    });
    this.#waiting.delete(id);
    if (error !== undefined) throw new SwarmdError(error.code, error.message, { details: error.details });
    return result;
  }

  async receive(received: Message): Promise<void> {
    const { id } = received;
    if (!('name' in received)) return this.#waiting.get(id)?.(received);
    try {
      this.#send({ id, result: await this.#answer(received.name, received.input) });
    } catch (error) {
      const { code, message, details } = toSwarmdError(error);
      this.#send({ id, error: { code, message, details } });
    }
  }

  /** Fails the calls that wait. */
  fail(error: SwarmdError): void {
    for (const [id, settle] of this.#waiting) settle({ id, error });
  }
}
