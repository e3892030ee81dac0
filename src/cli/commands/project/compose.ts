/** `swarmd compose`: the commands of Docker Compose, for a project on any number of nodes. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import { PROFILE } from '../stack/compose-files.ts';
import { registerProjectConfig } from './config.ts';
import { registerDown } from './down.ts';
import { registerProjectCopy, registerProjectExec } from './exec.ts';
import { withProjectFlags } from './find-project.ts';
import { registerProjectBuild, registerProjectPull } from './images.ts';
import { registerRestart } from './restart.ts';
import { registerProjectRemove } from './remove.ts';
import { registerLifecycle } from './lifecycle.ts';
import { registerProjectLogs } from './logs.ts';
import { registerProjectPs } from './ps.ts';
import { registerProjectRun } from './run.ts';
import { registerCreate, registerScale, registerUp } from './up.ts';
import { withOtherFlags } from './other-flags.ts';
import { registerDetails } from './details.ts';
import { registerProjectEvents } from './events.ts';
import { registerProjectList, registerProjectVersion } from './list.ts';
import { registerSignals } from './signals.ts';
import { registerProjectWait } from './wait.ts';

export function registerCompose(program: SwarmdCommand, run: Run): void {
  const compose = program.sub('compose', 'operate the Compose project of this directory');
  withOtherFlags(withProjectFlags(compose))
    .list('--profile <name>', PROFILE)
    .value('--project-directory <dir>', "base of relative paths (default: the first file's directory)")
    .value('--ansi <when>', 'has no effect: NO_COLOR turns colors off')
    .value('--progress <type>', 'has no effect: progress is plain without a terminal')
    .flag('--compatibility', 'name containers as Compose 1 did: shop_web_1');
  withConnectionFlags(compose).hook('preAction', (_group, verb) => {
    const [before, after] = [compose.opts<Record<string, string[]>>(), verb.opts<Record<string, string[]>>()];
    for (const key of ['file', 'envFile', 'profile'])
      verb.setOptionValue(key, [...(before[key] ?? []), ...(after[key] ?? [])]);
    for (const key of ['projectName', 'projectDirectory', 'compatibility'])
      verb.setOptionValue(key, after[key] ?? before[key]);
  });
  registerUp(compose, run);
  registerDown(compose, run);
  registerProjectPs(compose, run);
  registerProjectLogs(compose, run);
  registerProjectExec(compose, run);
  registerProjectRun(compose, run);
  registerCreate(compose, run);
  registerLifecycle(compose, run);
  registerRestart(compose, run);
  registerProjectRemove(compose, run);
  registerProjectBuild(compose, run);
  registerProjectPull(compose, run);
  registerProjectConfig(compose, run);
  registerProjectCopy(compose, run);
  registerScale(compose, run);
  registerSignals(compose, run);
  registerProjectWait(compose, run);
  registerDetails(compose, run);
  registerProjectEvents(compose, run);
  registerProjectList(compose, run);
  registerProjectVersion(compose, run);
  // `up` and `down`, which are also shortcuts, have them already.
  for (const verb of compose.commands as SwarmdCommand[]) if (verb.refused.size === 0) withOtherFlags(verb);
}
