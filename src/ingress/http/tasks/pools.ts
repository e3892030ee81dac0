/** The connections to one task in both protocols: those that all clients share, or those of one client. */
import type { Pool } from './call.ts';

export class Pools {
  readonly #create: (isHttp2: boolean) => Pool;
  #http1: Pool | null = null;
  #http2: Pool | null = null;

  constructor(create: (isHttp2: boolean) => Pool) {
    this.#create = create;
  }

  get(isHttp2: boolean): Pool {
    return isHttp2 ? (this.#http2 ??= this.#create(true)) : (this.#http1 ??= this.#create(false));
  }

  drain(): void {
    this.#http1?.drain();
    this.#http2?.drain();
  }
}
