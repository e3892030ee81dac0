/** The texts of a run. */
import type { Day, Fault } from './day.ts';
import { KNOWN_FAULTS } from './known-faults.ts';
import { ACTS, formatScript } from './plan.ts';
import { PROMISES, type Rule, RULES } from './promises.ts';

export function titleOf({ known, rule, script }: Fault): string {
  return known === undefined
    ? `NEW: ${rule} after ${script.steps.at(-1)?.act}`
    : `${known} (issue ${KNOWN_FAULTS[known]?.issue})`;
}

export function describeFault({ rule, detail, script, transcript }: Fault): string {
  const { promise } = RULES[rule];
  return [
    ...transcript,
    '',
    `This breaks promise ${promise}, "${PROMISES[promise]}".`,
    `${rule}: ${detail}`,
    `To play it again: npm run test:slow -- workday --play '${formatScript(script)}'`,
  ].join('\n');
}

export function summaryOf(days: readonly Day[], elapsedMs: number): string {
  const steps = days.flatMap((day) => day.steps);
  const checks = days.flatMap((day) => day.checks);
  const faults = days.flatMap((day) => day.faults);
  const refusals = days.reduce((sum, day) => sum + day.refusals, 0);
  const per = (count: number, acts: number): number => Math.round((acts * count) / Math.max(1, steps.length));
  const column = (rules: readonly Rule[], promise: string): string =>
    `${rules.filter((rule) => `${RULES[rule].promise}` === promise).length}`.padStart(6);
  const broken = faults.map(({ rule }) => rule);
  const unplayed = Object.keys(ACTS).filter((name) => !steps.some(({ act }) => act === name));
  return [
    `days: ${days.length}`,
    `acts: ${steps.length} (${Math.round((steps.length * 3_600_000) / elapsedMs)} an hour)`,
    `acts with a refusal: ${refusals} (${per(refusals, 100)} %)`,
    `faults: ${faults.length} (${per(faults.length, 1_000)} in 1,000 acts)`,
    ...Array.from(
      Map.groupBy(faults, titleOf),
      ([title, same]) => `${`${same.length}`.padStart(6)}  ${title}`,
    )
      .toSorted()
      .toReversed(),
    '',
    'checks  faults  promise',
    ...Object.entries(PROMISES).map(
      ([promise, text]) => `${column(checks, promise)}  ${column(broken, promise)}  ${promise}. ${text}`,
    ),
    ...(days.length > 1 && unplayed.length > 0 ? ['', `never played: ${unplayed.join(', ')}`] : []),
  ].join('\n');
}
