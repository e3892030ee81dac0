/** The commits that a stack has tried to deploy, and the outcome and the log of the chosen one. */
import type { JSX } from 'preact';
import type { Attempt, AttemptState } from '../../../../model/follow/attempt.ts';
import { shortCommit } from '../../../../model/follow/source.ts';
import type { Severity } from '../../../../model/summary/api.ts';
import { attemptOutcome } from '../../../../presentation/source.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useMay } from '../../api/session.ts';
import { href, hrefWith, useParameter } from '../../app/location.ts';
import { Copyable } from '../../ui/command.tsx';
import { Card, Facts } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Age, Badge, Status } from '../../ui/status.tsx';
import { BuildLog } from './build-log.tsx';

const SEVERITIES: Readonly<Record<AttemptState, Severity>> = {
  building: 'notice',
  'backing-up': 'notice',
  deploying: 'notice',
  deployed: 'fine',
  unchanged: 'fine',
  failed: 'broken',
  'rolled-back': 'troubled',
  superseded: 'notice',
};

/** Goes to the stack's latest commit. */
export function showCommits(stack: string): void {
  location.hash = href(['stack', stack], { tab: 'commits' });
}

export function Commits({ stack }: { readonly stack: string }): JSX.Element {
  const query = useQuery('source.attempts', { stack }, [useTopic('stack')]);
  const [chosen] = useParameter('attempt');
  const content = (attempts: readonly Attempt[]): JSX.Element => {
    const open = attempts.find(({ number }) => `${number}` === chosen) ?? attempts.at(-1);
    if (open === undefined)
      return (
        <Card>
          <Empty title="No commits are recorded">The next commit will appear here.</Empty>
        </Card>
      );
    return (
      <div class="revisions">
        <nav class="card" aria-label="Commits">
          {attempts.toReversed().map((one) => (
            <a
              key={one.number}
              href={hrefWith({ attempt: one.number })}
              aria-current={one.number === open.number ? 'true' : undefined}
            >
              <span class="row">
                <code>{shortCommit(one.commit.id)}</code>
                <Badge severity={SEVERITIES[one.state]}>{attemptOutcome(one)}</Badge>
              </span>
              <span class="lines">{one.commit.subject}</span>
              <span class="soft small">
                <Age ms={one.startedAt} />
              </span>
            </a>
          ))}
        </nav>
        <Outcome key={open.number} stack={stack} attempt={open} />
      </div>
    );
  };
  return <Loaded query={query}>{content}</Loaded>;
}

function Outcome({ stack, attempt }: { readonly stack: string; readonly attempt: Attempt }): JSX.Element {
  const { commit, state, revision, changed, problem, undo } = attempt;
  const mayRead = useMay('source.attempt');
  const link = revision !== undefined && (
    <a
      class="button"
      href={
        state === 'deploying'
          ? href(['rollout', stack], { revision })
          : href(['stack', stack], { tab: 'revisions', revision })
      }
    >
      Revision {revision}
    </a>
  );
  return (
    <Card title={`Commit ${shortCommit(commit.id)}`} actions={link}>
      <div class="stack">
        <Facts
          facts={[
            [
              'Outcome',
              <span role="status">
                <Status severity={SEVERITIES[state]}>{attemptOutcome(attempt)}</Status>
              </span>,
            ],
            ['Problem', problem?.message],
            ['Changed', changed?.join(', ')],
            [
              'To restore the earlier data',
              undo !== undefined && <Copyable text={undo} label="the command" />,
            ],
          ]}
        />
        {mayRead ? (
          <BuildLog stack={stack} attempt={attempt} />
        ) : (
          <Empty title="Your role does not allow reading build logs" />
        )}
      </div>
    </Card>
  );
}
