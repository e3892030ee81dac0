/** Puts the effects of a finding below it. */
import { awaitedNodesOf } from '../../model/problems/awaited.ts';
import { isWrong, problemKey } from '../../model/problems/problem.ts';
import { isAboutData } from '../services.ts';
import type { Finding } from './finding.ts';

export interface Cause {
  readonly finding: Finding;
  /** One for each way in which the subjects suffer. Only its subjects and `what` apply to them all. */
  readonly effects: readonly Finding[];
  /** The ways to go on while a node is down. What happens by itself comes first, and then the ways to get data back. */
  readonly alternatives: readonly string[];
}

/** Keeps the order. An effect stands alone if its cause is not among the findings, or would hide that something is wrong. */
export function byCause(findings: readonly Finding[]): Cause[] {
  const byKey = new Map(
    findings.toReversed().flatMap((finding) => finding.problems.map((one) => [problemKey(one), finding])),
  );
  const below = Map.groupBy(findings, (finding) => {
    const cause = byKey.get(finding.problems[0].effectOf ?? '');
    return cause !== undefined && (isWrong(cause.problems[0]) || !isWrong(finding.problems[0]))
      ? cause
      : null;
  });
  return (below.get(null) ?? []).map((finding) => {
    const effects = below.get(finding) ?? [];
    return { finding, effects: alike(effects), alternatives: alternativesOf(effects) };
  });
}

function alike(effects: readonly Finding[]): Finding[] {
  const groups = Map.groupBy(effects, ({ problems: [{ subject }], what }) => `${subject.kind} ${what}`);
  return Array.from(groups.values(), (same) => {
    const subjects = new Map(same.flatMap((one) => one.subjects).map((subject) => [subject.id, subject]));
    return { ...(same[0] as Finding), subjects: [...subjects.values()] };
  });
}

function alternativesOf(effects: readonly Finding[]): string[] {
  const all = effects.flatMap(({ problems }) => problems).filter((one) => one.cause && awaitedNodesOf(one));
  const risks = all.filter(isAboutData);
  const advised = new Set(risks.map(({ subject }) => subject.id));
  const waits = all.filter((one) => one.subject.kind === 'service' && !isAboutData(one));
  const texts = [
    ...waits.filter((one) => awaitedNodesOf(one)?.isTimed).map(({ why }) => why),
    ...risks.map(({ why, fix }) => `${why}; ${fix}`),
    ...waits.filter(({ subject }) => !advised.has(subject.id)).map(({ why, fix }) => fix || why),
  ];
  return [...new Set(texts)];
}
