/**
 * Renders nftables tables as `nft` scripts: a full load, a removal, or the difference between two states.
 *
 * Each script is one transaction. A difference leaves unchanged objects alone, including the contents of dynamic sets,
 * and is empty for equal tables.
 */
import { changedKeys, NO_ENTRIES } from '../../../base/map-changes.ts';
import type { NftChain, NftSet, NftTable } from '../../plan/nft.ts';

/** A script that replaces any table of the same name. */
export function loadTable(table: NftTable): string {
  const empty: NftTable = { ...table, sets: new Map(), chains: new Map() };
  const difference = diffTable(empty, table) ?? '';
  const name = `${table.family} ${table.name}`;
  return `add table ${name}\ndelete table ${name}\nadd table ${name}\n${difference}`;
}

/** A script that removes the table if it exists. */
export function dropTable({ family, name }: Pick<NftTable, 'family' | 'name'>): string {
  return `add table ${family} ${name}\ndelete table ${family} ${name}\n`;
}

/** A script that turns `before` into `after`; '' if they are equal, null if a full load is required. */
export function diffTable(before: NftTable, after: NftTable): string | null {
  const name = `${after.family} ${after.name}`;
  const lines: string[] = [];
  const last: string[] = [];
  const [sets, removedSets] = changesOf(before.sets, after.sets);
  const [chains, removedChains] = changesOf(before.chains, after.chains);
  for (const [id, set] of sets) {
    const old = before.sets.get(id);
    if (old === undefined) lines.push(`add ${set.kind} ${name} ${id} { ${set.options.join('; ')}; }`);
    else if (!sameKind(old, set)) return null;
  }
  const changed = chains.filter(([id, chain]) => !sameRules(before.chains.get(id), chain));
  for (const [id, { hook }] of changed) {
    const old = before.chains.get(id);
    if (old === undefined) lines.push(`add chain ${name} ${id}${hook === '' ? '' : ` { ${hook}; }`}`);
    else if (old.hook !== hook) return null;
    else lines.push(`flush chain ${name} ${id}`);
  }
  for (const [id, { rules }] of changed) {
    for (const rule of rules) lines.push(`add rule ${name} ${id} ${rule}`);
  }
  for (const [id, set] of sets) lines.push(...diffElements(`${name} ${id}`, before.sets.get(id), set));
  // Chains and sets are deleted last, when nothing refers to them any more.
  for (const [id] of removedChains) {
    lines.push(`flush chain ${name} ${id}`);
    last.push(`delete chain ${name} ${id}`);
  }
  for (const [id, { kind }] of removedSets) {
    lines.push(...diffElements(`${name} ${id}`, before.sets.get(id), null));
    last.push(`delete ${kind} ${name} ${id}`);
  }
  const all = [...lines, ...last];
  return all.length === 0 ? '' : `${all.join('\n')}\n`;
}

function sameRules(a: NftChain | undefined, b: NftChain): boolean {
  return (
    a === b ||
    (a !== undefined &&
      a.hook === b.hook &&
      a.rules.length === b.rules.length &&
      a.rules.every((rule, i) => rule === b.rules[i]))
  );
}

function sameKind(a: NftSet | undefined, b: NftSet): boolean {
  return a?.kind === b.kind && a.options.join() === b.options.join();
}

/** The entries of `after` that are new or other objects, and those of `before` that are gone. */
function changesOf<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
): readonly [put: [string, Value][], removed: [string, Value][]] {
  const put: [string, Value][] = [];
  const removed: [string, Value][] = [];
  for (const key of changedKeys(before, after)) {
    const [old, value] = [before.get(key), after.get(key)];
    if (value !== undefined) put.push([key, value]);
    else if (old !== undefined) removed.push([key, old]);
  }
  return [put, removed];
}

function diffElements(name: string, before: NftSet | undefined, after: NftSet | null): string[] {
  const old = before?.elements ?? NO_ENTRIES;
  const [put, gone] = changesOf(old, after?.elements ?? NO_ENTRIES);
  // An element whose value changes is deleted first.
  const removed = [...gone, ...put].map(([key]) => key).filter((key) => old.has(key));
  const texts = put.map(([key, value]) => (value === '' ? key : `${key} : ${value}`));
  return [
    ...(removed.length === 0 ? [] : [`delete element ${name} { ${removed.join(', ')} }`]),
    ...(texts.length === 0 ? [] : [`add element ${name} { ${texts.join(', ')} }`]),
  ];
}
