/** The `package` commands. What they do is loaded only when one runs: it needs the reader of compose files. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import type * as actions from './actions.ts';
import { withDeployFlags } from '../stack/deploy.ts';

const SOURCE = 'file or https address of a package, "-" for standard input';
const STACK = 'name it was installed under';
const FORMAT = ['--format <format>', 'table, json or a template'] as const;
const SHA256 = ['--sha256 <digest>', 'take the package only if it has this digest'] as const;

export function registerPackage(program: SwarmdCommand, run: Run): void {
  const parent = program.sub(
    'package',
    'ready-made stacks with options: describe, install, upgrade, rollback, ls, history, uninstall',
  );
  const does = (action: keyof typeof actions, command: SwarmdCommand): void => {
    command.run(run, async (args, self) => (await import('./actions.ts'))[action](run.cli, self, args));
  };
  const deploying = (command: SwarmdCommand): SwarmdCommand =>
    withDeployFlags(
      command.flag('--prune', 'remove services that the package does not have (default)', true),
    );
  const withOptions = (command: SwarmdCommand): SwarmdCommand =>
    command
      .list('--set <NAME=VALUE>', 'give an option; NAME alone takes the value from your environment')
      .list('--options <file>', 'file of NAME=VALUE lines, taken as written; --set wins')
      .value(...SHA256);

  does(
    'describe',
    parent
      .sub('describe', 'show what a package is, and its options')
      .argument('<source>', SOURCE)
      .value(...SHA256),
  );
  const install = parent
    .sub('install', 'deploy a package as a new stack')
    .argument('<source>', SOURCE)
    .argument('[name]', "name of the stack (default: the package's)");
  does('install', withDeployFlags(withOptions(install)));
  const upgrade = parent
    .sub('upgrade', 'change the version or the options of an installed package; other options stay')
    .argument('<stack>', STACK)
    .argument('[source]', `${SOURCE} (default: the installed version)`)
    .list('--unset <NAME>', 'let an option have its default again');
  does('upgrade', deploying(withOptions(upgrade)));
  const rollback = parent
    .sub('rollback', 'go back to the version and options of an earlier revision; secrets stay')
    .argument('<stack>', STACK)
    .argument('[revision]', 'its number (default: the one before the last)');
  does('rollback', deploying(rollback));
  does(
    'list',
    withConnectionFlags(
      parent
        .sub('ls', 'list installed packages')
        .alias('list')
        .value(...FORMAT),
    ),
  );
  const history = parent
    .sub('history', 'list the revisions of an installed package')
    .argument('<stack>', STACK);
  does('history', withConnectionFlags(history.value(...FORMAT)));
  const uninstall = parent
    .sub('uninstall', 'remove an installed package with its secrets; volumes stay')
    .alias('rm')
    .argument('<stack>', STACK);
  does('uninstall', withConnectionFlags(uninstall));
}
