/**
 * Passes the response to one request on to the client, and follows its progress.
 *
 * Invariant: a response that the task did not complete never looks complete to the client.
 */
import type { Socket } from 'node:net';
import type { Page } from '../routing/types.ts';
import type { ClientRequest } from './clients/client.ts';
import type { ResponseWriter } from './compression/compressor.ts';
import { endToEnd, type HeaderList, type HeaderTable } from './response-headers.ts';
import { TunnelTraffic } from './streams.ts';
import { joinSockets } from './tunnel.ts';

/** Interim responses that are passed on. They ignore backpressure, so their number is limited. */
const INTERIM_MAX = 16;

/** Whether a task may begin its final response with this status and transfer coding. */
export function isValidHead(status: number, headers: HeaderTable): boolean {
  const coding = headers['transfer-encoding'];
  return (
    status >= 200 && status <= 999 && (coding === undefined || String(coding).toLowerCase() === 'chunked')
  );
}

export class ResponseRelay {
  /** The client, or a compressor in front of it. */
  writer: ResponseWriter;
  /** Of the body, before compression. */
  bytes = 0;
  /** Whether the response waits for the client to read, or an upgraded connection for either side. */
  isStalled = false;
  contentType: HeaderTable[string];
  tunnel: TunnelTraffic | null = null;
  readonly #client: ClientRequest;
  #interim = 0;
  /** The announced length of the body; -1 without one. */
  #length = -1;
  /** The chunk that completes that length. It waits for the task's confirmation, and leaves with the end. */
  #last: Buffer | null = null;

  constructor(client: ClientRequest) {
    this.#client = this.writer = client;
  }

  get hasLength(): boolean {
    return this.#length >= 0;
  }

  /** Whether the body has another length than the task has announced. */
  get isBrokenOff(): boolean {
    return this.#length >= 0 && this.bytes !== this.#length;
  }

  /** Sends a whole response of the router's own. */
  answer(page: Page): void {
    this.bytes = this.#client.isPassedThrough ? 0 : page.body.length;
    this.#client.answer(page);
  }

  inform(status: number, headers: HeaderTable): void {
    if (status !== 100 && ++this.#interim <= INTERIM_MAX) this.#client.inform(status, endToEnd(headers));
  }

  /** Takes the length and the type from the task's head. Call it before {@link begin}. */
  expect(status: number, headers: HeaderTable): void {
    const length = headers['content-length'];
    if (length !== undefined && this.#hasBody(status)) this.#length = Number(length);
    this.contentType = headers['content-type'];
  }

  /** `list` has the headers for the client, without the length. */
  begin(status: number, headers: HeaderTable, list: HeaderList, isLast: boolean, isHttp2: boolean): void {
    const length = status === 204 ? undefined : headers['content-length'];
    // It comes last: Node garbles a `Content-Disposition` that is not ASCII if it already knows the length.
    if (length !== undefined) list.push('content-length', String(length));
    const rest = length === undefined || isHttp2 ? 'body-and-trailers' : 'body';
    this.writer.begin(status, list, isLast || !this.#hasBody(status) ? 'nothing' : rest);
  }

  /** Returns false for the chunk that is kept back until {@link end}. */
  write(chunk: Buffer): boolean {
    this.bytes += chunk.length;
    const isLast = this.bytes === this.#length;
    if (isLast) this.#last = chunk;
    else this.isStalled = !this.writer.write(chunk);
    return !isLast;
  }

  end(trailers: HeaderTable | null): void {
    const list = trailers === null ? null : endToEnd(trailers);
    this.writer.end(this.#last, list?.length === 0 ? null : list);
  }

  /** Joins the client's connection to the task's. `onProgress` returns the age of the tunnel. */
  upgrade(protocol: string, list: HeaderList, task: Socket, onProgress: () => number): void {
    list.push('connection', 'Upgrade', 'upgrade', protocol);
    const tunnel = (this.tunnel = new TunnelTraffic());
    joinSockets(this.#client.upgrade(list), task, (toClient, toTask, isStalled) => {
      this.bytes += toClient;
      this.isStalled = isStalled;
      tunnel.add(toClient, toTask, onProgress());
    });
  }

  #hasBody(status: number): boolean {
    return status !== 204 && status !== 304 && this.#client.method !== 'HEAD';
  }
}
