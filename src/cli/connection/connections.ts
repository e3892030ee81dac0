/** A command's connections to daemons: Unix sockets, TLS, one shared ssh tunnel per host, and one choice among several hosts. */
import { systemClock } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { ClientChannel } from '../../http/channel-client.ts';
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
import type { Failover } from './failover.ts';
import { hostsOf } from './host.ts';
import { retryChanges } from './idempotent-retry.ts';

/** What a choice among several hosts needs. */
export interface FailoverSettings {
  lastHostsPath(): string;
  notify(line: string): void;
}

/** Opens connections on demand; `close` ends the ssh processes behind them. */
export class Connections {
  readonly #sshSettings: () => SshSettings;
  readonly #failoverSettings: FailoverSettings;
  readonly #tunnels = new Map<string, Promise<Tunnel>>();
  readonly #failovers = new Map<string, Promise<Failover>>();
  /** Hosts whose next login happens while the command runs, and so must not prompt. */
  readonly #failedLogins = new Set<string>();
  readonly #closed = new AbortController();

  constructor(sshSettings: () => SshSettings, failoverSettings: FailoverSettings) {
    this.#sshSettings = sshSettings;
    this.#failoverSettings = failoverSettings;
  }

  readonly connect: CliEnv['connect'] = (target): DaemonConnection => {
    const endpoint = typeof target === 'string' ? { host: target } : target;
    const client =
      endpoint.otherHosts === undefined ? this.#connectOne(endpoint) : this.#connectAny(endpoint);
    return {
      ...client,
      ...retryChanges(client, { clock: systemClock(), newKey: () => crypto.randomUUID() }),
    };
  };

  readonly queryEngine: CliEnv['queryEngine'] = async (endpoint, path, headers, signal) => {
    if (endpoint.otherHosts === undefined)
      return await askEngine(endpoint.host, path, headers, signal, this.#transport(endpoint), endpoint.token);
    const failover = await this.#failover(endpoint);
    return await failover.queryEngine(signal, (one, watched) =>
      this.queryEngine(one.endpoint, path, headers, watched),
    );
  };

  readonly dial: CliEnv['dial'] = async (endpoint) => {
    if (endpoint.otherHosts !== undefined) {
      const failover = await this.#failover(endpoint);
      return await this.dial((await failover.engine(this.#closed.signal)).endpoint);
    }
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
    this.#closed.abort();
    for (const loading of this.#failovers.values())
      loading.then(
        (failover) => failover.choice.close(),
        () => {},
      );
    for (const loading of this.#tunnels.values())
      loading.then(
        (tunnel) => tunnel.close(),
        // The caller that requested the tunnel has already reported this error.
        () => {},
      );
  }

  #connectOne(endpoint: Endpoint): DaemonConnection {
    const client = connectApi(endpoint.host, this.#transport(endpoint), endpoint.token);
    if (!isSshUrl(endpoint.host)) return client;
    return { ...client, logIn: async (signal) => await (await this.#tunnel(endpoint)).open(signal) };
  }

  #connectAny(endpoint: Endpoint): DaemonConnection {
    const stop = new AbortController();
    const until = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal, stop.signal]);
    let loaded: Failover | undefined;
    const load = async (): Promise<Failover> => {
      loaded = await this.#failover(endpoint);
      return loaded;
    };
    const manager = async (signal: AbortSignal): Promise<DaemonConnection> =>
      (await (await load()).choice.current(until(signal))).api;
    return {
      hostInUse: () => loaded?.choice.hostInUse ?? endpoint.host,
      logIn: async (signal) => {
        await manager(signal);
      },
      call: async (method, params, { signal }) => await (await load()).call(method, params, until(signal)),
      async *serviceLogs(params, { signal }) {
        yield* (await load()).serviceLogs(params, until(signal));
      },
      async *watch(params, { signal }) {
        yield* (await load()).watch(params, until(signal));
      },
      openChannel: (params, { signal }) =>
        new ClientChannel(manager(signal).then((api) => api.openChannel(params, { signal: until(signal) }))),
      close: () => stop.abort(new SwarmdError('CANCELLED', 'the client is closed')),
    };
  }

  /** All connections of a command to one endpoint share their choice of a manager. */
  #failover(endpoint: Endpoint): Promise<Failover> {
    const key = JSON.stringify(endpoint);
    const failover = this.#failovers.get(key) ?? this.#createFailover(endpoint);
    this.#failovers.set(key, failover);
    return failover;
  }

  async #createFailover(endpoint: Endpoint): Promise<Failover> {
    // Loaded lazily: commands with one host do not need them.
    const { Failover } = await import('./failover.ts');
    const { lastHostIn } = await import('./last-host.ts');
    const { lastHostsPath, notify } = this.#failoverSettings;
    return new Failover(endpoint, {
      clock: systemClock(),
      lastHost: lastHostIn(lastHostsPath(), hostsOf(endpoint)),
      notify: endpoint.neverPrompts === true ? () => {} : notify,
      connect: (one) => {
        const client = this.#connectOne(one);
        const logIn = async (signal: AbortSignal): Promise<void> => {
          await client.logIn?.(signal).catch((error: unknown) => {
            // A tunnel does not repeat a failed first attempt, but the server may be back while the command runs.
            void this.#tunnel(one).then(
              (failed) => failed.close(),
              () => {},
            );
            this.#tunnels.delete(one.host);
            this.#failedLogins.add(one.host);
            throw error;
          });
        };
        return { ...client, logIn };
      },
    });
  }

  #transport(endpoint: Endpoint): Transport | undefined {
    if (isSshUrl(endpoint.host)) return { dial: async () => await (await this.#tunnel(endpoint)).dial() };
    const { host, certPath, certPathSource = 'certificates', token, rootDigest } = endpoint;
    if (!host.startsWith('tcp://')) return undefined;
    if (certPath !== undefined) return readClientCertificates(certPath, certPathSource);
    if (token === undefined && rootDigest !== undefined)
      return pinnedDialer(host, rootDigest, this.#closed.signal);
    return pinnedTransport(host, token, this.#closed.signal);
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
    const launcher =
      neverPrompts === true || this.#failedLogins.has(host) ? silent : sshLauncher(address, settings);
    return new Tunnel({ launcher, relauncher: silent, socketPath: address.socketPath });
  }
}
