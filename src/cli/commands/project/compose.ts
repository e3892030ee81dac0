/** `swarmd compose`: the commands of Docker Compose, for a project on any number of nodes. */
import { SwarmdCommand } from '../../command.ts';
import { type CommandEntry, loadCommands, type Register, withoutFlagsOf } from '../../command-table.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import { PROFILE } from '../stack/compose-files.ts';
import { withProjectFlags } from './find-project.ts';
import { withOtherFlags } from './other-flags.ts';

const commands: readonly CommandEntry[] = [
  [['up'], async () => (await import('./up.ts')).registerUp],
  [['down'], async () => (await import('./down.ts')).registerDown],
  [['ps'], async () => (await import('./ps.ts')).registerProjectPs],
  [['logs'], async () => (await import('./logs.ts')).registerProjectLogs],
  [['exec'], async () => (await import('./exec.ts')).registerProjectExec],
  [['run'], async () => (await import('./run.ts')).registerProjectRun],
  [['create'], async () => (await import('./up.ts')).registerCreate],
  [['stop', 'start'], async () => (await import('./lifecycle.ts')).registerLifecycle],
  [['restart'], async () => (await import('./restart.ts')).registerRestart],
  [['rm'], async () => (await import('./remove.ts')).registerProjectRemove],
  [['build'], async () => (await import('./images.ts')).registerProjectBuild],
  [['pull'], async () => (await import('./images.ts')).registerProjectPull],
  [['config'], async () => (await import('./config.ts')).registerProjectConfig],
  [['cp'], async () => (await import('./exec.ts')).registerProjectCopy],
  [['scale'], async () => (await import('./up.ts')).registerScale],
  [['kill', 'pause', 'unpause'], async () => (await import('./signals.ts')).registerSignals],
  [['wait'], async () => (await import('./wait.ts')).registerProjectWait],
  [['port', 'top', 'images', 'stats'], async () => (await import('./details.ts')).registerDetails],
  [['events'], async () => (await import('./events.ts')).registerProjectEvents],
  [['ls'], async () => (await import('./list.ts')).registerProjectList],
  [['version'], async () => (await import('./list.ts')).registerProjectVersion],
];

export async function loadCompose(args: readonly string[]): Promise<Register> {
  const register = await loadCommands(commands, withoutFlagsOf(addGroup(new SwarmdCommand()), args));
  return (program, run) => {
    const compose = addGroup(program);
    register(compose, run);
    // `up` and `down`, which are also shortcuts, have them already.
    for (const verb of compose.commands as SwarmdCommand[]) if (verb.refused.size === 0) withOtherFlags(verb);
  };
}

/** Adds `compose` with the flags that stand before a verb. */
function addGroup(program: SwarmdCommand): SwarmdCommand {
  const compose = program.sub('compose', 'operate the Compose project of this directory');
  withOtherFlags(withProjectFlags(compose))
    .list('--profile <name>', PROFILE)
    .value('--project-directory <dir>', "base of relative paths (default: the first file's directory)")
    .value('--ansi <when>', 'has no effect: NO_COLOR turns colors off')
    .value('--progress <type>', 'has no effect: progress is plain without a terminal')
    .flag('--compatibility', 'name containers as Compose 1 did: shop_web_1');
  return withConnectionFlags(compose).hook('preAction', (_group, verb) => {
    const [before, after] = [compose.opts<Record<string, string[]>>(), verb.opts<Record<string, string[]>>()];
    for (const key of ['file', 'envFile', 'profile'])
      verb.setOptionValue(key, [...(before[key] ?? []), ...(after[key] ?? [])]);
    for (const key of ['projectName', 'projectDirectory', 'compatibility'])
      verb.setOptionValue(key, after[key] ?? before[key]);
  });
}
