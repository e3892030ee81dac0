/**
 * The addresses and credentials of backup targets, and the repositories below them.
 * Invariant: a refusal repeats no part of its input that could be a secret.
 */
import { Buffer } from 'node:buffer';
import { createHmac } from 'node:crypto';
import { normalize } from 'node:path/posix';
import { ok, type Result, refuse } from '../../base/result.ts';
import type { Labels } from '../meta.ts';
import type { BackupTarget, ManagedVolume } from './objects.ts';
import type { RemoteRepository } from './steps.ts';

/** `path` has no trailing slash. That of S3 starts with the bucket. */
export type TargetAddress = { readonly path: string } & (
  | { readonly kind: 'directory' }
  | { readonly kind: 's3'; readonly endpoint: string }
  | { readonly kind: 'sftp'; readonly user: string; readonly host: string; readonly port: number }
);

/** Where a cluster is recovered from. */
export interface BackupSource extends Pick<BackupTarget, 'url' | 'key' | 'credentials'> {
  /** Later backups are ignored. */
  readonly untilMs?: number;
}

const HOST = String.raw`(?<host>\w[\w.-]*|\[[\da-fA-F:.]+\])`;
const PORT = String.raw`(?::(?<port>\d+))?`;
const USER = String.raw`(?<user>\w[\w.-]*)`;
const S3 = new RegExp(String.raw`^s3:(?<endpoint>(?:https?://)?${HOST}${PORT})/(?<path>\w[\w.+=/-]*)$`);
const SFTP = new RegExp(`^sftp:${USER}@${HOST}:(?<path>.+)$`);
const SFTP_WITH_PORT = new RegExp(`^sftp://${USER}@${HOST}${PORT}/(?<path>[^%?#]+)$`);

export function parseTargetUrl(url: string): Result<TargetAddress> {
  const parts = (S3.exec(url) ?? SFTP.exec(url) ?? SFTP_WITH_PORT.exec(url))?.groups;
  if (/\p{Cc}/u.test(url) || (parts === undefined && !url.startsWith('/')))
    return refuse(
      'a backup target must be s3:ENDPOINT/BUCKET[/PATH], sftp:USER@HOST:/PATH, sftp://USER@HOST:PORT//PATH or an absolute directory, without a password',
    );
  const { endpoint, user, host = '', port = '22', path: given = url } = parts ?? {};
  const path = normalize(given).replace(/\/$/, '');
  if (path === '' || given.split('/').includes('..'))
    return refuse("the path of a backup target must not be '/' or contain '..'");
  if (Number(port) < 1 || Number(port) > 65_535)
    return refuse('the port of a backup target must be from 1 to 65535');
  if (endpoint !== undefined) return ok({ kind: 's3', endpoint, path });
  if (user !== undefined) return ok({ kind: 'sftp', user, host, port: Number(port), path });
  return ok({ kind: 'directory', path });
}

/** The lines of an S3 target's credentials that are settings, with their values. They need feature level 9. */
export const S3_SETTINGS: Readonly<Record<string, readonly string[]>> = {
  AWS_INSTANCE_ROLE: ['true'],
  S3_BUCKET_LOOKUP: ['auto', 'dns', 'path'],
};

/** Without keys, restic uses the identity of whichever machine it runs on, so a target must ask for that. */
const CREDENTIALS: Record<TargetAddress['kind'], Record<'required' | 'optional', readonly string[]>> = {
  directory: { required: [], optional: [] },
  s3: {
    required: ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'],
    optional: [
      'AWS_SESSION_TOKEN',
      'AWS_DEFAULT_REGION',
      'AWS_REGION',
      'CA_CERTIFICATE',
      ...Object.keys(S3_SETTINGS),
    ],
  },
  sftp: { required: ['SSH_PRIVATE_KEY', 'SSH_KNOWN_HOSTS'], optional: [] },
};
const NAMES = Object.values(CREDENTIALS).flatMap(({ required, optional }) => [...required, ...optional]);
const CREDENTIAL_BYTES_MAX = 65_536;

/** Reads `KEY=VALUE` lines. A value may span lines if it is in quotes or a PEM block. */
export function parseCredentials(input: string): Result<Labels> {
  const text = `${input.replace(/^\uFEFF/, '').replaceAll('\r\n', '\n')}\n`;
  const entry =
    /[ \t]*(?:#.*|(?:export )?(\w+)=(?:"([^"]*)"[ \t]*|'([^']*)'[ \t]*|(-----BEGIN [^-]+-----[^-]+-----END .*|(?!["']).*)))?\n/y;
  const credentials: Record<string, string> = {};
  while (entry.lastIndex < text.length) {
    const start = entry.lastIndex;
    const [whole, name, ...values] = entry.exec(text) ?? [];
    if (whole !== undefined && name === undefined) continue;
    if (name === undefined || !NAMES.includes(name)) {
      const line = text.slice(0, start).split('\n').length;
      return refuse(
        `line ${line} of the credentials must be KEY=VALUE with one of ${NAMES.join(', ')}; put a value of several lines in quotes`,
      );
    }
    if (name in credentials) return refuse(`the credentials have ${name} twice`);
    credentials[name] = values.join('').trim();
  }
  return ok(credentials);
}

/** The address of a target, if its credentials suit it. */
export function checkTarget(url: string, credentials: Labels): Result<TargetAddress> {
  const address = parseTargetUrl(url);
  if (!address.ok) return address;
  const { kind } = address.value;
  const { required, optional } = CREDENTIALS[kind];
  const allowed = [...required, ...optional];
  const missing = required.filter((name) => !credentials[name]);
  const hasRole = kind === 's3' && 'AWS_INSTANCE_ROLE' in credentials;
  if (hasRole && missing.length < required.length)
    return refuse('an s3 target takes either keys or AWS_INSTANCE_ROLE');
  if (!hasRole && missing.length > 0)
    return refuse(`an ${kind} target needs the credentials ${missing.join(' and ')}`);
  for (const [name, value] of Object.entries(credentials)) {
    if (kind === 'directory') return refuse('a directory takes no credentials');
    if (!allowed.includes(name))
      return refuse(`an ${kind} target takes only the credentials ${allowed.join(', ')}`);
    if (S3_SETTINGS[name]?.includes(value) === false)
      return refuse(`${name} must be ${S3_SETTINGS[name].join(' or ')}`);
    if (value.includes('\0') || Buffer.byteLength(value) > CREDENTIAL_BYTES_MAX)
      return refuse(`the credential ${name} must be text of at most ${CREDENTIAL_BYTES_MAX} bytes`);
  }
  return address;
}

/** The path of the cluster's own repository below a target. */
export const CLUSTER_PATH = 'cluster';

/** The path below a target to which a volume's backups go now. */
export function volumePath(volume: Pick<ManagedVolume, 'id' | 'name' | 'backupEpoch'>): string {
  return `volumes/${volume.name}/${volume.id}-${volume.backupEpoch}`;
}

/** A volume's password is what `printf %s PATH | openssl dgst -sha256 -hmac KEY` prints. */
export function repositoryOf(
  { url, key, credentials }: Pick<BackupTarget, 'url' | 'key' | 'credentials'>,
  path: string,
): RemoteRepository {
  const password = path === CLUSTER_PATH ? key : createHmac('sha256', key).update(path).digest('hex');
  return { url, path, password, credentials };
}

/** What `restic --repo` takes. */
export function repositoryUrl({ url, path }: Pick<RemoteRepository, 'url' | 'path'>): string {
  return `${url.replace(/\/+$/, '')}/${path}`;
}
