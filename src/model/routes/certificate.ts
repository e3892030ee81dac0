/** The certificates that the cluster obtains for the hosts of routes, and its ACME accounts. */
import type { Meta } from '../meta.ts';

export interface HostCertificate {
  /** The host, as in its routes. */
  readonly id: string;
  readonly meta: Meta;
  /** Absent before the first one is issued. Times are wall-clock milliseconds. */
  readonly issued?: {
    readonly by: 'acme' | 'cluster';
    readonly chainPem: string;
    readonly keyPem: string;
    readonly notBefore: number;
    readonly notAfter: number;
  };
  /** Present while orders fail. */
  readonly failure?: { readonly error: string; readonly count: number; readonly retryAt: number };
}

export interface AcmeAccount {
  /** The URL of the CA's directory. */
  readonly id: string;
  readonly meta: Meta;
  readonly keyPem: string;
  /** Of the key, as in RFC 7638. */
  readonly thumbprint: string;
}
