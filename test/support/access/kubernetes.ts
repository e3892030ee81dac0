/** A plain client of Kubernetes' API. */
import type { IncomingMessage } from 'node:http';
import { request, type RequestOptions } from 'node:https';
import { json } from 'node:stream/consumers';

export interface KubernetesRequest {
  readonly method?: string;
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The members of objects, lists and statuses that tests read. */
export interface Body {
  readonly reason?: string;
  readonly message?: string;
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly uid: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly items?: readonly Body[];
  readonly status?: { readonly allowed?: boolean };
}

export class KubernetesClient {
  readonly #to: RequestOptions;
  readonly #token: string | undefined;

  constructor(to: RequestOptions, token?: string) {
    this.#to = to;
    this.#token = token;
  }

  /** Resolves with the response before its body is read. */
  open({ method = 'GET', path, body, headers: more }: KubernetesRequest): Promise<IncomingMessage> {
    const text = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      'content-length': Buffer.byteLength(text),
      ...(this.#token !== undefined && { authorization: `Bearer ${this.#token}` }),
      ...more,
    };
    return new Promise((resolve, reject) => {
      request({ ...this.#to, method, path, headers }, resolve)
        .on('error', reject)
        .end(text);
    });
  }

  async send(sent: KubernetesRequest): Promise<{ readonly code: number; readonly body: Body }> {
    const response = await this.open(sent);
    return { code: response.statusCode ?? 0, body: (await json(response)) as Body };
  }
}
