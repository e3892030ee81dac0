/**
 * The terms of a log's entries, run-length encoded. Runs are ordered by first index, and adjacent runs differ in term.
 */

interface Run {
  readonly from: number;
  readonly term: number;
}

export class TermRuns {
  readonly #runs: Run[] = [];

  /** Sets the term at `index` and discards what was known about later indexes. */
  set(index: number, term: number): void {
    while ((this.#runs.at(-1)?.from ?? -1) >= index) this.#runs.pop();
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ from: index, term });
  }

  /** The term last set at or before `index`; 0 if there is none. */
  at(index: number): number {
    for (let i = this.#runs.length - 1; i >= 0; i--) {
      const run = this.#runs[i] as Run;
      if (run.from <= index) return run.term;
    }
    return 0;
  }

  /** Forgets the terms before `index`. */
  forgetBefore(index: number): void {
    let count = 0;
    while ((this.#runs[count + 1]?.from ?? Number.POSITIVE_INFINITY) <= index) count++;
    this.#runs.splice(0, count);
  }
}
