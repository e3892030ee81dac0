/** How the daemon starts its data-plane process. */
import { DATA_PLANE_ARGUMENT, selfCommand } from '../system/program.ts';
import type { PlaneCommand } from './protocol.ts';

/** The process outlives the daemon and faces the network, so it gets no tokens or credentials from the environment. */
const PASSED_VARIABLES = /^(PATH|HOME|TZ|XDG_CACHE_HOME|NODE_COMPILE_CACHE|NODE_OPTIONS|LD_LIBRARY_PATH)$/;

/** The command that runs this program as the data plane, with only the variables of `env` that it needs. */
export function planeCommand(env: Readonly<Record<string, string | undefined>>): PlaneCommand {
  const passed = Object.entries(env).flatMap(([name, value]) =>
    value !== undefined && PASSED_VARIABLES.test(name) ? [[name, value] as const] : [],
  );
  return { argv: [...selfCommand(), DATA_PLANE_ARGUMENT], env: Object.fromEntries(passed) };
}
