/** The output of a run: the results of each file, one summary for all of them, and where the time went. */
import { relative } from 'node:path';
import { spec as SpecReporter } from 'node:test/reporters';
import { projectRoot } from '../../tools/imports/check.ts';
import type { TestResult } from '../support/data-audit.ts';
import type { Group } from './files.ts';
import { idleMs } from './pool.ts';
import { timeLine } from './times.ts';

const TOTAL = /^(tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) ([\d.]+)$/;
const SLOWEST_FILES = 20;

export interface TestEvent {
  readonly type: string;
  readonly data: unknown;
}

interface Timing {
  readonly group: Group;
  readonly startMs: number;
  readonly endMs: number;
}

function row(ms: number, what: string): string {
  return `${(ms / 1000).toFixed(0).padStart(6)} s  ${what}`;
}

function titleOf([{ path }, ...others]: Group): string {
  return others.length === 0 ? path : `${path} and ${others.length} more`;
}

export class Report {
  readonly results: TestResult[] = [];
  readonly #output = new SpecReporter();
  readonly #totals = new Map<string, number>();
  readonly #timings: Timing[] = [];
  readonly #idleBeforeMs = idleMs();
  /** The totals would miss a suite that fails while it loads, or in a hook after its tests. */
  #hasFailures = false;

  constructor() {
    this.#output.pipe(process.stdout);
  }

  get hasFailures(): boolean {
    return this.#hasFailures;
  }

  /** Prints the events of one group. Beside other groups they are held back until it ends, so that they do not mix. */
  async add(group: Group, events: AsyncIterable<TestEvent>, isAlone: boolean): Promise<void> {
    const startMs = performance.now();
    if (isAlone) for await (const event of events) this.#write(event);
    else for (const event of await Array.fromAsync(events)) this.#write(event);
    const endMs = performance.now();
    this.#timings.push({ group, startMs, endMs });
    this.#diagnostic(0, timeLine(titleOf(group), endMs - startMs), 'info');
  }

  /** Prints the totals, the failures and the times. */
  async end(): Promise<void> {
    this.#totals.set('duration_ms', Math.round(performance.now()));
    for (const [name, sum] of this.#totals) this.#diagnostic(0, `${name} ${sum}`, 'info');
    await new Promise<void>((resolve) => this.#output.on('end', resolve).end());
    if (this.#timings.length > SLOWEST_FILES) process.stdout.write(this.#times());
  }

  /** A notice of the tests that skipped themselves, by file and reason; empty if none did. */
  skipNotices(): string[] {
    const lines = this.results
      .filter(({ skip }) => skip !== undefined)
      .map(
        ({ file = '', name, skip }) => `    ${relative(projectRoot, file)}: ${skip === true ? name : skip}`,
      );
    return lines.length === 0 ? [] : [['NOTICE: some tests were skipped', ...new Set(lines)].join('\n')];
  }

  #write(event: TestEvent): void {
    const { message, nesting, details } = event.data as {
      message: string;
      nesting: number;
      details: { error: Error };
    };
    const [, name, count] = (event.type === 'test:diagnostic' && nesting === 0 && TOTAL.exec(message)) || [];
    if (name !== undefined) this.#totals.set(name, (this.#totals.get(name) ?? 0) + Number(count));
    else if (event.type !== 'test:summary') this.#output.write(event);
    this.#hasFailures ||= event.type === 'test:fail';
    // The reporter keeps reasons for its summary, which a run that is interrupted never reaches.
    if (event.type === 'test:fail') this.#diagnostic(nesting, details.error.message, 'error');
    if (event.type === 'test:pass' || event.type === 'test:fail') this.results.push(event.data as TestResult);
  }

  #diagnostic(nesting: number, message: string, level: 'info' | 'error'): void {
    this.#output.write({ type: 'test:diagnostic', data: { nesting, message, level } });
  }

  #times(): string {
    const lengthOf = ({ startMs, endMs }: Timing): number => endMs - startMs;
    const slowest = this.#timings.toSorted((a, b) => lengthOf(b) - lengthOf(a)).slice(0, SLOWEST_FILES);
    const sums = [...Map.groupBy(this.#timings, ({ group }) => group[0].suite.name)].map(([name, timings]) =>
      row(
        timings.reduce((sum, timing) => sum + lengthOf(timing), 0),
        `${name}, ${timings.flatMap(({ group }) => group).length} files`,
      ),
    );
    const idleCpus = (idleMs() - this.#idleBeforeMs) / performance.now();
    return [
      '\nslowest files:',
      ...slowest.map((timing) => row(lengthOf(timing), titleOf(timing.group))),
      'sums (files overlap):',
      row(Math.min(...this.#timings.map(({ startMs }) => startMs)), 'probes and build'),
      ...sums,
      row(performance.now(), `in all, with ${idleCpus.toFixed(2)} processors idle on average\n`),
    ].join('\n');
  }
}
