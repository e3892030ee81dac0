/**
 * The adapter for `@peculiar/x509`, configured to use Node's WebCrypto.
 *
 * The library is loaded lazily: it takes over 100 ms to evaluate, and most commands and daemon starts create no
 * certificate. The `Reflect` polyfill must be loaded first.
 */
import './reflect-metadata.ts';
import { webcrypto } from 'node:crypto';
import type * as x509Types from '@peculiar/x509';

export type X509 = typeof x509Types;

let loading: Promise<X509> | null = null;

/** Loads the library on the first call. */
export function loadX509(): Promise<X509> {
  loading ??= load();
  return loading;
}

async function load(): Promise<X509> {
  const x509 = await import('@peculiar/x509');
  x509.cryptoProvider.set(webcrypto as Crypto);
  return x509;
}
