/** The changes that a network plan can request from the kernel. A `KernelExecutor` applies them. */

export type IpFamily = 'ip' | 'ip6';

/** A route, policy rule or neighbour entry. Routes and rules carry swarmd's protocol number in the kernel. */
export type RoutingEntry = {
  /** Equal for a planned entry and the same entry read from the kernel, so sets can be compared by key. */
  readonly key: string;
  readonly family: IpFamily;
} & (
  | { readonly kind: 'local-route'; readonly address: string }
  | {
      readonly kind: 'route';
      /** An address, a CIDR prefix or `default`. */
      readonly destination: string;
      readonly gateway: string;
      readonly device: string;
      readonly table: number;
    }
  | ({ readonly kind: 'rule' } & PolicyRule)
  | { readonly kind: 'neighbour'; readonly address: string; readonly mac: string; readonly device: string }
  | { readonly kind: 'proxy-neighbour'; readonly address: string; readonly device: string }
);

/** Selects a routing table by firewall mark. */
export interface PolicyRule {
  readonly inputDevice: string | null;
  readonly mark: number;
  /** Null compares all bits. */
  readonly mask: number | null;
  readonly table: number;
  readonly priority: number;
}

/** An entry in the forwarding database (FDB) of a VXLAN device. */
export interface FdbEntry {
  readonly kind: 'fdb';
  readonly device: string;
  readonly mac: string;
  readonly peer: string;
}

export type KernelEntry = RoutingEntry | FdbEntry;

/** Operations that happen whenever a task starts or stops; executors apply them in batches. */
export type BatchOperation =
  | { readonly kind: 'add-entry' | 'delete-entry'; readonly entry: KernelEntry }
  | { readonly kind: 'enable-hairpin'; readonly device: string }
  | { readonly kind: 'set-master'; readonly device: string; readonly bridge: string };

/** Operations that set up or tear down a network. */
export type SetupOperation =
  | { readonly kind: 'add-bridge'; readonly device: string }
  | {
      readonly kind: 'add-vxlan';
      readonly device: string;
      readonly vni: number;
      readonly local: string;
      readonly port: number;
      readonly mtu: number;
    }
  | {
      readonly kind: 'set-link';
      readonly device: string;
      readonly mtu?: number;
      readonly alias?: string;
      readonly mac?: string;
      readonly master?: string;
      readonly up?: true;
    }
  | { readonly kind: 'enable-learning'; readonly device: string }
  | { readonly kind: 'delete-link'; readonly device: string }
  | {
      readonly kind: 'set-address';
      readonly device: string;
      readonly family: IpFamily;
      readonly cidr: string;
    }
  | { readonly kind: 'set-sysctl'; readonly key: string; readonly value: string };

export type KernelOperation = BatchOperation | SetupOperation;

export function isBatchOperation(operation: KernelOperation): operation is BatchOperation {
  const { kind } = operation;
  return (
    kind === 'add-entry' || kind === 'delete-entry' || kind === 'enable-hairpin' || kind === 'set-master'
  );
}

/**
 * Identifies what deleting `entry` would remove. A neighbour is identified without its MAC address: the kernel ignores
 * it in a deletion, and omits it from the deletion event.
 */
export function entryId(entry: KernelEntry): string {
  if (entry.kind === 'fdb') return `fdb ${entry.device} ${entry.mac} ${entry.peer}`;
  return entry.kind === 'neighbour' ? `neighbour ${entry.device} ${entry.address}` : entry.key;
}
