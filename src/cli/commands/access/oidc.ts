/** `swarmd oidc`, `login` and `logout`. */
import { type Run, type SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';

export function registerSignIn(program: SwarmdCommand, run: Run): void {
  const session = () => import('./login.ts');
  const login = program
    .sub(
      'login [address]',
      'sign in to a cluster through its identity provider, and store the token in a context',
    )
    .value('--ca-file <file>', "the cluster's root certificate, to verify a tcp:// address")
    .value('--ca-digest <digest>', "or that certificate's digest, as `swarmd oidc show` prints it")
    .value('--name <context>', 'name of the context for the address (default: its host)')
    .flag('--device', 'sign in on another device (default where there is no browser)')
    .value('--port <port>', 'loopback port for the redirect from the provider (default: any)');
  withConnectionFlags(login).run(run, async ([address], self) =>
    (await session()).logIn(run.cli, self, address),
  );
  const logout = program.sub('logout', "revoke the context's sign-in");
  withConnectionFlags(logout).run(run, async (_args, self) => (await session()).logOut(run.cli, self));
  registerOidc(program, run);
}

function registerOidc(program: SwarmdCommand, run: Run): void {
  const actions = () => import('./oidc-actions.ts');
  const oidc = program.sub('oidc', 'manage sign-in by OpenID Connect');
  const set = oidc
    .sub('set', 'set the identity provider and the roles of its groups')
    .value('--issuer <url>', "the provider's issuer URL")
    .value('--client-id <id>', "the cluster's client ID at the provider")
    .value('--client-secret-file <file>', 'file with the client secret; - for standard input')
    .value('--ca-file <file>', "certificates that verify the provider (default: the system's)")
    .value('--groups-claim <claim>', 'claim that lists the groups (default: groups)')
    .list('--scope <scope>', 'ask for this scope, in place of profile, email and groups; "" restores those')
    .list('--group <group=role[:patterns]>', "a group's role, and its stack patterns separated by commas");
  withConnectionFlags(set).run(run, async (_args, self) => (await actions()).setProvider(run.cli, self));
  const show = oidc
    .sub('show', 'show the provider, the groups and the command that signs in')
    .value('--format <format>', 'json, or a template such as "{{.issuer}}"');
  withConnectionFlags(show).run(run, async (_args, self) => (await actions()).showProvider(run.cli, self));
  const remove = oidc.sub('rm', 'remove the provider and end all sign-ins').alias('remove');
  withConnectionFlags(remove).run(run, async (_args, self) =>
    (await actions()).removeProvider(run.cli, self),
  );
}
