/** `load-commit`: the hidden command in which the leader loads a followed repository's files, apart from its own process. */
import type { LoadRequest } from '../../../daemon/follow/load-commit.ts';
import type { Run, SwarmdCommand } from '../../command.ts';

export function registerLoadCommit(program: SwarmdCommand, run: Run): void {
  const command = program.command('load-commit', { hidden: true }) as SwarmdCommand;
  command
    .description('load the compose files of a fetched commit, for the leader')
    .throwUsageErrors()
    .run(run, async () => {
      const { loadCommit } = await import('../../../daemon/follow/load-commit.ts');
      const { commitReader } = await import('../../../daemon/follow/commit-files.ts');
      const request = JSON.parse(Buffer.from(await run.cli.readStdin()).toString('utf8')) as LoadRequest;
      run.cli.openStdio().output.write(JSON.stringify(loadCommit(request, commitReader(request.commit))));
      return 0;
    });
}
