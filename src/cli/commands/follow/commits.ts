/** `stack commits`: what became of the commits of a followed repository. */
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import type { Attempt } from '../../../model/follow/attempt.ts';
import { shortCommit } from '../../../model/follow/source.ts';
import { humanDuration } from '../../../presentation/format.ts';
import { attemptOutcome, commitTitle } from '../../../presentation/source.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { CliEnv } from '../../context.ts';
import { columnsOf, printLine, printList } from '../../output/format.ts';
import { requireLevel } from '../../../projects/level.ts';
import { logText } from './attempt.ts';

const COLUMNS = columnsOf('Commit', 'Started', 'Outcome', 'Revision', 'Subject');

export function registerStackCommits(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('commits', "list the commits of a followed stack with their outcome, or show a commit's build log")
    .argument('<stack>', 'name')
    .argument('[commit]', 'the start of its id, or "last"')
    .value('--format <format>', 'table, json or a template')
    .flag('-q, --quiet', 'print only the ids');
  runWithApi(command, run, async (api, cli, [stack = '', id]) => {
    await requireLevel(api, LEVEL_0_4, 'stack commits');
    const all = await api.call('source.attempts', { stack });
    const attempts = id === undefined ? all : attemptsAt(all, stack, id);
    const flags = command.opts<{ format?: string; quiet?: boolean }>();
    if (id === undefined || flags.format !== undefined || flags.quiet === true)
      return printList(
        cli,
        attempts.map((one) => rowOf(cli, one)),
        COLUMNS,
        flags,
        'Commit',
      );
    for (const { number } of attempts) {
      const page = await api.call('source.attempt', { stack, number, offset: 0 });
      const { Commit, Started, Outcome, Problem, Undo } = rowOf(cli, page.attempt);
      printLine(cli, escapeValue(`Commit ${Commit}, started ${Started}`));
      cli.terminal.stdout.write(logText(page).replace(/(?<=[^\n])$/, '\n'));
      const lines = [
        `Outcome: ${Outcome}`,
        ...Problem.split('\n'),
        Undo && `To restore the earlier data: ${Undo}`,
      ];
      for (const line of lines) if (line !== '') printLine(cli, escapeValue(line));
    }
  });
}

/** A commit has several attempts if it was tried again, or if the values changed. */
function attemptsAt(attempts: readonly Attempt[], stack: string, id: string): readonly Attempt[] {
  const found =
    id === 'last' ? attempts.slice(-1) : attempts.filter(({ commit }) => commit.id.startsWith(id));
  if (found.length > 0) return found;
  throw new SwarmdError(
    'NOT_FOUND',
    `stack ${stack} has no record of commit ${id}; to list them: swarmd stack commits ${stack}`,
  );
}

type Row = Record<
  'Commit' | 'Started' | 'StartedAt' | 'State' | 'Outcome' | 'Revision' | 'Subject' | 'Problem' | 'Undo',
  string
>;

function rowOf({ clock }: CliEnv, attempt: Attempt): Row {
  const { commit, startedAt, state, revision, problem, undo = '' } = attempt;
  return {
    Commit: shortCommit(commit.id),
    Started: `${humanDuration(clock.nowMs() - startedAt)} ago`,
    StartedAt: new Date(startedAt).toISOString(),
    State: state,
    Outcome: attemptOutcome(attempt),
    Revision: String(revision ?? ''),
    Subject: commitTitle(commit),
    Problem: problem?.message ?? '',
    Undo: undo,
  };
}
