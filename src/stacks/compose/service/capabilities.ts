/**
 * The Linux capabilities that a service adds to or drops from the engine's default set, with Docker's semantics.
 *
 * Both lists are treated as one map from a capability to its offset from the default: +1 added, -1 dropped, 0 unchanged.
 * A capability therefore never ends up in both lists, and an update is a sum of offsets.
 */

export interface Capabilities {
  readonly add: readonly string[];
  readonly drop: readonly string[];
}

type Offsets = Map<string, number>;

const ADDED = 1;
const DROPPED = -1;

/** Stands for every capability, so the other names in its list are redundant. */
const ALL = 'ALL';
/** In an update, empties the existing list. */
const RESET = 'RESET';

/** Sorts, deduplicates and spells the names as the kernel does. A name in both lists counts as added. */
export function effectiveCapabilities({ add, drop }: Capabilities): Capabilities {
  return toLists(toOffsets({ add: has(add, ALL) ? [ALL] : add, drop }));
}

/** Applies an update. Adding a dropped capability, or dropping an added one, restores its default. */
export function changeCapabilities(before: Capabilities, change: Capabilities): Capabilities {
  const { add, drop } = effectiveCapabilities(before);
  const offsets = toOffsets({
    add: has(change.add, RESET) ? [] : add,
    drop: has(change.drop, RESET) ? [] : drop,
  });
  for (const [name, step] of toOffsets(change)) {
    if (name !== RESET) offsets.set(name, Math.sign((offsets.get(name) ?? 0) + step));
  }
  return toLists(offsets);
}

function toOffsets({ add, drop }: Capabilities): Offsets {
  return new Map([
    ...drop.map((name) => [kernelName(name), DROPPED] as const),
    ...add.map((name) => [kernelName(name), ADDED] as const),
  ]);
}

function toLists(offsets: Offsets): Capabilities {
  const names = [...offsets.keys()].toSorted();
  const at = (offset: number): string[] =>
    offsets.get(ALL) === offset ? [ALL] : names.filter((name) => offsets.get(name) === offset);
  return { add: at(ADDED), drop: at(DROPPED) };
}

function has(names: readonly string[], keyword: string): boolean {
  return names.map(kernelName).includes(keyword);
}

/** `net_admin` becomes `CAP_NET_ADMIN`; the keywords get no prefix. */
function kernelName(name: string): string {
  return name
    .trim()
    .toUpperCase()
    .replace(/^(?!CAP_|ALL$|RESET$)/, 'CAP_');
}
