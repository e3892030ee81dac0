/** The `service` command. */
import { type CommandEntry, loadCommands, type Register } from '../../command-table.ts';

const commands: readonly CommandEntry[] = [
  [['create'], async () => (await import('./create.ts')).registerServiceCreate],
  [['ls', 'list'], async () => (await import('./list.ts')).registerServiceList],
  [['ps'], async () => (await import('./list.ts')).registerServicePs],
  [['inspect'], async () => (await import('./list.ts')).registerServiceInspect],
  [['scale'], async () => (await import('./update.ts')).registerServiceScale],
  [['update'], async () => (await import('./update.ts')).registerServiceUpdate],
  [['promote'], async () => (await import('./update.ts')).registerServicePromote],
  // `update --rollback` reads the flags of `rollback`.
  [['rollback', 'update'], async () => (await import('./update.ts')).registerServiceRollback],
  [['run'], async () => (await import('./run.ts')).registerServiceRun],
  [['logs'], async () => (await import('./logs.ts')).registerServiceLogs],
  [['explain'], async () => (await import('./explain.ts')).registerServiceExplain],
  [['rm', 'remove'], async () => (await import('./list.ts')).registerServiceRemove],
];

export async function loadService(args: readonly string[]): Promise<Register> {
  const register = await loadCommands(commands, args);
  return (program, run) => register(program.sub('service', 'manage services'), run);
}
