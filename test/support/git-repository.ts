/** A git repository for tests, and a server for it on loopback. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';

const env = { PATH: process.env['PATH'] ?? '', GIT_CONFIG_NOSYSTEM: '1' };

export interface GitServer {
  /** `shop.git` is the served repository, and `../NAME.git` is its sibling on the disk. */
  readonly url: string;
  /** The `Authorization` headers that it has received. */
  readonly logins: string[];
  hasProtocol2: boolean;
  close(): Promise<void>;
}

export class TestRepository {
  readonly path: string;

  /** Creates an empty repository whose branch is `main`. */
  constructor(path: string, ...flags: string[]) {
    this.path = path;
    mkdirSync(path, { recursive: true });
    this.git('init', '--quiet', '--initial-branch=main', ...flags);
  }

  git(...args: string[]): string {
    const identity = ['-c', 'user.name=Test', '-c', 'user.email=test@example.invalid'];
    return execFileSync('git', [...identity, ...args], {
      cwd: this.path,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim();
  }

  /** Writes the files and commits everything. Returns the commit's id. */
  commit(
    subject: string,
    files: Readonly<Record<string, string | Uint8Array>> = {},
    ...flags: string[]
  ): string {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(this.path, name)), { recursive: true });
      writeFileSync(join(this.path, name), content);
    }
    this.git('add', '--all');
    this.git('commit', '--quiet', '--allow-empty', '--message', subject, ...flags);
    return this.git('rev-parse', 'HEAD');
  }

  /** Serves it with `git http-backend`, to clients that send `login` (`USER:PASSWORD`); with null, to all. */
  async serve(login: string | null): Promise<GitServer> {
    const server = createServer((request, response) => {
      if (request.headers.authorization !== undefined) served.logins.push(request.headers.authorization);
      if (
        login !== null &&
        request.headers.authorization !== `Basic ${Buffer.from(login).toString('base64')}`
      ) {
        response.writeHead(401, { 'WWW-Authenticate': 'Basic realm="git"', 'Content-Type': 'text/plain' });
        response.end(`wrong login ${request.headers.authorization}\n`);
        return;
      }
      const [path = '', query = ''] = (request.url ?? '').split('?');
      const [, name = '', rest = ''] = /^\/([^/]*)\.git(.*)/.exec(path) ?? [];
      const backend = spawn('git', ['http-backend'], {
        stdio: ['pipe', 'pipe', 'ignore'],
        env: {
          ...env,
          GIT_PROJECT_ROOT: name === 'shop' ? this.path : join(dirname(this.path), name),
          GIT_HTTP_EXPORT_ALL: '1',
          PATH_INFO: `/.git${rest}`,
          QUERY_STRING: query,
          REQUEST_METHOD: request.method ?? '',
          CONTENT_TYPE: request.headers['content-type'] ?? '',
          HTTP_CONTENT_ENCODING: request.headers['content-encoding'] ?? '',
          GIT_PROTOCOL: served.hasProtocol2 ? String(request.headers['git-protocol'] ?? '') : '',
        },
      });
      request.pipe(backend.stdin.on('error', () => {}));
      void buffer(backend.stdout).then((output) => {
        const end = output.indexOf('\r\n\r\n');
        const type = /^Content-Type: (.*)$/im.exec(output.toString('utf8', 0, end))?.[1] ?? 'text/plain';
        return response.writeHead(200, { 'Content-Type': type }).end(output.subarray(end + 4));
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const served: GitServer = {
      logins: [],
      hasProtocol2: true,
      url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/shop.git`,
      close: async () => {
        server.close().closeAllConnections();
        await once(server, 'close');
      },
    };
    return served;
  }
}
