/** Reaches the engine of the daemon that a command talks to, through the daemon's Docker API. */
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { SwarmdCommand } from '../../command.ts';
import { endpointOf, isRemote } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { tokenProxy } from './token-proxy.ts';

/**
 * Calls `work` with the path of a Unix socket that leads to the daemon. For ssh://, tcp:// or a token it is a
 * private, temporary one, so that `docker` needs neither the tunnel nor the credentials.
 */
export async function withEngineSocket<T>(
  cli: CliEnv,
  command: SwarmdCommand,
  work: (socketPath: string) => Promise<T>,
): Promise<T> {
  const endpoint = endpointOf(command, cli);
  const { token } = endpoint;
  if (!isRemote(endpoint) && token === undefined) return await work(endpoint.host.replace(/^unix:\/\//, ''));
  const directory = await mkdtemp(join(tmpdir(), 'swarmd-'));
  const clients = new Set<Socket>();
  const relay = (client: Socket): void =>
    void cli
      .dial(endpoint)
      .then((daemon) => pipeline(client, daemon, client))
      .catch(() => client.destroy());
  const server: Server =
    token === undefined
      ? createServer({ allowHalfOpen: true }, relay)
      : tokenProxy(token, () => cli.dial(endpoint));
  server.on('connection', (client) => {
    clients.add(client);
    client.on('error', () => {}).once('close', () => clients.delete(client));
  });
  try {
    const path = join(directory, 'engine.sock');
    await new Promise<void>((resolve, reject) => server.once('error', reject).listen(path, resolve));
    return await work(path);
  } finally {
    server.close();
    for (const client of clients) client.destroy();
    await rm(directory, { recursive: true, force: true });
  }
}

export async function enginePlatform(cli: CliEnv, command: SwarmdCommand): Promise<string> {
  const { body } = await cli.queryEngine(endpointOf(command, cli), '/version', {}, cli.interrupt);
  return `linux/${(body as { Arch?: string } | null)?.Arch ?? ''}`;
}
