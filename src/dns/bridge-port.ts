/**
 * A private network namespace that is plugged into a task network's bridge, like a container.
 *
 * It accepts packets for the gateway's address but never claims that address in ARP, so it receives only the frames
 * that the node's rules redirect to its MAC address (`network/plan/dns.ts`). Its sockets are isolated from the host's
 * INPUT chain, from other machines and from the host's own port 53.
 */
import { writeFileSync } from 'node:fs';
import { SwarmdError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { runBatch } from '../system/ip-batch.ts';
import { deviceIndex, NetworkNamespace } from '../system/network-namespace.ts';
import type { BridgePortSpec, DnsGateway } from './settings.ts';

/** For the bridge's end of the veth pair: a bridge takes the smallest MTU of its ports. */
const MTU_MAX = 65_535;
/** Never reply to ARP, and send requests from 0.0.0.0: tasks must keep the bridge's MAC address for the gateway. */
const ARP_SETTINGS = { arp_ignore: '8', arp_announce: '2' };

/** Create it, open sockets in `namespace`, then `attach` it. */
export class BridgePort {
  readonly namespace = new NetworkNamespace();
  readonly #spec: BridgePortSpec;
  /** Unique, so that a new process can attach its port before the old one is gone. */
  readonly #device: string;
  readonly #bridgeIndex: number;

  private constructor(spec: BridgePortSpec, random: Random) {
    this.#spec = spec;
    this.#device = `swd${random.uint32().toString(16).padStart(8, '0')}`;
    this.#bridgeIndex = deviceIndex(spec.bridge);
  }

  /** Rejects with UNAVAILABLE while the bridge does not exist. */
  static async create(
    { address, subnet }: DnsGateway,
    spec: BridgePortSpec,
    random: Random,
  ): Promise<BridgePort> {
    if (deviceIndex(spec.bridge) === 0)
      throw new SwarmdError('UNAVAILABLE', `bridge ${spec.bridge} does not exist`);
    const port = new BridgePort(spec, random);
    try {
      await port.#configure(address, subnet);
    } catch (error) {
      await port.close();
      throw error;
    }
    return port;
  }

  /** False once the port was deleted, or the bridge deleted or recreated. */
  get isIntact(): boolean {
    return deviceIndex(this.#device) !== 0 && deviceIndex(this.#spec.bridge) === this.#bridgeIndex;
  }

  /** From now on the bridge delivers queries here, and no longer to the port of an earlier process. */
  async attach(): Promise<void> {
    const { bridge, mac } = this.#spec;
    await runBatch('ip', [`link set dev ${this.#device} master ${bridge} up`]);
    // Kernels before 4.19 lack sticky entries; their bridge floods the first query and learns from the response.
    await runBatch('bridge', [`fdb replace ${mac} dev ${this.#device} master static sticky`]).catch(() => {});
  }

  async close(): Promise<void> {
    // The kernel would delete the device with the namespace, but only some time later.
    await runBatch('ip', [`link del dev ${this.#device}`]).catch(() => {});
    this.namespace.close();
  }

  async #configure(address: string, subnet: string): Promise<void> {
    const { namespace } = this;
    const { mac, mtu } = this.#spec;
    namespace.run(() => {
      for (const [name, value] of Object.entries(ARP_SETTINGS))
        writeFileSync(`/proc/sys/net/ipv4/conf/all/${name}`, value);
    });
    const peer = `name eth0 address ${mac} mtu ${mtu} netns ${namespace.path}`;
    await runBatch('ip', [`link add ${this.#device} mtu ${MTU_MAX} type veth peer ${peer}`]);
    await namespace.run(() =>
      runBatch('ip', [
        'link set dev lo up',
        'link set dev eth0 up',
        `route add local ${address}/32 dev lo`,
        `route add ${subnet} dev eth0`,
      ]),
    );
  }
}
