/** The ports through which the planner of projects reaches this machine and its daemon. */
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { UNOWNED_MODE } from '../model/volumes/whereabouts.ts';
import type { ProjectPorts } from '../projects/ports.ts';
import { checkoutMarks } from './checkout-marks.ts';
import type { SwarmdCommand } from './command.ts';
import { diskFiles } from './commands/stack/compose-files.ts';
import { endpointOf, isRemote } from './connection/host.ts';
import type { ApiConnection, CliEnv } from './context.ts';
import { registriesOf } from './image-digest.ts';
import { clusterOf } from './output/format.ts';

/** @param use what the command's builds are for. The images of a `one-off` do not become the stack's. */
export function projectPortsOf(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  use: 'deployment' | 'later' | 'one-off' = 'deployment',
): ProjectPorts {
  const endpoint = endpointOf(command, cli);
  const { quiet = false, quietBuild = false } = command.opts<{ quiet?: boolean; quietBuild?: boolean }>();
  return {
    ...clusterOf(cli, api),
    files: diskFiles,
    checkoutMarks: (directory, file) => checkoutMarks(cli, directory, file),
    ...(!isRemote(endpoint) && {
      onNode: { createDirectory },
    }),
    registries: registriesOf(cli, command, api),
    build: async (plan) =>
      (await import('./commands/image/build.ts')).buildPlan(
        {
          cli,
          command,
          api,
          quiet: quiet || quietBuild,
          deploys: use !== 'later',
          isOneOff: use === 'one-off',
        },
        plan,
      ),
    isRunByCompose: async (name) => {
      const filters = { label: [`com.docker.compose.project=${name}`, 'com.docker.compose.config-hash'] };
      const path = `/containers/json?filters=${encodeURIComponent(JSON.stringify(filters))}`;
      const { status, body } = await cli.queryEngine(endpoint, path, {}, cli.interrupt);
      return status === 200 && Array.isArray(body) && body.length > 0;
    },
  };
}

/** The node gives the directory to the user of the first container that writes there. */
function createDirectory(path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  mkdirSync(path, { recursive: true, mode: UNOWNED_MODE });
}
