/** A client of an API server on loopback: kubectl for what is measured, and plain requests for the rest. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { freePort } from '../../test/support/free-port.ts';
import { waitFor } from '../../test/support/wait.ts';

export class ApiClient {
  readonly #flags: readonly string[];
  readonly #port: number;
  readonly #token: string;

  /** Writes its kubeconfig to `path`. */
  constructor(path: string, port: number, token: string) {
    const cluster = { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true };
    const config = {
      'current-context': 'bench',
      contexts: [{ name: 'bench', context: { cluster: 'bench', user: 'bench' } }],
      clusters: [{ name: 'bench', cluster }],
      users: [{ name: 'bench', user: { token } }],
    };
    writeFileSync(path, JSON.stringify(config));
    this.#flags = ['--kubeconfig', path, '--cache-dir', `${path}.cache`];
    this.#port = port;
    this.#token = token;
  }

  async send(method: string, path: string, body?: object): Promise<unknown> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type };
    const sent = request({
      host: '127.0.0.1',
      port: this.#port,
      method,
      path,
      headers,
      rejectUnauthorized: false,
    });
    sent.end(body && JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const answer = await text(response);
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${method} ${path}: ${answer}`);
    return JSON.parse(answer);
  }

  async untilServed(path = '/version'): Promise<void> {
    const isUp = (): Promise<boolean> => this.send('GET', path).then(Boolean, () => false);
    await waitFor('the API to answer', isUp, { timeoutMs: 120_000, everyMs: 20 });
  }

  /** The lines that kubectl prints. Leaving the loop ends it. */
  async *kubectl(...args: readonly string[]): AsyncGenerator<string> {
    const child = spawn('kubectl', [...this.#flags, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    try {
      yield* createInterface({ input: child.stdout });
      if ((await exited)[0] !== 0) throw new Error(`kubectl ${args.join(' ')} failed`);
    } finally {
      child.kill();
    }
  }
}

export async function clientOf(daemon: Daemon, port: number): Promise<ApiClient> {
  const { token } = await daemon.call('identity.create', { name: `bench-${daemon.pid}`, role: 'admin' });
  return new ApiClient(`${daemon.socketPath}.kubeconfig`, port, token);
}

export async function serveApi(daemon: Daemon): Promise<ApiClient> {
  const port = await freePort();
  const client = await clientOf(daemon, port);
  await daemon.stop();
  await daemon.start('daemon', '--engine-host', 'none', '--kube-api-addr', `127.0.0.1:${port}`);
  await client.untilServed();
  return client;
}
