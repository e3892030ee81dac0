/**
 * Hashes the state, to compare replicas. Objects are immutable, so each one's digest is memoized and a repeated call
 * hashes only what changed.
 * Invariant: the digest is independent of the order of objects and fields, and an undefined field equals a missing one.
 */
import { createHash, hash } from 'node:crypto';
import { canonicalText, membersText } from '../../base/canonical-text.ts';
import { isSharedMember } from '../../model/shared-parts.ts';

/** Version prefix of a slice's digest, since another version may hash the same content differently. */
const FORMAT = '2:';

/** Whether two slice digests prove a divergence. Digests in another format cannot be compared. */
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
      const digests = objects.toSorted((a, b) => (a.id < b.id ? -1 : 1)).map((one) => this.#ofObject(one));
      sum.update(`${name} ${objects.length}\n${digests.join('')}`);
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
    return this.#known.getOrInsertComputed(object, () => hash('sha256', this.#textOf(object)));
  }

  #textOf(object: object): string {
    return membersText(object, (name, value) =>
      isSharedMember(name) && typeof value === 'object' && value !== null
        ? this.#ofObject(value)
        : canonicalText(value),
    );
  }
}
