/**
 * PURE: an nftables table as data, the text that loads it whole, and the text that turns one state of it into another.
 *
 * Invariants: either text is one transaction; a difference leaves what did not change alone, also the content of sets
 * that the kernel fills by itself; equal tables differ by nothing.
 */

/** A named set or map, or a policy of how long connections are remembered. */
export interface NftSet {
  readonly kind: 'set' | 'map' | 'ct timeout';
  /** Type, flags and the like: `type ipv4_addr`, `flags interval`. */
  readonly options: readonly string[];
  /** Elements; those of a map with their value, those of a set with ''. A policy has none. */
  readonly elements: ReadonlyMap<string, string>;
}

export interface NftChain {
  /** `type nat hook prerouting priority -110`; '' for a chain that others jump to. */
  readonly hook: string;
  readonly rules: readonly string[];
  /** The only rule sends connections to these addresses in turn, and says nothing else. */
  readonly turns?: readonly string[];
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

/** Loads the table in place of whatever has its name. */
export function loadTable(table: NftTable): string {
  const empty: NftTable = { ...table, sets: new Map(), chains: new Map() };
  const difference = diffTable(empty, table) ?? '';
  const name = `${table.family} ${table.name}`;
  return `add table ${name}\ndelete table ${name}\nadd table ${name}\n${difference}`;
}

/** Removes the table where it exists. */
export function dropTable({ family, name }: Pick<NftTable, 'family' | 'name'>): string {
  return `add table ${family} ${name}\ndelete table ${family} ${name}\n`;
}

/** The lines that turn `before` into `after`, '' for none; null when only loading it whole does. */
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
  // What nothing refers to any more goes last.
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

/** What comes to and goes from a set, by key; what gets another value does both. */
export interface ElementChange {
  readonly name: string;
  readonly set: NftSet;
  readonly gone: readonly string[];
  readonly come: readonly string[];
}

/** The elements that turn `before` into `after`; null when more than elements has changed. */
export function elementChanges(before: NftTable, after: NftTable): ElementChange[] | null {
  const isSame =
    before.sets.size === after.sets.size &&
    before.chains.size === after.chains.size &&
    [...after.sets].every(([id, set]) => sameKind(before.sets.get(id), set)) &&
    [...after.chains].every(([id, chain]) => sameRules(before.chains.get(id), chain));
  if (!isSame) return null;
  return [...after.sets]
    .map(([name, set]) => ({ name, set, ...changedKeys(before.sets.get(name), set) }))
    .filter(({ gone, come }) => gone.length + come.length > 0);
}

function sameKind(a: NftSet | undefined, b: NftSet): boolean {
  return a?.kind === b.kind && a.options.join() === b.options.join();
}

function changedKeys(before: NftSet | undefined, after: NftSet | null): { gone: string[]; come: string[] } {
  const changed = (from: NftSet | null | undefined, to: NftSet | null | undefined): string[] =>
    [...(from?.elements ?? [])].flatMap(([key, value]) => (to?.elements.get(key) === value ? [] : [key]));
  return { gone: changed(before, after), come: changed(after, before) };
}

function diffElements(name: string, before: NftSet | undefined, after: NftSet | null): string[] {
  const { gone, come } = changedKeys(before, after);
  const texts = come.map((key) => {
    const value = after?.elements.get(key) ?? '';
    return value === '' ? key : `${key} : ${value}`;
  });
  return [
    ...(gone.length === 0 ? [] : [`delete element ${name} { ${gone.join(', ')} }`]),
    ...(texts.length === 0 ? [] : [`add element ${name} { ${texts.join(', ')} }`]),
  ];
}
