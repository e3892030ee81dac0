/** The problems that a page is about, worst first, with the cause, advice and where to go next. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { LOGS_METHOD } from '../../../../http/wire.ts';
import type { ServiceLogBatch } from '../../../../model/api.ts';
import { READ_OUTPUT_HINT } from '../../../../model/status/texts.ts';
import { byCause, type Cause } from '../../../../problems/report/effects.ts';
import { findingsOf } from '../../../../problems/report/findings.ts';
import { Reasons, withReasons } from '../../../../problems/report/reasons.ts';
import type { Finding } from '../../../../problems/report/finding.ts';
import { call, openStream } from '../../api/client.ts';
import { useRead } from '../../api/query.ts';
import { href, useAt } from '../../app/location.ts';
import { useMayChange } from '../../ui/dialog.tsx';
import { sentence } from '../../ui/format.ts';
import { Link } from '../../ui/links.tsx';
import { SeverityIcon } from '../../ui/states.tsx';
import { type NextStep, nextSteps } from './summary.ts';
import type { ClusterProblem } from '../../../../model/problems/problem.ts';
import type { ProblemSubject } from '../../../../model/problems/record.ts';
import { useProblems } from './use-problems.ts';

const LABELS = { broken: 'Broken', troubled: 'Degraded', notice: 'Note' } as const;
/** Findings, and subjects of one finding, that are shown before "more". */
const SHOWN = { findings: 6, subjects: 3, alternatives: 2 };
/** Every open page asks the managers for reasons, so it keeps them long. A new cause is read at once. */
const REASONS_TTL_MS = 120_000;
/** The page shows its findings meanwhile, and first has to load the code that masks an output. */
const REASONS_TIMEOUT_MS = 20_000;

interface FindingsProps {
  /** Which problems the page is about. */
  readonly shows: (subject: ProblemSubject) => boolean;
}

/** Other parts of the pages show unprotected data, and the progress of services and volumes. */
function isListed({ level, subject, effectOf }: ClusterProblem): boolean {
  if (level === 'progress') return subject.kind === 'node' || effectOf !== undefined;
  return level === 'broken' || level === 'degraded' || level === 'note';
}

/** Adds placement advice and the last output of failed tasks as they arrive. The past has neither. */
function useReasons(problems: readonly ClusterProblem[]): readonly Finding[] {
  const [stop] = useState(() => new AbortController());
  useEffect(() => () => stop.abort(), []);
  const [reasons] = useState(
    () =>
      new Reasons(
        {
          call,
          serviceLogs: (params, { signal }) => openStream<ServiceLogBatch>(LOGS_METHOD, params, signal),
        },
        { monotonicMs: () => performance.now() },
        stop.signal,
        REASONS_TTL_MS,
        REASONS_TIMEOUT_MS,
      ),
  );
  const { data } = useRead(useAt().at === undefined ? 'reasons' : null, () => reasons.find(problems), [
    JSON.stringify(problems),
  ]);
  return data === undefined ? findingsOf(problems) : withReasons(problems, data);
}

/** Renders nothing if there is nothing to report. */
export function Findings({ shows }: FindingsProps): JSX.Element | null {
  return <FindingList problems={useProblems().filter(({ subject }) => shows(subject))} />;
}

export function FindingList({
  problems,
}: {
  readonly problems: readonly ClusterProblem[];
}): JSX.Element | null {
  const findings = byCause(useReasons(problems.filter(isListed)));
  const [limit, setLimit] = useState(SHOWN.findings);
  const mayChange = useMayChange('service.update');
  if (findings.length === 0) return null;
  return (
    <section class="card" aria-label="Findings">
      <ul class="findings">
        {findings.slice(0, limit).map((cause) => (
          <FindingItem {...cause} steps={nextSteps(cause.finding, mayChange)} />
        ))}
      </ul>
      {findings.length > limit && (
        <div class="table-foot row">
          <span class="soft spacer">
            {limit} of {findings.length} findings
          </span>
          <button type="button" class="button" onClick={() => setLimit(limit + 50)}>
            Show more
          </button>
        </div>
      )}
    </section>
  );
}

function Title({ finding: { subjects, what } }: { readonly finding: Finding }): JSX.Element {
  const [isExpanded, setExpanded] = useState(false);
  const named = isExpanded ? subjects : subjects.slice(0, SHOWN.subjects);
  return (
    <>
      {named.map((subject, index) => (
        <>
          {index > 0 && ', '}
          <Link {...subject} />
        </>
      ))}
      {named.length < subjects.length && (
        <>
          {' and '}
          <button type="button" class="link-button" onClick={() => setExpanded(true)}>
            {subjects.length - named.length} more
          </button>
        </>
      )}
      {subjects.length > 1 ? ': each ' : ' '}
      {what}
    </>
  );
}

function FindingItem({
  finding,
  effects,
  alternatives,
  steps,
}: Cause & { readonly steps: readonly NextStep[] }): JSX.Element {
  const { severity, why, output, help } = finding;
  return (
    <li class={`finding is-${severity}`}>
      <span class="finding-icon" role="img" aria-label={LABELS[severity]}>
        <SeverityIcon severity={severity} />
      </span>
      <div class="finding-text">
        <div class="finding-title">
          <Title finding={finding} />
        </div>
        {why !== '' && <div class="lines">{sentence(why)}</div>}
        {output !== undefined && (
          <div class="finding-output">
            <span class="soft small nowrap">Last output</span>
            <code class="lines">{output}</code>
          </div>
        )}
        {effects.map((effect) => (
          <div class="finding-effect">
            <span class="soft small">Effect</span> <Title finding={effect} />
          </div>
        ))}
        {help !== '' && !(help === READ_OUTPUT_HINT && output !== undefined) && (
          <div class="soft lines">{sentence(help)}</div>
        )}
        {alternatives.slice(0, SHOWN.alternatives).map((text) => (
          <div class="soft lines">{sentence(text)}</div>
        ))}
      </div>
      <div class="row finding-steps">
        {steps.map(({ label, segments, parameters }) => (
          <a key={label} class="button" href={href(segments, parameters)}>
            {label}
          </a>
        ))}
      </div>
    </li>
  );
}
