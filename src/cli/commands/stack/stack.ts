/** The `stack` command. */
import { type CommandEntry, loadCommands, type Register } from '../../command-table.ts';

const commands: readonly CommandEntry[] = [
  [['deploy', 'up'], async () => (await import('./deploy.ts')).registerStackDeploy],
  [['diff'], async () => (await import('./diff.ts')).registerStackDiff],
  [['config'], async () => (await import('./config.ts')).registerStackConfig],
  [['export'], async () => (await import('./export.ts')).registerStackExport],
  [['ls', 'list', 'ps', 'services'], async () => (await import('./list.ts')).registerStackLists],
  [['inspect'], async () => (await import('./inspect.ts')).registerStackInspect],
  [['history', 'rollback'], async () => (await import('./history.ts')).registerStackHistory],
  [
    ['backup', 'backups', 'restore', 'cancel'],
    async () => (await import('./backups.ts')).registerStackBackups,
  ],
  [['sync', 'unfollow'], async () => (await import('./follow.ts')).registerStackFollow],
  [['hook'], async () => (await import('./hook.ts')).registerStackHook],
  [['commits'], async () => (await import('../follow/commits.ts')).registerStackCommits],
  [['values'], async () => (await import('../follow/values.ts')).registerStackValues],
  [['rm', 'remove', 'down'], async () => (await import('./remove.ts')).registerStackRemove],
];

export async function loadStack(args: readonly string[]): Promise<Register> {
  const register = await loadCommands(commands, args);
  return (program, run) => register(program.sub('stack', 'manage stacks'), run);
}
