/**
 * Keeps the kernel's rules for services as planned: nftables tables, routes and policy rules.
 *
 * Owns the tables named `swarmd` and the routing entries with swarmd's protocol number. Invariants: a change is applied
 * as the difference to the last one, each table in one transaction; routes are there before rules send packets over
 * them; after a failure, and where the kernel differs from what was applied, everything is loaded anew.
 */
import { createHash } from 'node:crypto';
import type { CommandRunner } from '../commands.ts';
import { parseList, record, text } from '../../plan/json.ts';
import type { NftSession } from './session.ts';
import type { KernelView } from '../view.ts';
import { type KernelExecutor, throwIfFailed } from '../executor.ts';
import type { NftTable } from '../../plan/nft.ts';
import type { RoutingEntry } from '../../plan/operations.ts';
import { diffRouting } from '../../plan/routes.ts';
import { diffTable, dropTable, loadTable } from './script.ts';
import { lostTargets, type RulePlan, TABLE } from '../../plan/services.ts';

const FAMILIES = ['ip', 'ip6', 'bridge'] as const;
type Family = NftTable['family'];

const NO_PLAN: RulePlan = { tables: [], routes: new Map(), targets: new Set() };

export interface KernelRulesDependencies {
  readonly nft: NftSession;
  readonly executor: KernelExecutor;
  readonly commands: CommandRunner;
  readonly view: KernelView;
}

/** The rules of one node. Calls must not overlap. */
export class KernelRules {
  readonly #nft: NftSession;
  readonly #executor: KernelExecutor;
  readonly #commands: CommandRunner;
  readonly #view: KernelView;
  /** What is in the kernel as far as is known; null: look there. */
  #applied: RulePlan | null = null;
  /** Digest of each table as the kernel shows it, noted when it was checked. */
  readonly #digests = new Map<string, string>();
  /** Whether nothing was changed since the last check. */
  #isQuiet = false;
  /** The generation of nftables in which the tables are known to be as applied; null: look at them. */
  #generation: number | null = null;

  constructor({ nft, executor, commands, view }: KernelRulesDependencies) {
    this.#executor = executor;
    this.#nft = nft;
    this.#commands = commands;
    this.#view = view;
  }

  /** Routing entries as they were applied; none while that is not known. */
  get routes(): readonly RoutingEntry[] {
    return [...(this.#applied?.routes.values() ?? [])];
  }

  /** Brings the kernel to `plan`. Resolves with the addresses that connections are no longer sent to, and their nodes. */
  async apply(plan: RulePlan, signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
    const before = this.#applied;
    this.#applied = null;
    const known = before?.routes ?? (await this.#view.ownRouting(signal));
    const both = new Map([...known, ...plan.routes]);
    const failures = await this.#executor.execute(diffRouting(known, both), signal);
    // An entry that already exists, or whose device is gone, is not an error.
    throwIfFailed(failures.filter(({ code }) => code === 'OTHER'));
    const generation = this.#view.generation();
    let transactions = 0;
    for (const family of FAMILIES) {
      const wanted = plan.tables.find((table) => table.family === family);
      const current = before?.tables.find((table) => table.family === family) ?? null;
      const script = tableScript(family, current, before !== null && current === null, wanted);
      if (script === '') continue;
      this.#forget(family);
      try {
        await this.#nft.apply(script, signal);
        transactions += 1;
      } catch (error) {
        // A family that the kernel does not know has no table to remove.
        if (wanted !== undefined || signal.aborted) throw error;
      }
    }
    if (generation !== null && (before === null || generation === this.#generation)) {
      // Unless somebody else wrote meanwhile.
      const own = generation + transactions;
      this.#generation = this.#view.generation() === own ? own : null;
    }
    await this.#executor.execute(diffRouting(both, plan.routes), signal);
    this.#applied = plan;
    return lostTargets(before ?? NO_PLAN, plan);
  }

  /**
   * Looks at the kernel: the next `apply` mends routes one by one, and loads everything anew where tables are not as they were
   * applied. Whether nothing was missing but what `next` does without: routes go with the devices of their networks.
   */
  async verify(next: RulePlan, signal: AbortSignal): Promise<boolean> {
    const plan = this.#applied;
    if (plan === null) return false;
    const routes = await this.#view.ownRouting(signal);
    const isLoaded = await this.#verifyTables(plan, signal);
    this.#applied = isLoaded ? { ...plan, routes } : null;
    return isLoaded && [...plan.routes.keys()].every((key) => routes.has(key) || !next.routes.has(key));
  }

  /** Removes everything of ours. */
  async removeAll(signal: AbortSignal): Promise<void> {
    this.#applied = null;
    await this.apply(NO_PLAN, signal);
  }

  /** The table is not what it was. */
  #forget(family: Family): void {
    this.#digests.delete(family);
    this.#isQuiet = false;
  }

  async #verifyTables(plan: RulePlan, signal: AbortSignal): Promise<boolean> {
    const generation = this.#view.generation();
    const isUntouched = generation !== null && generation === this.#generation;
    // To look costs much with many services: once after the last change, when it has been quiet from one check to the next.
    if (isUntouched && (!this.#isQuiet || this.#digests.size === plan.tables.length)) {
      this.#isQuiet = true;
      return true;
    }
    for (const table of plan.tables) {
      const argv = ['nft', '-j', '-s', 'list', 'table', table.family, TABLE];
      const { exitCode, stdout } = await this.#commands(argv, { signal });
      if (exitCode !== 0) return false;
      const listing = listedTable(stdout, table);
      if (listing === null) return false;
      const noted = this.#digests.get(table.family);
      if (noted !== undefined && noted !== listing) return false;
      this.#digests.set(table.family, listing);
    }
    this.#generation = generation;
    return true;
  }
}

/** `current` is null where there is none, or one that is not known. */
function tableScript(
  family: Family,
  current: NftTable | null,
  isAbsent: boolean,
  wanted: NftTable | undefined,
): string {
  if (wanted === undefined) return isAbsent ? '' : dropTable({ family, name: TABLE });
  return (current === null ? null : diffTable(current, wanted)) ?? loadTable(wanted);
}

/**
 * A digest of what `nft -j list table` shows, or null when it has not the rules and elements of `table` by number.
 * Sets that the kernel fills by itself are left out.
 */
export function listedTable(output: string, table: NftTable): string | null {
  let listing: unknown;
  try {
    listing = JSON.parse(output);
  } catch {
    return null;
  }
  const items = parseList(JSON.stringify(record(listing)['nftables'] ?? []));
  const rules = new Map<string, number>();
  const hash = createHash('sha256');
  const sets = new Map<string, number>();
  for (const item of items) {
    const rule = record(item['rule']);
    const chain = text(rule['chain']);
    if (chain !== '') {
      rules.set(chain, (rules.get(chain) ?? 0) + 1);
      hash.update(JSON.stringify([chain, rule['expr']]));
    }
    const set = record(item['set'] ?? item['map']);
    const name = text(set['name']);
    const isOurs =
      name !== '' && table.sets.get(name)?.options.some((option) => option.includes('dynamic')) !== true;
    if (!isOurs) continue;
    const elements = Array.isArray(set['elem'])
      ? set['elem'].map((element) => JSON.stringify(element)).sort()
      : [];
    sets.set(name, elements.length);
    hash.update(JSON.stringify([name, elements]));
  }
  const complete =
    [...table.chains].every(([name, chain]) => (rules.get(name) ?? 0) === chain.rules.length) &&
    [...table.sets].every(([name, set]) => set.elements.size === (sets.get(name) ?? 0));
  return complete ? hash.digest('hex') : null;
}
