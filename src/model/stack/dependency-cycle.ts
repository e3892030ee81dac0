/** Finds a cycle among dependencies, by a depth-first search without recursion. */

/** The most services that the text of a cycle names. */
const NAMES_SHOWN_MAX = 12;

/**
 * A cycle that can be reached from `roots`, as names of which each depends on the next and the last on the first; null
 * if there is none. Takes time linear in the services and dependencies reached.
 */
export function findCycle(
  roots: Iterable<string>,
  dependenciesOf: (name: string) => readonly string[],
): readonly string[] | null {
  const isOnPath = new Map<string, boolean>();
  const path: { readonly name: string; readonly rest: Iterator<string> }[] = [];
  const enter = (name: string): void => {
    isOnPath.set(name, true);
    path.push({ name, rest: dependenciesOf(name).values() });
  };
  for (const root of roots) {
    if (!isOnPath.has(root)) enter(root);
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const next = top.rest.next();
      if (next.done === true) {
        isOnPath.set(top.name, false);
        path.pop();
      } else if (isOnPath.get(next.value) === true) {
        const names = path.map(({ name }) => name);
        return names.slice(names.indexOf(next.value));
      } else if (!isOnPath.has(next.value)) enter(next.value);
    }
  }
  return null;
}

/** `a -> b -> a`. The middle of a long cycle is omitted. */
export function cycleText(cycle: readonly string[]): string {
  const omitted = cycle.length - NAMES_SHOWN_MAX;
  const shown = omitted > 1 ? cycle.toSpliced(NAMES_SHOWN_MAX - 1, omitted, `(${omitted} more)`) : cycle;
  return [...shown, cycle[0]].join(' -> ');
}
