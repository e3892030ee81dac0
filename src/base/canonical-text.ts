/** Canonical JSON: every object's keys are sorted, and an undefined field equals a missing one. */
export function canonicalText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(canonicalText).join()}]`;
  return membersText(value, (_, member) => canonicalText(member));
}

/** The canonical text of an object whose members have the texts `textOf`. */
export function membersText(object: object, textOf: (name: string, value: unknown) => string): string {
  const members = object as Readonly<Record<string, unknown>>;
  let text = '{';
  for (const name of Object.keys(members).sort()) {
    if (members[name] !== undefined) text += `${JSON.stringify(name)}:${textOf(name, members[name])},`;
  }
  return `${text}}`;
}
