/** Converts container security settings to and from Docker's format. */
import type { Privileges } from '../../../model/spec.ts';
import { DockerError } from '../errors.ts';
import type { DockerPrivileges } from '../schema.ts';
import { compact, filled, given } from './values.ts';

type SeLinux = NonNullable<Privileges['seLinux']>;
type DockerSeLinux = NonNullable<DockerPrivileges['SELinuxContext']>;
type CredentialSpec = NonNullable<Privileges['credentialSpec']>;
type DockerCredentialSpec = NonNullable<DockerPrivileges['CredentialSpec']>;

export function privilegesToDocker(privileges: Privileges | undefined): DockerPrivileges | undefined {
  if (privileges === undefined) return undefined;
  const { seccomp, appArmor, seLinux = {}, credentialSpec = {} } = privileges;
  return filled(
    compact<DockerPrivileges>({
      CredentialSpec: filled(
        compact<DockerCredentialSpec>({
          Config: given(credentialSpec.config),
          File: given(credentialSpec.file),
          Registry: given(credentialSpec.registry),
        }),
      ),
      SELinuxContext: filled(
        compact<DockerSeLinux>({
          Disable: given(seLinux.disable),
          User: given(seLinux.user),
          Role: given(seLinux.role),
          Type: given(seLinux.type),
          Level: given(seLinux.level),
        }),
      ),
      Seccomp: seccomp === undefined ? undefined : seccompToDocker(seccomp),
      AppArmor: appArmor === undefined ? undefined : { Mode: appArmor },
      NoNewPrivileges: given(privileges.noNewPrivileges),
    }),
  );
}

function seccompToDocker(seccomp: NonNullable<Privileges['seccomp']>): DockerPrivileges['Seccomp'] {
  if (seccomp.profile === undefined) return { Mode: seccomp.mode };
  return { Mode: seccomp.mode, Profile: Buffer.from(seccomp.profile).toString('base64') };
}

export function privilegesFromDocker(privileges: DockerPrivileges | undefined): Privileges | undefined {
  if (privileges === undefined) return undefined;
  const { SELinuxContext: context = {}, CredentialSpec: credential = {} } = privileges;
  return filled(
    compact<Privileges>({
      noNewPrivileges: given(privileges.NoNewPrivileges),
      seccomp: seccompFromDocker(privileges.Seccomp),
      appArmor: appArmorFromDocker(given(privileges.AppArmor?.Mode)),
      seLinux: filled(
        compact<SeLinux>({
          disable: given(context.Disable),
          user: given(context.User),
          role: given(context.Role),
          type: given(context.Type),
          level: given(context.Level),
        }),
      ),
      credentialSpec: filled(
        compact<CredentialSpec>({
          config: given(credential.Config),
          file: given(credential.File),
          registry: given(credential.Registry),
        }),
      ),
    }),
  );
}

function seccompFromDocker(options: DockerPrivileges['Seccomp']): Privileges['seccomp'] {
  const mode = given(options?.Mode);
  const profile = given(options?.Profile);
  if (mode === undefined && profile === undefined) return undefined;
  if (mode === 'custom' && profile !== undefined)
    return { mode, profile: Buffer.from(profile, 'base64').toString('utf8') };
  if (mode === 'custom') {
    throw new DockerError(400, 'seccomp mode is custom, but no seccomp profile was provided');
  }
  if (profile !== undefined) {
    throw new DockerError(400, `seccomp mode is not custom, but a seccomp profile was provided`);
  }
  if (mode === 'default' || mode === 'unconfined') return { mode };
  throw new DockerError(400, `unknown seccomp mode: ${mode}`);
}

function appArmorFromDocker(mode: string | undefined): Privileges['appArmor'] {
  if (mode === undefined || mode === 'default' || mode === 'disabled') return mode;
  throw new DockerError(400, `unknown AppArmor mode: ${mode}`);
}
