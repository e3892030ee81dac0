/** What restic needs to reach a repository. Secrets travel in its environment, never in its arguments. */
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { invalidArgument } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-word.ts';
import type { Labels } from '../../../model/meta.ts';
import type { RemoteRepository } from '../../../model/volumes/steps.ts';
import {
  checkTarget,
  CLUSTER_PATH,
  repositoryUrl,
  type TargetAddress,
} from '../../../model/volumes/target.ts';
import { proxyNote, proxyVariables } from '../../../outgoing/proxy.ts';
import { check, EXIT_REFUSED, EXIT_UNAVAILABLE, hostFile, type Needs } from './confine.ts';
import { EXIT_NO_REPOSITORY } from './failures.ts';

/** A repository of the node, which has no other writer. */
export interface LocalRepository {
  readonly directory: string;
  /** Must be random, because it is not stretched. */
  readonly password: string;
}

export type Repository = LocalRepository | RemoteRepository;

/** `recover` also deletes the unfinished files of a killed restic. `source` reads the second repository of a command. */
export type Access = 'read' | 'write' | 'create' | 'recover' | 'source';

/** Where the daemon's environment says that its role's keys are, as on ECS. Otherwise restic asks EC2's service. */
const ROLE_VARIABLES = [
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_AUTHORIZATION_TOKEN',
];
const LINK_LOCAL = '169.254.0.0/16';

const SSH_CONFIG = `BatchMode yes
IdentityFile /ssh/key
IdentitiesOnly yes
UserKnownHostsFile /ssh/known_hosts
StrictHostKeyChecking yes
CheckHostIP no
UpdateHostKeys no
ConnectTimeout 15
ServerAliveInterval 10
LogLevel ERROR
# The key is gone before restic reads a volume, so no link leads to it.
# The shell empties it, because not every rm runs without /proc.
PermitLocalCommand yes
LocalCommand : >/ssh/key; rm /ssh/key 2>&-`;

export function nameOf(repository: Repository): string {
  return 'directory' in repository ? repository.directory : repositoryUrl(repository);
}

/** For errors: the proxy through which the repository is reached, if any. */
export function proxyNoteOf(repository: Repository): string {
  const target = 'url' in repository ? checkTarget(repository.url, repository.credentials) : null;
  if (target?.ok !== true || target.value.kind !== 's3') return '';
  const { endpoint } = target.value;
  const url = URL.parse(endpoint.includes('://') ? endpoint : `https://${endpoint}`);
  return url === null ? '' : proxyNote(url);
}

/** The end of a message about a repository that does not open. */
export function openingAdvice(repository: Repository): string {
  if (!isOverNetwork(repository)) return '';
  const credentials = nameOf(repository).startsWith('sftp:')
    ? 'SSH_KNOWN_HOSTS and SSH_PRIVATE_KEY'
    : 'credentials';
  return `; check the target's address, and its ${credentials}`;
}

export function isOverNetwork(repository: Repository): boolean {
  return 'url' in repository && !repository.url.startsWith('/');
}

export function secretsOf(repository: Repository): string[] {
  const credentials = Object.entries('url' in repository ? repository.credentials : {});
  return [
    repository.password,
    ...credentials.filter(([name]) => /KEY|TOKEN/.test(name)).map(([, value]) => value),
  ];
}

export function repositoryNeeds(repository: Repository, access: Access): Needs[] {
  const [prefix, mountPoint] = access === 'source' ? ['RESTIC_FROM', '/source'] : ['RESTIC', '/repository'];
  const at = (location: string): Needs => ({
    env: { [`${prefix}_REPOSITORY`]: location, [`${prefix}_PASSWORD`]: repository.password },
  });
  if ('directory' in repository)
    return [at(mountPoint), directoryNeeds(resolve(repository.directory), mountPoint, access)];
  const { url, path, credentials } = repository;
  const checked = checkTarget(url, credentials);
  if (!checked.ok) throw invalidArgument(checked.reason);
  if (!path.split('/').every((part) => /^\w[\w.-]*$/.test(part)))
    throw invalidArgument(`invalid path of a repository: ${JSON.stringify(path)}`);
  const address = checked.value;
  const whole = join(address.path, path);
  if (address.kind === 'directory')
    return [
      at(mountPoint),
      presenceNeeds(address.path, access === 'create' && path !== CLUSTER_PATH),
      directoryNeeds(whole, mountPoint, access),
    ];
  const resolver: Needs = {
    mounts: ['/etc/resolv.conf', '/etc/hosts'].filter(existsSync).map((file) => hostFile(file)),
    files: { '/etc/nsswitch.conf': 'passwd: files\nhosts: files dns' },
  };
  return address.kind === 's3'
    ? [at(`s3:${address.endpoint}/${whole}`), resolver, s3Needs(credentials)]
    : [at(`sftp:target:${whole}`), resolver, sftpNeeds(address, credentials)];
}

