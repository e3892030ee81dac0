/**
 * Loads a rule plan into the kernel: the nftables tables named `swarmd`, and the routing entries that go with them.
 *
 * - A plan is applied as the difference from the previous one, in one transaction. Rules in one table rely
 *   on marks from another, and a connection keeps the translation that its first packet got.
 * - Routes are added before the rules that use them, and deleted after.
 * - After a failure, or if a table has drifted, all tables are reloaded.
 */
import { createHash } from 'node:crypto';
import { tryParseJson } from '../../../base/json.ts';
import type { CommandRunner } from '../commands.ts';
import { parseList, record, text } from '../../plan/json.ts';
import type { NftSession } from './session.ts';
import type { KernelView } from '../view.ts';
import { type KernelExecutor, throwIfFailed } from '../executor.ts';
import type { NftTable } from '../../plan/nft.ts';
import { diffRouting, routesById } from '../../plan/routes.ts';
import { diffTable, dropTable, loadTable } from './script.ts';
import { removedBackends, type RulePlan } from '../../plan/rule-planner.ts';
import { TABLE } from '../../plan/services.ts';

const FAMILIES = ['ip', 'ip6', 'bridge'] as const;
type Family = NftTable['family'];

const NO_PLAN: RulePlan = { tables: [], routes: new Map(), backends: new Map() };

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
  /** The plan that is in the kernel; null if unknown. */
  #applied: RulePlan | null = null;
  /** Digest of each table's listing, recorded when it was verified. */
  readonly #digests = new Map<string, string>();
  /** Whether no table was changed since the last check. */
  #isQuiet = false;
  /** The nftables generation at which the tables are known to be as applied; null if they must be listed. */
  #generation: number | null = null;

  constructor({ nft, executor, commands, view }: KernelRulesDependencies) {
    this.#executor = executor;
    this.#nft = nft;
    this.#commands = commands;
    this.#view = view;
  }

  /** Whether the routing entry with this `entryId` is applied; false while the entries are unknown. */
  hasRoute(id: string): boolean {
    return this.#applied !== null && routesById.of(this.#applied.routes).has(id);
  }

  /** Applies `plan`. Resolves with the node ids of the removed backends, by address. */
  async apply(plan: RulePlan, signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
    const before = this.#applied;
    this.#applied = null;
    const known = before?.routes ?? (await this.#view.ownRouting(signal));
    const operations = diffRouting(known, plan.routes);
    const failures = await this.#executor.execute(
      operations.filter(({ kind }) => kind === 'add-entry'),
      signal,
    );
    // An entry that already exists, or whose device is gone, is not an error.
    throwIfFailed(failures.filter(({ code }) => code === 'OTHER'));
    const generation = this.#view.generation();
    const transactions = await this.#applyTables(before, plan, signal);
    if (generation !== null && (before === null || generation === this.#generation)) {
      // The generation is only recorded if no other program wrote in the meantime.
      const own = generation + transactions;
      this.#generation = this.#view.generation() === own ? own : null;
    }
    await this.#executor.execute(
      operations.filter(({ kind }) => kind === 'delete-entry'),
      signal,
    );
    this.#applied = plan;
    return removedBackends(before ?? NO_PLAN, plan);
  }

  /**
   * Checks the kernel for drift, so that the next `apply` restores missing routes and reloads changed tables. Returns
   * whether there was none. A missing route that `next` no longer has is not drift: it was deleted with its device.
   */
  async verify(next: RulePlan, signal: AbortSignal): Promise<boolean> {
    const plan = this.#applied;
    if (plan === null) return false;
    const routes = await this.#view.ownRouting(signal);
    const isLoaded = await this.#verifyTables(plan, signal);
    this.#applied = isLoaded ? { ...plan, routes } : null;
    return isLoaded && [...plan.routes.keys()].every((key) => routes.has(key) || !next.routes.has(key));
  }

  /** Removes swarmd's tables and routing entries. */
  async removeAll(signal: AbortSignal): Promise<void> {
    this.#applied = null;
    await this.apply(NO_PLAN, signal);
  }

  /** Resolves with the number of transactions. */
  async #applyTables(before: RulePlan | null, plan: RulePlan, signal: AbortSignal): Promise<number> {
    const changes = FAMILIES.flatMap((family) => {
      const desired = plan.tables.find((table) => table.family === family);
      const current = before?.tables.find((table) => table.family === family) ?? null;
      const script = tableScript(family, current, before !== null && current === null, desired);
      return script === '' ? [] : [{ family, script, isRemoval: desired === undefined }];
    });
    if (changes.length === 0) return 0;
    for (const { family } of changes) this.#invalidate(family);
    // A full load goes table by table, because the kernel may lack a family.
    const batches = before === null ? changes.map((change) => [change]) : [changes];
    let transactions = 0;
    for (const batch of batches) {
      try {
        await this.#nft.apply(batch.map(({ script }) => script).join(''), signal);
        transactions += 1;
      } catch (error) {
        // A family that the kernel does not support has no table to remove.
        if (batch.some(({ isRemoval }) => !isRemoval) || signal.aborted) throw error;
      }
    }
    return transactions;
  }

  /** Discards the digest of a table that is about to change. */
  #invalidate(family: Family): void {
    this.#digests.delete(family);
    this.#isQuiet = false;
  }

  async #verifyTables(plan: RulePlan, signal: AbortSignal): Promise<boolean> {
    const generation = this.#view.generation();
    const isUntouched = generation !== null && generation === this.#generation;
    // Listing is expensive with many services, so it happens once, after a whole check interval without changes.
    if (isUntouched && (!this.#isQuiet || this.#digests.size === plan.tables.length)) {
      this.#isQuiet = true;
      return true;
    }
    for (const table of plan.tables) {
      const argv = ['nft', '-j', '-s', 'list', 'table', table.family, TABLE];
      const { exitCode, stdout } = await this.#commands(argv, { signal });
      if (exitCode !== 0) return false;
      const listing = tableDigest(stdout, table);
      if (listing === null) return false;
      const recorded = this.#digests.get(table.family);
      if (recorded !== undefined && recorded !== listing) return false;
      this.#digests.set(table.family, listing);
    }
    this.#generation = generation;
    return true;
  }
}

/** The script that turns `current` into `desired`. `current` is null if the table is absent (`isAbsent`) or unknown. */
function tableScript(
  family: Family,
  current: NftTable | null,
  isAbsent: boolean,
  desired: NftTable | undefined,
): string {
  if (desired === undefined) return isAbsent ? '' : dropTable({ family, name: TABLE });
  return (current === null ? null : diffTable(current, desired)) ?? loadTable(desired);
}

/**
 * A digest of the output of `nft -j list table`, or null if its numbers of rules and elements differ from `table`.
 * Dynamic sets are ignored.
 */
export function tableDigest(output: string, table: NftTable): string | null {
  const listing = tryParseJson(output);
  if (listing === undefined) return null;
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
