/** `stack export`. */
import { isOneOff } from '../../../model/stack/one-off.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { type ExportedStack, runningStack } from '../../../stacks/compose/export/running-stack.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { listConfigs } from '../../connection/lookup.ts';
import { mayCall } from '../../../projects/permitted.ts';
import type { ApiConnection } from '../../context.ts';
import { FlagReader } from '../../flags/values.ts';
import { printRaw, printWarnings } from '../../output/format.ts';
import { noStack } from './lookup.ts';

export function registerStackExport(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('export', 'print a compose file of what runs')
    .argument('<stack>', 'name of the stack')
    .value('--revision <number>', 'export this revision instead');
  withConnectionFlags(command).run(run, ([stack = ''], self) => {
    const revision = new FlagReader(self.opts()).count('revision');
    return withApi(self, cli, async (api) => {
      await requireValues(api, stack);
      const { exportStack } = await import('../../../stacks/compose/export/export-stack.ts');
      const { text, warnings } = exportStack(
        revision === undefined
          ? await fetchRunningStack(api, stack)
          : (await api.call('stack.revision', { stack, revision })).definition,
      );
      printWarnings(cli, warnings);
      printRaw(cli, text);
    });
  });
}

/** Whoever may not read revisions gets masks and empty configs, which would look like the stack's values. */
export async function requireValues(api: ApiConnection, stack: string): Promise<void> {
  if (!(await mayCall(api, 'stack.revision')))
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `a viewer cannot export stack ${stack}, because the values of its variables and configs are hidden; it needs the role deployer`,
    );
}

/** Uses only methods that every version has, and finds the stack's objects by their label. */
export async function fetchRunningStack(api: ApiConnection, stack: string): Promise<ExportedStack> {
  const [services, networks, allConfigs, ownConfigs] = await Promise.all([
    api.call('service.list', { stack }),
    api.call('network.list', { stack: null }),
    listConfigs(api, null),
    api.call('config.list', { stack }),
  ]);
  const configs = new Map([...allConfigs, ...ownConfigs].map((config) => [config.id, config]));
  const found = runningStack(stack, {
    services: services.filter(({ spec }) => !isOneOff(spec)),
    networks,
    configs: [...configs.values()],
  });
  if (found.services.length > 0) return found;
  throw await noStack(api, stack);
}
