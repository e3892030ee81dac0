/** `load-commit`: the hidden command in which the leader loads a followed repository's files, apart from its own process. */
import { once } from 'node:events';
import { systemErrorCode } from '../../../base/errors.ts';
import { startThread } from '../../../system/program.ts';
import type { Run, SwarmdCommand } from '../../command.ts';

export function registerLoadCommit(program: SwarmdCommand, run: Run): void {
  const command = program.command('load-commit', { hidden: true }) as SwarmdCommand;
  command
    .description('load the compose files of a fetched commit, for the leader')
    .throwUsageErrors()
    .argument('<heap>', 'limit in MiB')
    .run(run, async ([heap]) => {
      const workerData: unknown = JSON.parse(Buffer.from(await run.cli.readStdin()).toString('utf8'));
      const resourceLimits = { maxOldGenerationSizeMb: Number(heap) };
      const thread = startThread('manager/controllers/follow/loader/load-thread', {
        workerData,
        resourceLimits,
      });
      const [result] = (await once(thread, 'message').catch((error: unknown) => {
        if (error instanceof RangeError || systemErrorCode(error) === 'ERR_WORKER_OUT_OF_MEMORY')
          return ['null'];
        throw error;
      })) as [string];
      run.cli.openStdio().output.write(result);
    });
}
