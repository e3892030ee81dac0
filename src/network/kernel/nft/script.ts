/**
 * Renders nftables tables as `nft` scripts: a full load, a removal, or the difference between two states.
 *
 * Each script is one transaction. A difference leaves unchanged objects alone, including the contents of dynamic sets,
 * and is empty for equal tables.
 */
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
  for (const [id, set] of after.sets) {
    const old = before.sets.get(id);
    if (old === undefined) lines.push(`add ${set.kind} ${name} ${id} { ${set.options.join('; ')}; }`);
    else if (!sameKind(old, set)) return null;
  }
  const changed = [...after.chains].filter(([id, chain]) => !sameRules(before.chains.get(id), chain));
  for (const [id, { hook }] of changed) {
    const old = before.chains.get(id);
    if (old === undefined) lines.push(`add chain ${name} ${id}${hook === '' ? '' : ` { ${hook}; }`}`);
    else if (old.hook !== hook) return null;
    else lines.push(`flush chain ${name} ${id}`);
  }
  for (const [id, { rules }] of changed) {
    for (const rule of rules) lines.push(`add rule ${name} ${id} ${rule}`);
  }
  for (const [id, set] of after.sets) lines.push(...diffElements(`${name} ${id}`, before.sets.get(id), set));
  // Chains and sets are deleted last, when nothing refers to them any more.
  for (const id of before.chains.keys()) {
    if (after.chains.has(id)) continue;
    lines.push(`flush chain ${name} ${id}`);
    last.push(`delete chain ${name} ${id}`);
  }
  for (const [id, { kind }] of before.sets) {
    if (after.sets.has(id)) continue;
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

function changedKeys(
  before: NftSet | undefined,
  after: NftSet | null,
): { removed: string[]; added: string[] } {
  const changed = (from: NftSet | null | undefined, to: NftSet | null | undefined): string[] =>
    [...(from?.elements ?? [])].flatMap(([key, value]) => (to?.elements.get(key) === value ? [] : [key]));
  return { removed: changed(before, after), added: changed(after, before) };
}

function diffElements(name: string, before: NftSet | undefined, after: NftSet | null): string[] {
  const { removed, added } = changedKeys(before, after);
  const texts = added.map((key) => {
    const value = after?.elements.get(key) ?? '';
    return value === '' ? key : `${key} : ${value}`;
  });
  return [
    ...(removed.length === 0 ? [] : [`delete element ${name} { ${removed.join(', ')} }`]),
    ...(texts.length === 0 ? [] : [`add element ${name} { ${texts.join(', ')} }`]),
  ];
}
