/**
 * Keeps task networks working beside the other owners of the host's firewall: the engine, ufw and firewalld (ADR 38).
 *
 * Owns the iptables chains `SWARMD-*`, exceptions in the engine's tables, the bindings of our bridges to a firewalld
 * zone, and the rich rules for the router's ports.
 * Invariants: runs never overlap; a run waits for the engine only to restore the engine's rules; nothing rejects.
 */
import { deepEqual } from '../base/deep-equal.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { CommandRunner } from './kernel/commands.ts';
import type { EngineNetworks } from '../model/network/engine-networks.ts';
import type { KernelView } from './kernel/view.ts';
import { engineRules, restoreEngineRules, translatedBridges } from './plan/engine-rules.ts';
import {
  concernsRawTable,
  type FirewallBridge,
  type FirewallNeeds,
  planIptables,
  planRawTable,
} from './plan/iptables.ts';
import { MESH_MARK, MESH_MASK } from './plan/mesh.ts';
import { REACH_MARK, REACH_MASK } from './plan/reach.ts';
import { lateAcceptedPorts, planRichRules } from './plan/firewalld.ts';

export interface HostFirewallDependencies {
  readonly engine: Pick<EngineNetworks, 'list'> | null;
  readonly commands: CommandRunner;
  readonly view: Pick<KernelView, 'ruleListing' | 'reportsRuleChanges'>;
  readonly logger: Logger;
}

const FAMILIES = [
  { family: 'ip', tool: 'iptables' },
  { family: 'ip6', tool: 'ip6tables' },
] as const;
type Family = (typeof FAMILIES)[number];

/** The table of the engine's nftables backend, and that of firewalld. */
export const ENGINE_TABLE = 'docker-bridges';
export const FIREWALLD_TABLE = 'firewalld';
/** An engine that does not respond within this time is starting, and will write its rules itself. */
const ENGINE_WAIT_MS = 5_000;

export class HostFirewall {
  readonly #deps: HostFirewallDependencies;
  #needs: FirewallNeeds | null = null;
  #queue: Promise<void> = Promise.resolve();
  /** The engine's rules as last seen, by tool and table. */
  readonly #saved = new Map<string, readonly string[]>();
  readonly #translated = { ip: [] as readonly string[], ip6: [] as readonly string[] };
  /**
   * Whether the engine restores its rules itself after a firewalld reload. If so, only the periodic check restores
   * them.
   */
  #engineFollowsReloads = false;
  /** The router's ports and firewalld's rules when the two last agreed. */
  #richRules = JSON.stringify([[], []]);
  #failures = 0;
  #error = '';

  constructor(deps: HostFirewallDependencies) {
    this.#deps = deps;
  }

