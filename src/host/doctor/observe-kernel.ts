/** Probes the kernel's features and lists its firewall rules. Both need root. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { release } from 'node:os';
import { hasCode } from '../../base/errors.ts';
import type { CommandResult, CommandRunner } from '../../network/kernel/commands.ts';
import type { KernelFacts, KernelFeature } from './core/host-facts.ts';
import { readIptables } from './core/iptables-rules.ts';
import { readNftables } from './core/nftables-rules.ts';
import type { RuleSet } from './core/rule-set.ts';

/** Each runs in a network namespace of its own, which disappears with the command. */
const TRIALS: readonly (readonly [KernelFeature, ...string[]])[] = [
  ['vxlan', 'ip', 'link', 'add', 'trial', 'type', 'vxlan', 'id', '1', 'dstport', '4790'],
  ['bridge', 'ip', 'link', 'add', 'trial', 'type', 'bridge'],
  ['nftables', 'nft', 'table ip trial { chain out { type nat hook postrouting priority 0; masquerade; }; }'],
  ['policy-routing', 'ip', 'rule', 'add', 'fwmark', '1', 'table', '1'],
];
/** The exit code of `unshare` for a command that is not installed. */
const NOT_INSTALLED = 127;

/** Null if the command is not installed. */
function ifInstalled(result: Promise<CommandResult>): Promise<CommandResult | null> {
  return result.catch((error: unknown) => {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  });
}

/** Rejects if the features cannot be tried. */
export async function observeKernel(commands: CommandRunner, signal: AbortSignal): Promise<KernelFacts> {
  const bare = await commands(['unshare', '--net', '--', 'true'], { signal });
  if (bare.exitCode !== 0) throw new Error(bare.stderr);
  const missing: KernelFeature[] = [];
  for (const [feature, ...argv] of TRIALS) {
    const { exitCode } = await commands(['unshare', '--net', '--', ...argv], { signal });
    if (exitCode === NOT_INSTALLED) throw new Error(`${argv[0]} is not installed`);
    if (exitCode !== 0) missing.push(feature);
  }
  // A dry run: loading this module would start to filter every bridge of the host.
  const hasBridgeFilter =
    existsSync('/proc/sys/net/bridge') ||
    (await ifInstalled(commands(['modprobe', '--dry-run', 'br_netfilter'], { signal })))?.exitCode === 0;
  return { release: release(), missing: hasBridgeFilter ? missing : [...missing, 'br_netfilter'] };
}

/** The rules for one address family. Rejects if no tool can list them. */
export async function observeFirewall(
  commands: CommandRunner,
  signal: AbortSignal,
  family: 'ip' | 'ip6' = 'ip',
): Promise<RuleSet[]> {
  const list = (...argv: string[]): Promise<CommandResult | null> => ifInstalled(commands(argv, { signal }));
  // Listing a legacy table that is not in use would create it.
  const legacyTables = await readFile(`/proc/net/${family}_tables_names`, 'utf8').catch(() => '');
  const [nft, iptables, legacy] = await Promise.all([
    list('nft', '--json', '--terse', 'list', 'ruleset'),
    list(`${family}tables`, '-w', '5', '-S'),
    legacyTables.includes('filter') ? list(`${family}tables-legacy`, '-w', '5', '-S') : null,
  ]);
  if (nft === null && iptables === null) throw new Error('neither nft nor iptables is installed');
  const failed = [nft, iptables].find((result) => result !== null && result.exitCode !== 0);
  if (failed) throw new Error(failed.stderr.split('\n')[0]);
  const hasOwnLegacy = legacy?.exitCode === 0 && legacy.stdout !== iptables?.stdout;
  const ruleSets = [
    ...(iptables === null ? [] : [readIptables(iptables.stdout, 'iptables')]),
    ...(hasOwnLegacy ? [readIptables(legacy.stdout, 'iptables-legacy')] : []),
    ...(nft === null ? [] : readNftables(nft.stdout, family)),
  ];
  return family === 'ip'
    ? ruleSets
    : ruleSets.map((one) => ({ ...one, firewall: { ...one.firewall, isIpv6: true } }));
}
