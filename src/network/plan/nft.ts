/** An nftables table as data. `kernel/nft/script.ts` renders it for `nft`. */

/** A named set, map or conntrack timeout policy. */
export interface NftSet {
  readonly kind: 'set' | 'map' | 'ct timeout';
  /** Type, flags and the like: `type ipv4_addr`, `flags interval`. */
  readonly options: readonly string[];
  /** Map elements with their values, or set elements with ''. Empty for a timeout policy. */
  readonly elements: ReadonlyMap<string, string>;
}

export interface NftChain {
  /** The base chain declaration, such as `type nat hook prerouting priority -110`; '' for a regular chain. */
  readonly hook: string;
  readonly rules: readonly string[];
}

export interface NftTable {
  readonly family: 'ip' | 'ip6' | 'bridge';
  readonly name: string;
  readonly sets: ReadonlyMap<string, NftSet>;
  readonly chains: ReadonlyMap<string, NftChain>;
}

/** A set of `elements`. */
export function plainSet(type: string, elements: Iterable<string>, ...flags: string[]): NftSet {
  return {
    kind: 'set',
    options: [`type ${type}`, ...flags],
    elements: new Map([...elements].map((key) => [key, ''])),
  };
}