  /** Bridges whose outbound traffic the engine translates, by family. */
  get translated(): Readonly<Record<Family['family'], readonly string[]>> {
    return { ...this.#translated };
  }

  /** Why the firewall is not as needed; '' if it is. One failure is not reported: it may be a race with another program. */
  get error(): string {
    return this.#failures > 1 ? this.#error : '';
  }

  /** Applies `needs` if they have changed, or always with `check`. */
  apply(needs: FirewallNeeds, check: boolean, signal: AbortSignal): Promise<void> {
    if (!check && deepEqual(needs, this.#needs)) return Promise.resolve();
    this.#needs = needs;
    return this.#enqueue(check, signal);
  }

  /** Repairs the firewall after the kernel reported a change by another program. */
  repair(signal: AbortSignal): Promise<void> {
    return this.#enqueue(false, signal);
  }

  /** Resolves when no run is in progress. */
  settled(): Promise<void> {
    return this.#queue;
  }

  #enqueue(check: boolean, signal: AbortSignal): Promise<void> {
    this.#queue = this.#queue.then(() => this.#run(check, signal));
    return this.#queue;
  }

  async #run(check: boolean, signal: AbortSignal): Promise<void> {
    const needs = this.#needs;
    if (needs === null || signal.aborted) return;
    const errors: string[] = [];
    const attempt = (work: Promise<void>): Promise<void> =>
      work.catch((error: unknown) => void errors.push(errorMessage(error)));
    const tables = (await this.#list(signal, 'nft', 'list', 'tables').catch(() => null)) ?? [];
    const { bridges } = needs;
    const zones = tables.includes(`table inet ${FIREWALLD_TABLE}`)
      ? await this.#firewalldRules(signal)
      : null;
    // During a reload firewalld has only a temporary table, or one without the engine's bridge.
    const hasFirewalld = tables.some((line) => line.startsWith(`table inet ${FIREWALLD_TABLE}`));
    this.#engineFollowsReloads =
      hasFirewalld && (this.#engineFollowsReloads || zones?.includes('"docker0"') === true);
    if (tables.includes(`table ip ${ENGINE_TABLE}`)) this.#saved.clear();
    const restores = check || !this.#engineFollowsReloads;
    await Promise.all(
      FAMILIES.map(async (one) => {
        const own = bridges.filter(({ ipv6 }) => ipv6 || one.family === 'ip');
        await attempt(this.#keepEngineRules(one, 'nat', restores, signal));
        await attempt(this.#keepEngineRules(one, 'filter', restores, signal));
        const routesStacks = needs.routesStacks === true && one.family === 'ip';
        const takesCallers = needs.takesCallers === true && one.family === 'ip';
        await attempt(
          this.#keepOwnChains(one, { ...needs, bridges: own, routesStacks, takesCallers }, signal),
        );
        if (!tables.includes(`table ${one.family} ${ENGINE_TABLE}`)) return;
        await attempt(this.#admitMesh(one, own, signal));
        if (routesStacks) await attempt(this.#admitStacks(signal));
      }),
    );
    if (zones !== null) await attempt(this.#bindToZone(bridges, zones, signal));
    if (zones !== null) await attempt(this.#openInZone(needs.routerPorts ?? [], zones, signal));
    if (!signal.aborted) this.#report(errors);
  }

  #report(errors: readonly string[]): void {
    const before = this.error;
    this.#failures = errors.length === 0 ? 0 : this.#failures + 1;
    this.#error = `the host's firewall could not be updated, and may block tasks: ${errors.join('; ')}`;
    if (this.error !== '' && this.error !== before) {
      this.#deps.logger.warn("the host's firewall could not be updated", { error: errors.join('; ') });
    }
  }

  async #keepOwnChains({ tool }: Family, needs: FirewallNeeds, signal: AbortSignal): Promise<void> {
    const listing = await this.#iptables(tool, 'filter', signal);
    if (listing === null) return;
    const raw = concernsRawTable(needs, listing) ? await this.#iptables(tool, 'raw', signal) : null;
    if (raw !== null) await this.#restore(tool, 'raw', planRawTable(needs, raw), signal);
    await this.#restore(tool, 'filter', planIptables(needs, listing), signal);
  }

  /** Saves the engine's rules of one table while they are there, and restores them once they are gone. */
  async #keepEngineRules(
    { family, tool }: Family,
    table: 'nat' | 'filter',
    restores: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const key = `${tool} ${table}`;
    const saved = this.#saved.get(key);
    let listing = (await this.#iptables(tool, table, signal)) ?? [];
    const isFlushed = saved !== undefined && engineRules(listing) === null;
    if (isFlushed && restores && (await this.#engineResponds(signal))) {
      listing = await this.#restoreEngine(tool, table, saved, signal);
    }
    const current = engineRules(listing);
    if (current !== null) this.#saved.set(key, current);
    if (table === 'nat') this.#translated[family] = translatedBridges(listing);
  }

  /** Returns the table as it is afterwards. */
  async #restoreEngine(
    tool: string,
    table: string,
    saved: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    // The engine may have restarted meanwhile, with either backend.
    const listing = (await this.#iptables(tool, table, signal)) ?? [];
    const tables = (await this.#list(signal, 'nft', 'list', 'tables')) ?? [];
    if (engineRules(listing) !== null || tables.includes(`table ip ${ENGINE_TABLE}`)) return listing;
    const isCurrent = !this.#engineFollowsReloads && (await this.#deps.view.reportsRuleChanges());
    await this.#restore(tool, table, restoreEngineRules(saved, listing, isCurrent), signal);
    this.#deps.logger.warn("the engine's firewall rules were flushed; restored them", { tool, table });
    return (await this.#iptables(tool, table, signal)) ?? [];
  }

  async #engineResponds(signal: AbortSignal): Promise<boolean> {
    const response = this.#deps.engine?.list(AbortSignal.any([signal, AbortSignal.timeout(ENGINE_WAIT_MS)]));
    return (await response?.catch(() => undefined)) !== undefined;
  }

  /**
   * The engine's nftables backend drops connections to an ingress network that was created without `nat-unprotected`, as by
   * swarmd 0.1.0 or on an older engine. A network in use cannot be changed, so its chain gets an exception.
   */
  async #admitMesh(
    { family }: Family,
    bridges: readonly FirewallBridge[],
    signal: AbortSignal,
  ): Promise<void> {
    const ingress = bridges.find((bridge) => bridge.ingress);
    if (ingress === undefined) return;
    const chain = [family, ENGINE_TABLE, `filter-forward-in__${ingress.name}`];
    const rules = ((await this.#list(signal, 'nft', '-s', 'list', 'chain', ...chain)) ?? []).join('\n');
    if (!/ drop\b/.test(rules) || rules.includes('comment "swarmd"')) return;
    const rule = `ct mark and ${MESH_MASK} == ${MESH_MARK} accept comment "swarmd"`;
    await this.#command(['nft', '-f', '-'], `insert rule ${chain.join(' ')} ${rule}\n`, signal);
  }

  /** The same backend drops what is routed from one of its bridges to another. */
  async #admitStacks(signal: AbortSignal): Promise<void> {
    for (const name of ['raw-PREROUTING', 'filter-FORWARD']) {
      const chain = ['ip', ENGINE_TABLE, name];
      const rules = await this.#list(signal, 'nft', '-s', 'list', 'chain', ...chain);
      if (rules === null || rules.some((line) => line.includes('comment "swarmd"'))) continue;
      const rule = `meta mark and ${REACH_MASK} == ${REACH_MARK} accept comment "swarmd"`;
      await this.#command(['nft', '-f', '-'], `insert rule ${chain.join(' ')} ${rule}\n`, signal);
    }
  }

  /**
   * firewalld rejects what a bridge without a zone forwards. The engine binds its bridges only if firewalld ran when it started.
   * Ours are bound as `sw4097+`: a pattern does not conflict with a later binding of `sw4097` by the engine.
   */
  async #bindToZone(bridges: readonly FirewallBridge[], rules: string, signal: AbortSignal): Promise<void> {
    const names = bridges.map(({ name }) => name);
    const bound = new Set([...rules.matchAll(/"(sw\d+)\*"/g)].map(([, name = '']) => name));
    const changes = [
      ['add', names.filter((name) => !bound.has(name) && !rules.includes(`"${name}"`))],
      ['remove', [...bound].filter((name) => !names.includes(name))],
    ] as const;
    for (const [verb, some] of changes) {
      const flags = some.map((name) => `--${verb}-interface=${name}+`);
      if (flags.length > 0) await this.#command(['firewall-cmd', '--zone=trusted', ...flags], '', signal);
    }
  }

  /** `firewall-cmd` is slow, so it runs only after the ports or firewalld's table have changed. */
  async #openInZone(ports: readonly number[], table: string, signal: AbortSignal): Promise<void> {
    const state = JSON.stringify([ports, lateAcceptedPorts(table)]);
    if (state === this.#richRules) return;
    const listing = await this.#command(['firewall-cmd', '--list-rich-rules'], '', signal);
    const calls = planRichRules(ports, listing.split('\n'));
    this.#richRules = calls.length === 0 ? state : '';
    for (const flags of calls) await this.#command(['firewall-cmd', ...flags], '', signal);
  }

  async #firewalldRules(signal: AbortSignal): Promise<string | null> {
    const lines = await this.#list(signal, 'nft', '-s', '-t', 'list', 'table', 'inet', FIREWALLD_TABLE).catch(
      () => null,
    );
    return lines?.join('\n') ?? null;
  }

  #iptables(tool: string, table: string, signal: AbortSignal): Promise<readonly string[] | null> {
    return this.#list(signal, tool, '-w', '5', '-t', table, '-S');
  }

  #list(signal: AbortSignal, ...argv: string[]): Promise<readonly string[] | null> {
    return this.#deps.view.ruleListing(argv, signal);
  }

  async #restore(tool: string, table: string, lines: readonly string[], signal: AbortSignal): Promise<void> {
    if (lines.length === 0) return;
    const input = [`*${table}`, ...lines, 'COMMIT', ''].join('\n');
    await this.#command([`${tool}-restore`, '-w', '5', '--noflush'], input, signal);
  }

  async #command(argv: readonly string[], input: string, signal: AbortSignal): Promise<string> {
    const { exitCode, stdout, stderr } = await this.#deps.commands(argv, { signal, input });
    if (exitCode !== 0) throw new SwarmdError('RUNTIME', `"${argv.join(' ')}" failed: ${stderr}`);
    return stdout;
  }
}
