/** The values of many series at one time: rows of numbers, sorted by the keys of their series. NaN is unknown. */
import { hash } from 'node:crypto';
import { binarySearch } from '../../../../base/order.ts';

export interface Table {
  readonly keys: Float64Array;
  /** The same number of values for each key. */
  readonly values: Float32Array;
}

export const EMPTY_TABLE: Table = { keys: new Float64Array(0), values: new Float32Array(0) };

/** The key of a series: 53 bits of a hash, so it is the same on every manager, and nobody can choose another's. */
export function keyOf(name: string): number {
  return Number(hash('sha256', name, 'buffer').readBigUInt64BE() >> 11n);
}

export function tableBytes({ keys, values }: Table): number {
  return keys.byteLength + values.byteLength;
}

/** Collects rows in any order. */
export class TableBuilder {
  readonly #width: number;
  readonly #offsets = new Map<number, number>();
  readonly #values: number[] = [];

  constructor(width: number) {
    this.#width = width;
  }

  get size(): number {
    return this.#offsets.size;
  }

  has(key: number): boolean {
    return this.#offsets.has(key);
  }

  /** Adds the row that begins at `source[from]` to that of the key. A value is unknown until one is added to it. */
  add(key: number, source: ArrayLike<number | null>, from = 0): void {
    const [offset, values] = [this.#offsetOf(key), this.#values];
    for (let column = 0; column < this.#width; column++) {
      const value = source[from + column] ?? NaN;
      if (!Number.isNaN(value)) values[offset + column] = (values[offset + column] || 0) + value;
    }
  }

  setUnknown(key: number): void {
    const offset = this.#offsetOf(key);
    this.#values.fill(NaN, offset, offset + this.#width);
  }

  build(): Table {
    const width = this.#width;
    const keys = new Float64Array([...this.#offsets.keys()]).sort();
    const values = new Float32Array(keys.length * width);
    for (let row = 0; row < keys.length; row++) {
      const offset = this.#offsets.get(keys[row] as number) as number;
      for (let column = 0; column < width; column++)
        values[row * width + column] = this.#values[offset + column] as number;
    }
    return { keys, values };
  }

  #offsetOf(key: number): number {
    let offset = this.#offsets.get(key);
    if (offset !== undefined) return offset;
    offset = this.#values.length;
    this.#offsets.set(key, offset);
    for (let column = 0; column < this.#width; column++) this.#values.push(NaN);
    return offset;
  }
}

/** Calls `visit` for each of the sorted keys that the table has, with its place in `wanted` and its row. */
export function eachRow(
  { keys }: Table,
  wanted: Float64Array,
  visit: (index: number, row: number) => void,
): void {
  const isSparse = wanted.length * 8 < keys.length;
  for (let index = 0, row = 0; index < wanted.length && row < keys.length; index++) {
    const key = wanted[index] as number;
    if (isSparse) row = lowerBound(keys, key, row);
    else while (row < keys.length && (keys[row] as number) < key) row++;
    if (keys[row] === key) visit(index, row);
  }
}

function lowerBound(keys: Float64Array, key: number, from: number): number {
  return binarySearch(keys, (one) => one >= key, from);
}

/** A table, and the number of samples that it stands for. */
export interface Weighted {
  readonly table: Table;
  readonly weight: number;
}

/**
 * The mean of each series over time. A missing row counts as zero, so the means of short-lived tasks add up to that of
 * their service. The time of an unknown value is left out.
 */
export function meanOf(parts: readonly Weighted[], width: number): Table {
  const keys = parts.reduce((all, { table }) => union(all, table.keys), EMPTY_TABLE.keys);
  const sums = new Float64Array(keys.length * width).fill(NaN);
  const weights = new Float64Array(sums.length).fill(parts.reduce((sum, { weight }) => sum + weight, 0));
  for (const { table, weight } of parts) {
    eachRow(table, keys, (index, row) => {
      for (let column = 0; column < width; column++) {
        const at = index * width + column;
        const value = table.values[row * width + column] as number;
        if (Number.isNaN(value)) weights[at] = (weights[at] as number) - weight;
        else sums[at] = (sums[at] || 0) + value * weight;
      }
    });
  }
  return { keys, values: new Float32Array(sums.map((sum, at) => sum / (weights[at] as number))) };
}

function union(a: Float64Array, b: Float64Array): Float64Array {
  const keys = new Float64Array(a.length + b.length);
  let size = 0;
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const x = i < a.length ? (a[i] as number) : Infinity;
    const y = j < b.length ? (b[j] as number) : Infinity;
    if (x <= y) i++;
    if (y <= x) j++;
    keys[size++] = Math.min(x, y);
  }
  return keys.slice(0, size);
}
