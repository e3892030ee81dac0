/**
 * Counts denials by who, from where and what.
 * Invariants: the number of keys is bounded, and every denial is counted under one: past a bound, under a coarser key.
 * One caller's keys are bounded too, so it cannot take those of the others.
 */
import type { AuditEntry } from '../model/audit/record.ts';

/** Keys with an operation: of one caller at one address, of one caller, and in all. */
export const SOURCE_KEYS_MAX = 8;
const CALLER_KEYS_MAX = 64;
const DETAILED_KEYS_MAX = 256;
/** Keys of one caller and in all, with those that sum up an address. */
const CALLER_SUMS_MAX = 96;
const ADDRESS_KEYS_MAX = 384;
/** All keys, with those that sum up a caller. One more sums up the rest. */
export const KEYS_MAX = 499;

/** Stands for the operations, addresses or callers that a record sums up. */
export const OTHERS = '(others)';

/** What tells denials apart. The texts are bounded. */
export interface DenialKey {
  /** Empty if authentication failed. */
  readonly name: string;
  readonly from: string;
  readonly what: string;
}

interface Count {
  readonly entry: AuditEntry;
  count: number;
  lastAt: number;
}

export class DenialTally {
  readonly #counts = new Map<string, Count>();
  /** The number of keys of each caller, and of each caller at an address. */
  readonly #keys = new Map<string, number>();

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  /** `describe` is called only for a new key. */
  add({ name, from, what }: DenialKey, atMs: number, describe: () => AuditEntry): void {
    const source = `${name}\n${from}`;
    if (this.#counted(`${source}\n${what}`, atMs)) return;
    const { size } = this.#counts;
    const [ofCaller = 0, ofSource = 0] = [this.#keys.get(name), this.#keys.get(source)];
    if (size < DETAILED_KEYS_MAX && ofCaller < CALLER_KEYS_MAX && ofSource < SOURCE_KEYS_MAX) {
      this.#keys.set(name, ofCaller + 1).set(source, ofSource + 1);
      this.#open(`${source}\n${what}`, describe());
    } else if (this.#counted(source, atMs)) return;
    else if (size < ADDRESS_KEYS_MAX && ofCaller < CALLER_SUMS_MAX) {
      this.#keys.set(name, ofCaller + 1);
      this.#open(source, summed(describe(), {}));
    } else if (this.#counted(name, atMs)) return;
    else if (size < KEYS_MAX) this.#open(name, summed(describe(), { from: OTHERS }));
    else if (!this.#counted(OTHERS, atMs)) {
      const caller = { name: OTHERS, via: 'none', from: OTHERS } as const;
      this.#open(OTHERS, { ...summed(describe(), {}), caller });
    }
  }

  /** Returns one entry for each key, and starts again. */
  take(): AuditEntry[] {
    const entries = Array.from(this.#counts.values(), ({ entry, count, lastAt }) => ({
      ...entry,
      at: lastAt,
      count,
      firstAt: entry.at,
    }));
    this.#counts.clear();
    this.#keys.clear();
    return entries;
  }

  #counted(key: string, atMs: number): boolean {
    const known = this.#counts.get(key);
    if (known === undefined) return false;
    known.count++;
    known.lastAt = atMs;
    return true;
  }

  #open(key: string, entry: AuditEntry): void {
    this.#counts.set(key, { entry, count: 1, lastAt: entry.at });
  }
}

function summed({ kind, at, caller, outcome }: AuditEntry, over: { readonly from?: string }): AuditEntry {
  return { kind, at, caller: { ...caller, ...over }, operation: OTHERS, outcome, objects: [] };
}
