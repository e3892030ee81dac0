/** A command's connections to daemons: Unix sockets, TLS, and one shared ssh tunnel per host. */
import { systemClock } from '../../base/clock.ts';
import {
  askEngine,
  connectApi,
  parseTarget,
  pinnedDialer,
  pinnedTransport,
  type Transport,
} from '../../http/client.ts';
import { isSshUrl, parseSshAddress } from '../../host/remote/ssh-address.ts';
import { type SshSettings, sshLauncher } from '../../host/remote/ssh.ts';
import type { Tunnel } from '../../host/remote/tunnel.ts';
import { readClientCertificates } from './client-certificates.ts';
import type { DaemonConnection, Endpoint, CliEnv } from '../context.ts';
import { retryChanges } from './idempotent-retry.ts';

/** Opens connections on demand; `close` ends the ssh processes behind them. */
export class Connections {
  readonly #sshSettings: () => SshSettings;
  readonly #tunnels = new Map<string, Promise<Tunnel>>();

  constructor(sshSettings: () => SshSettings) {
    this.#sshSettings = sshSettings;
  }

  readonly connect: CliEnv['connect'] = (target): DaemonConnection => {
    const endpoint = typeof target === 'string' ? { host: target } : target;
    const client = connectApi(endpoint.host, this.#transport(endpoint), endpoint.token);
    const api = retryChanges(client, { clock: systemClock(), newKey: () => crypto.randomUUID() });
    if (!isSshUrl(endpoint.host)) return api;
    return { ...api, logIn: async (signal) => await (await this.#tunnel(endpoint)).open(signal) };
  };

  readonly queryEngine: CliEnv['queryEngine'] = (endpoint, path, headers, signal) =>
    askEngine(endpoint.host, path, headers, signal, this.#transport(endpoint), endpoint.token);

  readonly dial: CliEnv['dial'] = async (endpoint) => {
    const transport = this.#transport(endpoint);
    if (transport !== undefined && 'dial' in transport) return await transport.dial();
    const address = parseTarget(endpoint.host);
    const target = {
      ...('socketPath' in address ? { path: address.socketPath } : address),
      allowHalfOpen: true,
    };
    if (transport === undefined) return (await import('node:net')).connect(target);
    return (await import('node:tls')).connect({ ...target, ...transport });
  };

  close(): void {
    for (const loading of this.#tunnels.values())
      loading.then(
        (tunnel) => tunnel.close(),
        // The caller that requested the tunnel has already reported this error.
        () => {},
      );
  }

  #transport(endpoint: Endpoint): Transport | undefined {
    if (isSshUrl(endpoint.host)) return { dial: async () => await (await this.#tunnel(endpoint)).dial() };
    const { host, certPath, certPathSource = 'certificates', token, rootDigest } = endpoint;
    if (!host.startsWith('tcp://')) return undefined;
    if (certPath !== undefined) return readClientCertificates(certPath, certPathSource);
    if (token === undefined && rootDigest !== undefined) return pinnedDialer(host, rootDigest);
    return pinnedTransport(host, token);
  }

  #tunnel(endpoint: Endpoint): Promise<Tunnel> {
    const tunnel = this.#tunnels.get(endpoint.host) ?? this.#createTunnel(endpoint);
    this.#tunnels.set(endpoint.host, tunnel);
    return tunnel;
  }

  async #createTunnel({ host, neverPrompts }: Endpoint): Promise<Tunnel> {
    const address = parseSshAddress(host);
    const settings = this.#sshSettings();
    const silent = sshLauncher(address, { ...settings, prompts: 'forbidden' });
    // Loaded lazily: commands that use a local socket start faster without HTTP/2.
    const { Tunnel } = await import('../../host/remote/tunnel.ts');
    const launcher = neverPrompts === true ? silent : sshLauncher(address, settings);
    return new Tunnel({ launcher, relauncher: silent, socketPath: address.socketPath });
  }
}
