/** `stack values`: lists and changes what a followed stack keeps beside its repository. */
import { normalize } from 'node:path/posix';
import { SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import type { ValueNames, ValuesChange } from '../../../model/follow/values.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { columnsOf, printLine, printList } from '../../output/format.ts';
import { deployOptionsOf, TIMEOUT } from '../stack/deploy-options.ts';
import { syncNow } from '../stack/follow.ts';
import { requireLevel } from '../../../projects/level.ts';
import { type ValueFlags, withValueFlags } from './flags.ts';
import { findStack } from '../stack/guard.ts';
import { findCheckout } from './checkout.ts';
import { alsoKeptFiles, givenValues, namedFiles } from './given-values.ts';
import {
  compareValues,
  isChangedAgain,
  noteLeftOver,
  previousChange,
  reportReplaced,
} from './replaced-values.ts';

export function registerStackValues(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('values', 'list the variables and secret files of a followed stack, or change them and deploy')
    .argument('<stack>', 'name');
  withValueFlags(command)
    .list('--env-file <file>', 'set the variables of this file; "-" reads standard input')
    .list('--rm <name>', 'remove this variable or file')
    .flag('--redeploy', 'deploy the latest commit even if you have rolled it back or restored a backup')
    .flag('-d, --detach', 'do not wait for the services')
    .value('--timeout <duration>', 'how long to wait', TIMEOUT)
    .value('--format <format>', 'table, json or a template')
    .flag('-q, --quiet', 'print only the names, and no progress');
  runWithApi(command, run, async (api, cli, [stack = '']) => {
    const flags = command.opts<ValueFlags & { rm: readonly string[]; redeploy?: boolean }>();
    const { quiet } = deployOptionsOf(cli, command);
    await requireLevel(api, LEVEL_0_4, 'stack values');
    const names = await api.call('source.values', { stack });
    const previous = await previousChange(api, flags);
    if ([flags.env, flags.envFile, flags.secretFile, flags.rm].flat().length === 0 && !flags.previousValues) {
      const rows = [
        ...names.variables.map((name) => ({ Name: name, Kind: 'variable' })),
        ...names.files.map((name) => ({ Name: name, Kind: 'file' })),
      ];
      printList(cli, rows, columnsOf('Name', 'Kind'), command.opts(), 'Name');
      return 0;
    }
    const [removed, given] = [removalOf(stack, names, flags.rm), await givenValues(cli, flags)];
    const { source } = (await findStack(api, stack)) ?? {};
    const checkout = source && flags.envFile.length > 0 ? findCheckout(cli, source.spec.url) : null;
    const also = await alsoKeptFiles(cli, checkout, flags.envFile, names);
    const named = {
      variables: { ...removed.variables, ...given.variables },
      files: { ...also, ...removed.files, ...(await namedFiles(api, given)) },
    };
    const values = { ...previous, ...named };
    const comparison = await compareValues(api, stack, values);
    const kept = await api.call('source.setValues', { stack, values, redeploy: flags.redeploy === true });
    if (!quiet) printLine(cli, `Stored the values of stack ${stack}`);
    if (!quiet) await reportReplaced(cli, api, comparison, `swarmd stack values ${stack}`);
    if (!quiet) noteLeftOver(cli, stack, kept, flags.envFile, given);
    return await syncNow(cli, command, api, stack, () => isChangedAgain(api, stack, named));
  });
}

/** `./NAME` is the file, if a variable has its name. */
function removalOf(stack: string, kept: ValueNames, names: readonly string[]): ValuesChange {
  const { variables = [], files = [] } = Object.groupBy(names, (name) => {
    if (kept.variables.includes(name)) return 'variables';
    if (kept.files.includes(normalize(name))) return 'files';
    throw new SwarmdError(
      'NOT_FOUND',
      `stack ${stack} keeps no value ${name}; to list them: swarmd stack values ${stack}`,
    );
  });
  return {
    variables: Object.fromEntries(variables.map((name) => [name, null])),
    files: Object.fromEntries(files.map((path) => [normalize(path), null])),
  };
}
