/** A comparable snapshot of a network namespace, without the values that the kernel assigns itself. */
import { execFileSync } from 'node:child_process';
import { text } from '../../../src/network/plan/json.ts';

const LISTS = [
  ['rules', 'nft -j -s list ruleset'],
  ['routes', 'ip -j -4 route show table all'],
  ['routes6', 'ip -j -6 route show table all'],
  ['policies', 'ip -j -4 rule show'],
  ['policies6', 'ip -j -6 rule show'],
  ['neighbours', 'ip -j neigh show nud permanent'],
  ['proxied', 'ip -j -6 neigh show proxy'],
  ['forwarding', 'bridge -j fdb show'],
  ['links', 'ip -j -d addr show'],
] as const;

/** One string per object, by list. A chain's rules are one object, because their order matters. */
export type KernelState = Readonly<Record<string, readonly string[]>>;

/** Fields that the kernel assigns, or that change over time. */
const CHOSEN = new Set(['handle', 'ifindex', 'link_index', 'flags', 'operstate', 'broadcast', 'pref']);

/** Reads the network namespace of process `pid`. */
export function kernelStateOf(pid: number): KernelState {
  const script = LISTS.map(([, command]) => `${command} | tr -d '\\n'; echo`).join('\n');
  const argv = ['-t', String(pid), '-n', 'sh', '-c', script];
  const output = execFileSync('nsenter', argv, { encoding: 'utf8', maxBuffer: 2 ** 28 }).split('\n');
  return Object.fromEntries(
    LISTS.map(([name], index) => {
      const listed: unknown = JSON.parse(output[index] || '[]');
      return [name, name === 'rules' ? readRules(listed) : readList(name, listed as Item[])];
    }),
  );
}

type Item = Readonly<Record<string, unknown>>;

function readList(name: string, items: readonly Item[]): string[] {
  return items
    .flatMap((item) => {
      // Link-local addresses are random.
      if (text(item['dst']).startsWith('fe80:')) return [];
      // So are the MAC addresses in the bridges' own FDB entries.
      if (name === 'forwarding' && item['dst'] === undefined) return [];
      return name === 'links' ? [describeLink(item)] : [plain(item)];
    })
    .sort();
}

function describeLink(link: Item): string {
  const addresses = (link['addr_info'] as Item[])
    .map(({ local, prefixlen }) => `${String(local)}/${String(prefixlen)}`)
    .filter((address) => !address.startsWith('fe80:'));
  const { info_kind: kind, info_data: data } = (link['linkinfo'] ?? {}) as Record<string, unknown>;
  const { ifname, mtu, master, ifalias, address } = link;
  const isUp = (link['flags'] as string[]).includes('UP');
  const vxlan = kind === 'vxlan' ? data : null;
  return plain({
    ifname,
    mtu,
    master,
    ifalias,
    isUp,
    addresses,
    vxlan,
    address: kind === 'bridge' && address,
  });
}

function readRules(listing: unknown): string[] {
  const chains = new Map<string, string[]>();
  const others: string[] = [];
  for (const item of (listing as { readonly nftables?: Item[] }).nftables ?? []) {
    const rule = item['rule'] as Item | undefined;
    if (rule === undefined) {
      others.push(plain(item));
      continue;
    }
    const key = [rule['family'], rule['table'], rule['chain']].join(' ');
    chains.set(key, [...(chains.get(key) ?? []), plain(rule['expr'])]);
  }
  return [...others, ...[...chains].map(([chain, rules]) => [chain, ...rules].join('\n'))].sort();
}

/** As text; the elements of sets have no order. */
function plain(value: unknown): string {
  return JSON.stringify(value, (key, inner: unknown) => {
    if (CHOSEN.has(key)) return undefined;
    const isSet = Array.isArray(inner) && (key === 'elem' || key === 'set');
    return isSet ? inner.map((element) => JSON.stringify(element)).sort() : inner;
  });
}