/** The mount point of a disk that is not mounted looks like an empty target. */
function presenceNeeds(directory: string, needsProof: boolean): Needs {
  const checks = [
    check(`[ -d ${shellQuote(directory)}/. ]`, `this node has no directory ${directory}`, EXIT_UNAVAILABLE),
  ];
  for (let path = directory; path !== '/'; path = dirname(path)) {
    const find = `findmnt --mountpoint ${shellQuote(path)} >/dev/null 2>&1`;
    checks.push(
      check(`! ${find} --fstab || ${find}`, `${path} is in /etc/fstab, but not mounted`, EXIT_UNAVAILABLE),
    );
  }
  // Every target has the cluster's repository from its creation on.
  const proof = `${CLUSTER_PATH}/config`;
  if (needsProof)
    checks.push(
      check(
        `[ -e ${shellQuote(join(directory, proof))} ]`,
        `${directory} has no ${proof} on this node, so it is not the target's storage; mount that there, or create the target again`,
        EXIT_UNAVAILABLE,
      ),
    );
  return { checks };
}

function directoryNeeds(source: string, target: string, access: Access): Needs {
  const path = shellQuote(source);
  // `test` fails alike for a missing file and a broken disk. Only a listing without the name proves the first.
  const requireConfig = `file=${path}/config
    [ -e "$file" ] || {
      until [ -e "\${file%/*}/" ]; do file=\${file%/*}; done
      names=$(ls -a "\${file%/*}/") || exit ${EXIT_UNAVAILABLE}
      printf '%s\\n' "$names" | grep -qxF -e "\${file##*/}" || exit ${EXIT_NO_REPOSITORY}
      ls -L ${path}/config >/dev/null || exit ${EXIT_UNAVAILABLE}
    }`;
  const checks = [access === 'create' ? `mkdir -p ${path} || exit ${EXIT_UNAVAILABLE}` : requireConfig];
  if (access === 'recover') checks.push(`find ${path}/data -type f -name '*-tmp-*' -exec rm -f {} + || :`);
  const mode = access === 'read' || access === 'source' ? 'ro' : 'rw';
  return { checks, mounts: [{ source, target, options: `bind,${mode}` }] };
}

function s3Needs(credentials: Labels): Needs {
  const { CA_CERTIFICATE: _authority, S3_BUCKET_LOOKUP = 'auto', AWS_INSTANCE_ROLE, ...keys } = credentials;
  const env: Record<string, string> = { ...keys, ...proxyVariables(process.env) };
  env['AWS_DEFAULT_REGION'] ??= keys['AWS_REGION'] ?? '';
  if (AWS_INSTANCE_ROLE !== undefined) {
    for (const name of ROLE_VARIABLES) env[name] = process.env[name] ?? '';
    // A proxy would answer with the role of its own machine.
    env['NO_PROXY'] = [env['NO_PROXY'], LINK_LOCAL].filter(Boolean).join();
  }
  // The S3 library retries in silence. restic's own retries can be watched.
  const args = ['--option=s3.retries=1', '--stuck-request-timeout=1m'];
  return { args: [...args, `--option=s3.bucket-lookup=${S3_BUCKET_LOOKUP}`], env };
}

function sftpNeeds({ user, host, port }: TargetAddress & { kind: 'sftp' }, credentials: Labels): Needs {
  return {
    args: ['--option=sftp.command=sh /ssh/connect'],
    checks: [check('command -v ssh >/dev/null', "SFTP needs OpenSSH's client on this node", EXIT_REFUSED)],
    files: {
      '/ssh/config': `HostName ${host.replace(/^\[|\]$/g, '')}\nPort ${port}\nUser ${user}\n${SSH_CONFIG}`,
      // restic can lose the error message of a command that exits at once.
      '/ssh/login': 'ssh -F /ssh/config -s target sftp || { sleep 1; exit 255; }',
      '/ssh/key': credentials['SSH_PRIVATE_KEY'] ?? '',
      '/ssh/known_hosts': credentials['SSH_KNOWN_HOSTS'] ?? '',
    },
  };
}
