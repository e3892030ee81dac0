/** `service run`. */
import type { Service } from '../../../model/objects.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { FlagReader } from '../../flags/values.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { printLine } from '../../output/format.ts';
import { reportOutcome } from '../../wait/outcome.ts';
import { afterChange, waitForService } from '../../wait/service.ts';
import { findService } from './list.ts';

export function registerServiceRun(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('run', 'run a job now, regardless of its schedule, and wait for it to finish')
    .argument('<service>', 'name or id')
    .flag('--replace', 'stop the last run if it is still in progress')
    .flag('-d, --detach', 'do not wait')
    .flag('-q, --quiet', 'no progress')
    .value('--timeout <duration>', 'maximum time to wait');
  withConnectionFlags(command).run(run, ([ref = ''], self) => {
    const { cli } = run;
    const flags = new FlagReader(self.opts());
    const timeoutMs = flags.durationMs('timeout') ?? null;
    return withApi(self, cli, async (api) => {
      const { id } = await findService(cli, api, ref);
      const replace = flags.bool('replace') === true;
      const started = await api.call('service.run', { ref: id, replace });
      printLine(cli, ref);
      if (flags.bool('detach') === true) return 0;
      const quiet = flags.bool('quiet') === true;
      const own = afterChange(started, started);
      // A run that the schedule starts may follow this run at once.
      const isSuperseded = (now: Service): boolean =>
        own.isSuperseded(now) ||
        (now.jobIteration !== started.jobIteration && now.scheduleStatus?.lastRun?.dueAt === undefined);
      const wait = { quiet, watchMaxMs: 0, timeoutMs, isRun: true, isSuperseded };
      const outcome = await waitForService(cli, api, started, wait);
      return reportOutcome(cli, outcome, false, ref);
    });
  });
}
