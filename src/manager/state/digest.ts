/**
 * PURE: a short name for the content of the state, to compare replicas.
 *
 * Data owned: the digest of each object seen, for as long as the object lives (objects are replaced, never mutated),
 * so that asking again costs only what changed. Invariant: neither the order of objects nor that of their fields
 * counts, and a field without a value is the same as no field.
 */
import { createHash, hash } from 'node:crypto';

/** Goes before each digest of a slice: another version may sum up the same content in another way. */
const FORMAT = '2:';

/** Whether two digests of slices contradict each other; those of different versions say nothing. */
export function differ(a: string, b: string): boolean {
  return a !== b && a.startsWith(FORMAT) && b.startsWith(FORMAT);
}

/** The state is compared a slice at a time, so that no comparison takes long. */
export const SLICES = 32;

interface Identified {
  readonly id: string;
}

/** Computes digests of tables of immutable objects. */
export class ContentDigests {
  readonly #known = new WeakMap<object, string>();

  /** The digest of named tables: 64 hexadecimal digits. */
  of(tables: Iterable<readonly [name: string, objects: readonly Identified[]]>): string {
    const sum = createHash('sha256');
    for (const [name, objects] of tables) {
      sum.update(`${name} ${objects.length}\n`);
      for (const object of objects.toSorted((a, b) => (a.id < b.id ? -1 : 1)))
        sum.update(this.#ofObject(object));
    }
    return sum.digest('hex');
  }

  /** The digest of those objects whose id falls into one of {@link SLICES} slices. */
  ofSlice(tables: readonly (readonly [string, readonly Identified[]])[], slice: number): string {
    const isIn = ({ id }: Identified): boolean => id.charCodeAt(id.length - 1) % SLICES === slice;
    const parts = tables.map(([name, objects]) => [name, objects.filter(isIn)] as const);
    return `${FORMAT}${this.of(parts)}`;
  }

  #ofObject(object: object): string {
    const known = this.#known.get(object);
    if (known !== undefined) return known;
    const digest = hash('sha256', this.#textOf(object));
    this.#known.set(object, digest);
    return digest;
  }

  #textOf(object: object): string {
    return membersText(object, (name, value) =>
      sharedMembers.has(name) && typeof value === 'object' && value !== null
        ? this.#ofObject(value)
        : canonicalText(value),
    );
  }
}

/** What thousands of tasks of a service hold together: looked at once, not once a task. */
const sharedMembers: ReadonlySet<string> = new Set(['spec', 'endpointSpec', 'serviceAnnotations']);

/** Plain data as JSON, the keys of every object in order. */
function canonicalText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(canonicalText).join()}]`;
  return membersText(value, (_, member) => canonicalText(member));
}

function membersText(object: object, textOf: (name: string, value: unknown) => string): string {
  const members = object as Readonly<Record<string, unknown>>;
  let text = '{';
  for (const name of Object.keys(members).sort()) {
    if (members[name] !== undefined) text += `${JSON.stringify(name)}:${textOf(name, members[name])},`;
  }
  return `${text}}`;
}
