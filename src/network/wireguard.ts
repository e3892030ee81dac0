/**
 * Manages the node's WireGuard device, `swwg`, which carries the VXLAN traffic of encrypted networks.
 *
 * The private key is never written to disk, where it could be stolen. It stays the same for the device's lifetime, even
 * across daemon restarts, so peers keep working. The peer list is replaced as a whole, without interrupting the
 * sessions of peers that remain.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { SwarmdError } from '../base/errors.ts';
import { WIREGUARD_DEVICE as DEVICE, WIREGUARD_PORT } from '../model/doctor.ts';
import type { CommandRunner } from './kernel/commands.ts';

/** Another node of an encrypted network. */
export interface TunnelPeer {
  /** The address on which the peer's WireGuard listens. */
  readonly address: string;
  /** The peer's address inside the tunnel. */
  readonly tunnel: string;
  /** Public key, base64. */
  readonly key: string;
}

const PROBE_DEVICE = 'swprobe1';
/** WireGuard's per-packet overhead over IPv6. */
const OVERHEAD_BYTES = 80;

export class Wireguard {
  /** Public key, base64. */
  readonly publicKey: string;
  readonly #privateKey: string;
  readonly #createArgv: readonly string[];
  readonly #commands: CommandRunner;
  /** The configuration that was last applied. */
  #applied = '';
  /** Whether the device exists; null at first, since a previous daemon may have left it. */
  #exists: boolean | null = null;

  private constructor(
    keys: { readonly publicKey: string; readonly privateKey: string },
    createArgv: readonly string[],
    commands: CommandRunner,
  ) {
    this.publicKey = keys.publicKey;
    this.#privateKey = keys.privateKey;
    this.#createArgv = createArgv;
    this.#commands = commands;
  }

  /** Null where neither the kernel nor `wireguard-go` has WireGuard, or `wg` is missing. */
  static async detect(commands: CommandRunner, signal: AbortSignal): Promise<Wireguard | null> {
    const works = async (...argv: string[]): Promise<boolean> => {
      const result = await commands(argv, { signal }).catch(() => null);
      return result?.exitCode === 0;
    };
    if (!(await works('wg', '--version'))) return null;
    const inKernel = await works('ip', 'link', 'add', PROBE_DEVICE, 'type', 'wireguard');
    if (inKernel) await works('ip', 'link', 'del', 'dev', PROBE_DEVICE);
    else if (!(await works('wireguard-go', '--version'))) return null;
    const createArgv = inKernel
      ? ['ip', 'link', 'add', DEVICE, 'type', 'wireguard']
      : ['wireguard-go', DEVICE];
    // A slow command must not stop the daemon. If the key cannot be read, the node generates a new one, which its peers
    // learn.
    const shown = await commands(['wg', 'show', DEVICE, 'private-key'], { signal }).catch(() => null);
    return new Wireguard(keysOf(privateKeyOf(shown?.stdout.trim() ?? '')), createArgv, commands);
  }

  /** Creates the device with the address `own` if necessary, and sets its peers to exactly `peers`. */
  async configure(
    own: string,
    pathMtu: number,
    peers: readonly TunnelPeer[],
    signal: AbortSignal,
  ): Promise<void> {
    const lines = peers.flatMap(({ address, tunnel, key }) => [
      '[Peer]',
      `PublicKey = ${key}`,
      `Endpoint = ${address.includes(':') ? `[${address}]` : address}:${WIREGUARD_PORT}`,
      `AllowedIPs = ${tunnel}/128`,
    ]);
    const config = [
      '[Interface]',
      `PrivateKey = ${this.#privateKey}`,
      `ListenPort = ${WIREGUARD_PORT}`,
      ...lines,
      '',
    ].join('\n');
    const exists = (await this.#commands(['ip', 'link', 'show', 'dev', DEVICE], { signal })).exitCode === 0;
    if (exists && config === this.#applied) return;
    if (!exists) {
      await this.#run(signal, this.#createArgv);
      // This prefix contains all tunnel addresses, so it also provides the route to the peers.
      await this.#run(signal, ['ip', '-6', 'addr', 'add', `${own}/16`, 'dev', DEVICE, 'nodad']);
    }
    this.#exists = true;
    // wg opens /dev/stdin by name, which works for a pipe but not for the socket that Node provides.
    await this.#run(signal, ['sh', '-c', `cat | wg syncconf ${DEVICE} /dev/stdin`], config);
    await this.#run(signal, [
      'ip',
      'link',
      'set',
      'dev',
      DEVICE,
      'mtu',
      String(pathMtu - OVERHEAD_BYTES),
      'up',
    ]);
    this.#applied = config;
  }

  /** Removes the device if it exists. */
  async remove(signal: AbortSignal): Promise<void> {
    if (this.#exists === false) return;
    this.#exists = false;
    this.#applied = '';
    await this.#commands(['ip', 'link', 'del', 'dev', DEVICE], { signal });
  }

  async #run(signal: AbortSignal, argv: readonly string[], input = ''): Promise<void> {
    const { exitCode, stderr } = await this.#commands(argv, { signal, input });
    if (exitCode === 0) return;
    throw new SwarmdError('RUNTIME', `cannot configure the WireGuard tunnel: ${argv[0]}: ${stderr}`);
  }
}

/** The PKCS #8 prefix of a 32-byte X25519 private key (RFC 8410). */
const KEY_HEADER = Buffer.from('302e020100300506032b656e04220420', 'hex');

/** Parses the key printed by `wg`, or generates one if there is none. */
function privateKeyOf(shown: string): KeyObject {
  const bytes = Buffer.from(shown, 'base64');
  if (bytes.length !== 32) return generateKeyPairSync('x25519').privateKey;
  return createPrivateKey({ key: Buffer.concat([KEY_HEADER, bytes]), format: 'der', type: 'pkcs8' });
}

function keysOf(secret: KeyObject): { readonly publicKey: string; readonly privateKey: string } {
  const bytes = (text: string | undefined): string => Buffer.from(text ?? '', 'base64url').toString('base64');
  return {
    privateKey: bytes(secret.export({ format: 'jwk' }).d),
    publicKey: bytes(createPublicKey(secret).export({ format: 'jwk' }).x),
  };
}
