/** Random choices that a seed repeats. The simulator's dice would import the source. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';

export class Dice {
  readonly #seed: string;
  #throws = 0;

  constructor(seed: string) {
    this.#seed = seed;
  }

  below(bound: number): number {
    return hash('sha256', `${this.#seed} ${this.#throws++}`, 'buffer').readUInt32BE() % bound;
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  pick<const T>(options: readonly T[]): T {
    assert.ok(options.length > 0, 'nothing to pick from');
    return options[this.below(options.length)] as T;
  }
}
