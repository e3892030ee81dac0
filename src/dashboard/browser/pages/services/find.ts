/** Resolves the id or name in an address. */

/** The row with this id, else with this name, else the only one whose id begins so. */
export function findRow<T extends { readonly id: string; readonly name: string }>(
  rows: ReadonlyMap<string, T>,
  ref: string,
): T | undefined {
  const exact = rows.get(ref) ?? rows.values().find(({ name }) => name === ref);
  if (exact !== undefined || ref === '') return exact;
  const [only, other] = rows.values().filter(({ id }) => id.startsWith(ref));
  return other === undefined ? only : undefined;
}
