/** Converts container security settings to and from Docker's format. */
import type { Privileges } from '../../../model/spec.ts';
import { DockerError } from '../errors.ts';
import type { DockerPrivileges } from '../schema.ts';
import { compact, omitEmptyObject, omitZero } from './values.ts';

type SeLinux = NonNullable<Privileges['seLinux']>;
type DockerSeLinux = NonNullable<DockerPrivileges['SELinuxContext']>;
type CredentialSpec = NonNullable<Privileges['credentialSpec']>;
type DockerCredentialSpec = NonNullable<DockerPrivileges['CredentialSpec']>;

export function privilegesToDocker(privileges: Privileges | undefined): DockerPrivileges | undefined {
  if (privileges === undefined) return undefined;
  const { seccomp, appArmor, seLinux = {}, credentialSpec = {} } = privileges;
  return omitEmptyObject(
    compact<DockerPrivileges>({
      CredentialSpec: omitEmptyObject(
        compact<DockerCredentialSpec>({
          Config: omitZero(credentialSpec.config),
          File: omitZero(credentialSpec.file),
          Registry: omitZero(credentialSpec.registry),
        }),
      ),
      SELinuxContext: omitEmptyObject(
        compact<DockerSeLinux>({
          Disable: omitZero(seLinux.disable),
          User: omitZero(seLinux.user),
          Role: omitZero(seLinux.role),
          Type: omitZero(seLinux.type),
          Level: omitZero(seLinux.level),
        }),
      ),
      Seccomp: seccomp === undefined ? undefined : seccompToDocker(seccomp),
      AppArmor: appArmor === undefined ? undefined : { Mode: appArmor },
      NoNewPrivileges: omitZero(privileges.noNewPrivileges),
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
  return omitEmptyObject(
    compact<Privileges>({
      noNewPrivileges: omitZero(privileges.NoNewPrivileges),
      seccomp: seccompFromDocker(privileges.Seccomp),
      appArmor: appArmorFromDocker(omitZero(privileges.AppArmor?.Mode)),
      seLinux: omitEmptyObject(
        compact<SeLinux>({
          disable: omitZero(context.Disable),
          user: omitZero(context.User),
          role: omitZero(context.Role),
          type: omitZero(context.Type),
          level: omitZero(context.Level),
        }),
      ),
      credentialSpec: omitEmptyObject(
        compact<CredentialSpec>({
          config: omitZero(credential.Config),
          file: omitZero(credential.File),
          registry: omitZero(credential.Registry),
        }),
      ),
    }),
  );
}

function seccompFromDocker(options: DockerPrivileges['Seccomp']): Privileges['seccomp'] {
  const mode = omitZero(options?.Mode);
  const profile = omitZero(options?.Profile);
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
