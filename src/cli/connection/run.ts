/** The handlers of commands that connect to a daemon at once. */
import type { Run, SwarmdCommand } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { withConnectionFlags } from './host.ts';
import { forEachRef } from './lookup.ts';
import { withApiAt } from './past.ts';

type Work<Operand, T> = (api: ApiConnection, cli: CliEnv, operand: Operand) => Promise<T>;

/** Sets the handler, and adds the connection flags if they are missing. The exit code is 0 unless `work` returns one. */
export function runWithApi(
  command: SwarmdCommand,
  run: Run,
  work: Work<readonly string[], number | void>,
): void {
  if (!command.options.some(({ long }) => long === '--context')) withConnectionFlags(command);
  command.run(run, (args) => withApiAt(command, run.cli, (api, cli) => work(api, cli, args)));
}

/** Like {@link runWithApi}, for each operand in turn. One that fails does not stop the others. */
export function runForEach(command: SwarmdCommand, run: Run, work: Work<string, void>): void {
  runWithApi(command, run, (api, cli, refs) => forEachRef(cli, refs, (ref) => work(api, cli, ref)));
}
