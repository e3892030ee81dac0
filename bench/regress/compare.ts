/** Decides which costs have grown since the release. */
import type { Figure } from './suite.ts';

export const RATIO_MAX = 1.1;

export interface Comparison {
  readonly name: string;
  readonly unit: string;
  readonly before: number;
  readonly after: number;
  readonly ratio: number;
  readonly isWorse: boolean;
}

/** Of a figure that was measured several times, the least counts: other work on the machine only adds to a cost. */
export function compare(release: readonly Figure[], checkout: readonly Figure[]): Comparison[] {
  return [...new Map(checkout.map(({ name, unit }) => [name, unit]))].map(([name, unit]) => {
    const least = (figures: readonly Figure[]): number => {
      const value = Math.min(...figures.filter((one) => one.name === name).map((one) => one.value));
      if (!Number.isFinite(value)) throw new Error(`'${name}' has no value`);
      return value;
    };
    const [before, after] = [least(release), least(checkout)];
    const ratio = after === before ? 1 : after / before;
    return { name, unit, before, after, ratio, isWorse: ratio > RATIO_MAX };
  });
}
