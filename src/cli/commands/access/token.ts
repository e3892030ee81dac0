/** `swarmd token` and `swarmd whoami`. */
import { roles } from '../../../model/access/caller.ts';
import { type Run, type SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';

const actions = () => import('./token-actions.ts');

/** Adds the flags that tokens and certificates share. Only a command without operands can take a list of `stacks`. */
export function withTermsFlags(
  command: SwarmdCommand,
  role: string,
  lifetime: string,
  stacks = '<pattern>',
): SwarmdCommand {
  return command
    .oneOf('--role <role>', role, roles)
    .list(`--stack ${stacks}`, 'stacks that a viewer or deployer reaches, such as shop or "team-*"')
    .value('--expires <when>', `when it expires, such as 12h, 30d or 2027-01-31 (default: ${lifetime})`);
}

export function registerToken(program: SwarmdCommand, run: Run): void {
  const group = program.sub('token', 'manage the identities of API clients');
  const bind = (action: keyof Awaited<ReturnType<typeof actions>>, command: SwarmdCommand): void => {
    withConnectionFlags(command).run(run, async (args, self) =>
      (await actions())[action](run.cli, self, args),
    );
  };
  const force = ['-f, --force', 'proceed even if no admin identity remains'] as const;
  const create = group
    .sub('create', 'create an API token')
    .value('--name <name>', 'name in `token ls` and the audit log');
  bind(
    'create',
    withTermsFlags(create, 'what it may do', 'never', '<pattern...>').flag(
      '-q, --quiet',
      'print only the token',
    ),
  );
  bind(
    'list',
    group
      .sub('ls', 'list tokens, client certificates and sign-ins')
      .alias('list')
      .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
      .flag('-q, --quiet', 'print only IDs'),
  );
  bind(
    'remove',
    group
      .sub('rm <name...>', 'revoke the tokens, certificates and sign-ins of a name, or one by its ID')
      .alias('remove')
      .flag(...force),
  );
  bind(
    'revokeCertificates',
    group
      .sub('revoke-cert [certificate...]', 'revoke client certificates by file, directory or serial number')
      .flag('--all-legacy', 'revoke every certificate that `token ls` does not list')
      .flag(...force),
  );
  const whoami = program
    .sub('whoami', 'show your name, role and stacks')
    .value('--format <format>', 'table, json, or a template such as "{{.Role}}"');
  bind('whoami', whoami);
}
