/** The authorities that are trusted for hosts outside the cluster: Node's, and the system's. */
import type { SecureContext } from 'node:tls';

/** Parsing the authorities takes longer than a request. */
let context: SecureContext | undefined;

/** In PEM format. */
export function trustedAuthorities(): string[] {
  const tls = process.getBuiltinModule('node:tls');
  return [...new Set([...tls.getCACertificates('default'), ...tls.getCACertificates('system')])];
}

export function systemTrust(): SecureContext {
  return (context ??= process.getBuiltinModule('node:tls').createSecureContext({ ca: trustedAuthorities() }));
}
