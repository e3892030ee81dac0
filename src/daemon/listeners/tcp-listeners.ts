/** The APIs that a daemon serves over TLS: its own, and that of Kubernetes, whose code loads only if it is on. */
import { HttpServer, type HttpServerOptions, type TlsOptions } from '../../http/server.ts';
import type { ReaderDependencies } from '../../manager/controllers/kubernetes/views/reader.ts';
import type { InfoView } from '../../model/api.ts';
import { formatAddress } from '../../rpc/address.ts';
import { ApiListener } from './api-listener.ts';
import { listenError } from './listen-error.ts';
import type { Member } from '../member.ts';
import type { NodeOptions } from '../../membership/options.ts';

interface TcpListenersDependencies extends Pick<ReaderDependencies, 'clock' | 'audit' | 'manager'> {
  readonly http: HttpServerOptions;
  member(): Member | null;
}

type Addresses = Pick<InfoView, 'apiAddress' | 'kubeApiAddress' | 'kubeApiCaPem'>;

export class TcpListeners {
  readonly #options: NodeOptions;
  readonly #dependencies: TcpListenersDependencies;
  #listeners: ApiListener[] = [];
  #ownCaPem: string | undefined;

  constructor(options: NodeOptions, dependencies: TcpListenersDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** A listener that uses cluster-issued certificates exists only while the node is in a cluster. */
  async start(): Promise<void> {
    const { http, clock } = this.#dependencies;
    const { api, kubeApi } = this.#options;
    const member = this.#dependencies.member();
    const common = { advertised: member?.advertisedHost ?? '', http, clock, log: http.log };
    for (const [subject, address, listen] of [
      ['the API', api, (tls: TlsOptions) => HttpServer.listenTls(http, tls)],
      ["Kubernetes' API", kubeApi, (tls: TlsOptions) => this.#listenForKubernetes(tls)],
    ] as const) {
      if (address === undefined || (address.files === undefined && member === null)) continue;
      const listener = new ApiListener({ ...common, subject, address, listen });
      this.#listeners.push(listener);
      await listener.start();
    }
  }

  trust(rootsPem: string): void {
    for (const listener of this.#listeners) listener.trust(rootsPem);
  }

  view(): Addresses {
    const { api, kubeApi } = this.#options;
    return {
      ...(api !== undefined && { apiAddress: formatAddress(api.host, api.port) }),
      ...(kubeApi !== undefined && { kubeApiAddress: formatAddress(kubeApi.host, kubeApi.port) }),
      ...(this.#ownCaPem !== undefined && { kubeApiCaPem: this.#ownCaPem }),
    };
  }

  /** They may be started again. */
  async stop(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.stop()));
  }

  async #listenForKubernetes(
    tls: TlsOptions,
  ): Promise<Pick<HttpServer, 'port' | 'setCredentials' | 'close'>> {
    const { KubernetesServer } = await import('../../kubernetes/server/server.ts');
    const { Reader } = await import('../../manager/controllers/kubernetes/views/reader.ts');
    const { http, clock, audit, manager } = this.#dependencies;
    if (tls.hasOwnCa) this.#ownCaPem = tls.credentials.caPem;
    const reader = new Reader({ clock, log: http.log, port: tls.port, audit, manager });
    const server = new KubernetesServer(http, tls, reader);
    await server.listen().catch(async (cause: unknown) => {
      throw await listenError("Kubernetes' API", '--kube-api-addr', tls, cause);
    });
    return server;
  }
}
