/** Turns the managers' list of problems into the report of `status`. */
import { compact } from '../../../base/compact.ts';
import { byCause } from '../../../problems/report/effects.ts';
import { headline } from '../../../problems/report/headline.ts';
import { type Found, withReasons } from '../../../problems/report/reasons.ts';
import type { Finding } from '../../../problems/report/finding.ts';
import type { ProblemList } from '../../../model/problems/problem.ts';
import { READ_OUTPUT_HINT } from '../../../model/status/texts.ts';
import { worstProblemFirst } from '../../../problems/list.ts';
import type { Entry, Report } from './types.ts';

export function entry(level: Entry['level'], what: string, details: Partial<Entry> = {}): Entry {
  return { level, kind: 'cluster', names: [], what, why: '', output: '', fix: '', next: '', ...details };
}

function entryOf({ subjects, what, why, output = '', help, problems: [problem] }: Finding): Entry {
  const { code, level, subject, next, cause, since } = problem;
  return entry(level, what, {
    code,
    kind: subject.kind,
    names: [...new Set(subjects.map(({ name }) => name))],
    why,
    output,
    fix: help === READ_OUTPUT_HINT ? '' : help,
    next,
    ...compact({ cause, since: since === undefined ? undefined : new Date(since).toISOString() }),
  });
}

export function reportOf({ problems, counts, hasFailedCheck }: ProblemList, reasons: Found): Report {
  const all = withReasons(problems, reasons).sort((a, b) => worstProblemFirst(a.problems[0], b.problems[0]));
  const findings = all.map(entryOf);
  const groups = byCause(all).map(({ finding, effects, alternatives }) => ({
    ...entryOf(finding),
    effects: effects.map(entryOf),
    alternatives,
  }));
  const details = { counts, findings, ...(groups.length < findings.length && { groups }) };
  const summary = headline(problems, counts.services).text;
  const worst = findings[0]?.level;
  if (worst === 'broken' || worst === 'degraded') return { status: worst, summary, ...details };
  if (hasFailedCheck)
    return { status: 'unknown', summary: 'The status is unknown: some checks failed', ...details };
  return { status: 'ok', summary, ...details };
}
