/** The `package` commands. Their handlers are loaded lazily, because they import the compose loader. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import type * as actions from './actions.ts';
import { withDeployFlags } from '../stack/deploy-options.ts';

const SOURCE = 'name, file or https address of a package, "-" for standard input';
const STACK = 'name of the installed stack';
const FORMAT = ['--format <format>', 'table, json or a template'] as const;
const SHA256 = ['--sha256 <digest>', 'require the package to have this digest'] as const;

function withRepository(command: SwarmdCommand): SwarmdCommand {
  return command
    .value('--repository <url>', 'take packages from this git repository, instead of the built-in ones')
    .value('--branch <name>', "branch of the repository (default: the repository's default branch)")
    .value('--tag <name>', 'tag of the repository, instead of a branch')
    .value(
      '--git-credentials <file>',
      'file with a token, USER:PASSWORD, or an ssh key and lines of known_hosts',
    );
}

export function registerPackage(program: SwarmdCommand, run: Run): void {
  const parent = program.sub('package', 'manage stack templates with options');
  const bind = (action: keyof typeof actions, command: SwarmdCommand): void => {
    command.run(run, async (args, self) => (await import('./actions.ts'))[action](run.cli, self, args));
  };
  const deploying = (command: SwarmdCommand): SwarmdCommand =>
    withDeployFlags(
      command.flag('--prune', 'remove services that the package does not have (default)', true),
    );
  const withOptions = (command: SwarmdCommand): SwarmdCommand =>
    withRepository(command)
      .list('--set <NAME=VALUE>', 'set an option; NAME alone takes the value from the environment')
      .list('--options <file>', 'file of NAME=VALUE lines, read like .env; --set takes precedence')
      .value(...SHA256);

  const search = parent
    .sub('search', 'list the packages that can be installed by name')
    .argument('[text]', 'part of a name or description')
    .value(...FORMAT);
  bind('search', withRepository(search));
  const describe = parent
    .sub('describe', 'show the description and options of a package')
    .argument('<source>', SOURCE)
    .flag('--raw', "print the package's file")
    .value(...SHA256);
  bind('describe', withRepository(describe));
  const install = parent
    .sub('install', 'deploy a package as a new stack')
    .argument('<source>', SOURCE)
    .argument('[name]', "name of the stack (default: the package's)");
  bind('install', withDeployFlags(withOptions(install)));
  const upgrade = parent
    .sub('upgrade', 'change the version or the options of an installed package; other options are kept')
    .argument('<stack>', STACK)
    .argument('[source]', `${SOURCE} (default: the installed version)`)
    .list('--unset <NAME>', 'reset an option to its default');
  bind('upgrade', deploying(withOptions(upgrade)));
  const rollback = parent
    .sub('rollback', 'restore the version and options of an earlier revision; secrets are kept')
    .argument('<stack>', STACK)
    .argument('[revision]', 'revision number (default: the previous one)');
  bind('rollback', deploying(rollback));
  bind(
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
  bind('history', withConnectionFlags(history.value(...FORMAT)));
  const uninstall = parent
    .sub('uninstall', 'remove an installed package with its secrets; volumes are kept')
    .alias('rm')
    .argument('<stack>', STACK);
  bind('uninstall', withConnectionFlags(uninstall));
}
