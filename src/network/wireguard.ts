/**
 * One WireGuard device a node, under the VXLAN devices of encrypted networks.
 *
 * Owns the device `swwg`, which alone holds the node's private key: on a disk it could be stolen. Invariants: the key stays
 * the same as long as the device is there, over restarts of the daemon too, so that peers go on; peers are exchanged as a
 * whole, sessions of those that stay go on.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { SwarmdError } from '../base/errors.ts';
import { WIREGUARD_DEVICE as DEVICE, WIREGUARD_PORT } from '../model/doctor.ts';
import type { CommandRunner } from './kernel/commands.ts';

/** Another node of an encrypted network. */
export interface TunnelPeer {
  /** Where its WireGuard listens. */
  readonly address: string;
  /** Its address inside the tunnel. */
  readonly tunnel: string;
  /** Public key, base64. */
  readonly key: string;
}

const PROBE_DEVICE = 'swprobe1';
/** What WireGuard adds to a packet over IPv6. */
const OVERHEAD_BYTES = 80;

/** The device of this node. */
export class Wireguard {
  /** Public key, base64. */
  readonly publicKey: string;
  readonly #privateKey: string;
  readonly #maker: readonly string[];
  readonly #commands: CommandRunner;
  /** What was last applied. */
  #applied = '';
  /** Null: a former process may have left the device. */
  #exists: boolean | null = null;

  private constructor(
    keys: { readonly publicKey: string; readonly privateKey: string },
    maker: readonly string[],
    commands: CommandRunner,
  ) {
    this.publicKey = keys.publicKey;
    this.#privateKey = keys.privateKey;
    this.#maker = maker;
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
    const maker = inKernel ? ['ip', 'link', 'add', DEVICE, 'type', 'wireguard'] : ['wireguard-go', DEVICE];
    // A slow command must not end the daemon. Without the device's key the node makes a new one, which its peers learn.
    const shown = await commands(['wg', 'show', DEVICE, 'private-key'], { signal }).catch(() => null);
    return new Wireguard(keysOf(privateKeyOf(shown?.stdout.trim() ?? '')), maker, commands);
  }

  /** Makes the device with `own` as its address, and lets exactly `peers` in. */
  async follow(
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
      await this.#run(signal, this.#maker);
      // All tunnel addresses are in this block: it is the route to the peers as well.
      await this.#run(signal, ['ip', '-6', 'addr', 'add', `${own}/16`, 'dev', DEVICE, 'nodad']);
    }
    this.#exists = true;
    // It opens its input by name, which only a pipe allows.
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

  /** Removes the device where there is one. */
  async remove(signal: AbortSignal): Promise<void> {
    if (this.#exists === false) return;
    this.#exists = false;
    this.#applied = '';
    await this.#commands(['ip', 'link', 'del', 'dev', DEVICE], { signal });
  }

  async #run(signal: AbortSignal, argv: readonly string[], input = ''): Promise<void> {
    const { exitCode, stderr } = await this.#commands(argv, { signal, input });
    if (exitCode === 0) return;
    throw new SwarmdError(
      'RUNTIME',
      `the encrypted way to other nodes cannot be made: ${argv[0]}: ${stderr}`,
    );
  }
}

/** Before the 32 bytes of a private key for X25519 (RFC 8410). */
const KEY_HEADER = Buffer.from('302e020100300506032b656e04220420', 'hex');

/** The key that `wg` shows, or a new one where it shows none. */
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
