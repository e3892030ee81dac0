/** The ports through which the planner of projects reaches this machine and its daemon. */
import { mkdirSync } from 'node:fs';
import type { Planner } from '../projects/ports.ts';
import type { SwarmdCommand } from './command.ts';
import { diskFiles } from './commands/stack/compose-files.ts';
import { endpointOf, isRemote } from './connection/host.ts';
import type { ApiConnection, CliEnv } from './context.ts';
import { registriesOf } from './image-digest.ts';
import { clusterOf } from './output/format.ts';

export function plannerOf(cli: CliEnv, command: SwarmdCommand, api: ApiConnection): Planner {
  const endpoint = endpointOf(command, cli);
  const { quiet = false, quietBuild = false } = command.opts<{ quiet?: boolean; quietBuild?: boolean }>();
  return {
    ...clusterOf(cli, api),
    files: diskFiles,
    ...(!isRemote(endpoint) && {
      onNode: { createDirectory: (path) => void mkdirSync(path, { recursive: true }) },
    }),
    registries: registriesOf(cli, command, api),
    build: async (plan) =>
      (await import('./commands/image/build.ts')).engineBuilds(cli, command, api, {
        quiet: quiet || quietBuild,
      })(plan.builds),
    isRunByCompose: async (name) => {
      const filters = { label: [`com.docker.compose.project=${name}`, 'com.docker.compose.config-hash'] };
      const path = `/containers/json?filters=${encodeURIComponent(JSON.stringify(filters))}`;
      const { status, body } = await cli.queryEngine(endpoint, path, {}, cli.interrupt);
      return status === 200 && Array.isArray(body) && body.length > 0;
    },
  };
}
