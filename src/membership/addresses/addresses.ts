/** The node's advertised address and listening ports. */
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { invalidArgument, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { defaultClusterSpec } from '../../model/defaults.ts';
import { boundHost, formatAddress, type HostPort } from '../../rpc/address.ts';
import {
  candidates,
  canonical,
  type HostAddress,
  hostAddresses,
  LOCAL_INTERFACES,
  usableOn,
} from './host-addresses.ts';
import { readOrEmpty } from '../../system/read-or-empty.ts';
import { networksOf, nonOverlappingPool } from './address-pool.ts';
import { isWildcard } from '../../model/network/ip-address.ts';

/**
 * The address to advertise: the given address or interface, else the listen address, else this machine's only IPv4 address,
 * else its only IPv6 address, else loopback. Throws INVALID_ARGUMENT if the choice is ambiguous.
 */
export function resolveAdvertiseHost(
  given: string,
  listenHost: string,
  host: readonly HostAddress[] = hostAddresses(),
): string {
  if (/^fe[89ab].:[^%]*$/i.test(given)) {
    throw invalidArgument(
      `${given} is a link-local address, which other nodes cannot use; give a global or unique local one with --advertise-addr`,
    );
  }
  if (given !== '') {
    if (!host.some(({ device }) => device === given)) return canonical(given);
    const [best] = usableOn(given, host);
    if (best !== undefined) return best;
    throw invalidArgument(
      `the interface ${given} has no address that other nodes can use; give another one with --advertise-addr`,
    );
  }
  if (!isWildcard(listenHost)) return listenHost;
  const ipv4 = candidates(4, host);
  const found = ipv4.length > 0 ? ipv4 : candidates(6, host);
  if (found.length <= 1) return found[0]?.address ?? '127.0.0.1';
  const list = found.map(({ device, address }) => `${address} on ${device}`).join(', ');
  throw invalidArgument(
    `this machine has several addresses (${list}); choose the one that other nodes can reach with --advertise-addr`,
  );
}

/** Where a node reaches its own listener. NAT may not turn a connection to the public address around, and an address may vanish. */
export function ownListener({ host, port }: HostPort): HostPort {
  return { host: isWildcard(host) ? '127.0.0.1' : host, port };
}

/**
 * A new cluster's address pool. A custom pool is used as given; the default one is narrowed to avoid this machine's
 * networks and its advertised `address`.
 */
export function defaultAddressPool(given: readonly string[], address: string): readonly string[] {
  if (given.join() !== defaultClusterSpec.defaultAddressPool.join()) return given;
  const interfaces = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const used = [address, ...interfaces.flatMap(({ cidr }) => cidr ?? [])];
  return given.map((pool) => nonOverlappingPool(pool, used));
}

/**
 * The subnet of the engine's default bridge in the text of `/proc/net/route`, whose numbers are little-endian. Node lists
 * no bridge without a container.
 */
export function defaultBridgeNetworks(routes: string): string[] {
  const found = routes.matchAll(/^docker0\t([0-9A-F]{8})\t0{8}(?:\t\S+){4}\t([0-9A-F]{8})\t/gm);
  return Array.from(found, ([, address = '', mask = '']) => {
    const length = Math.clz32(~Buffer.from(mask, 'hex').readInt32LE());
    return `${Buffer.from(address, 'hex').reverse().join('.')}/${length}`;
  });
}

/** The IPv4 networks that this machine is in. Of the bridges of containers, only the default one lasts and counts. */
export function hostNetworks(): string[] {
  const own = Object.entries(networkInterfaces()).filter(([name]) => !LOCAL_INTERFACES.test(name));
  return networksOf([
    ...own.flatMap(([, all = []]) => all.flatMap(({ cidr, internal }) => (internal ? [] : (cidr ?? [])))),
    ...defaultBridgeNetworks(readOrEmpty('/proc/net/route')),
  ]);
}

/** Checks that `port` is free, or picks a free one if it is 0. Throws PORT_IN_USE. */
export function reservePort(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error) => {
      const taken = systemErrorCode(error) === 'EADDRINUSE';
      reject(
        taken
          ? new SwarmdError(
              'PORT_IN_USE',
              `${formatAddress(host, port)} is in use; stop what listens there, or choose another address with --listen-addr`,
              { cause: error },
            )
          : new SwarmdError(
              'INVALID_ARGUMENT',
              `cannot listen on ${formatAddress(host, port)}: ${error.message}; check --listen-addr`,
              { cause: error },
            ),
      );
    });
    server.listen({ port, host: boundHost(host) }, () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : port));
    });
  });
}
