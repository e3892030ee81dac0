/**
 * The node's identity in the data directory: ids, addresses and certificate.
 * Invariants: it is written atomically, once the node is a member; only the owner can read the private key; a directory
 * without `identity.json` belongs to no cluster.
 */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../base/durable-files.ts';
import { invalidArgument, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import { dataDirError } from '../data-dir/errors.ts';
import { CLOCK_FILE } from '../../system/steady-clock.ts';
import { decodeKeys, encodeKeys, type KeyLock, rejectNewerKeys, UNLOCKED } from './key-file.ts';

/** Format of `identity.json`. It also covers the certificates, which are plain PEM. */
export const IDENTITY_FORMAT = 1;

/**
 * Where an address came from, and so whether it follows a change.
 * - `own`: it was given as it is, and an interface had it.
 * - `observed`: a manager saw it, and no interface has it.
 */
export type AddressSource =
  { readonly kind: 'own' | 'observed' } | { readonly kind: 'interface' | 'name'; readonly name: string };

/** What `identity.json` holds. */
export interface Identity {
  readonly format: typeof IDENTITY_FORMAT;
  readonly nodeId: string;
  readonly clusterId: string;
  readonly role: 'manager' | 'worker';
  /** Raft member id; 0 for workers. */
  readonly raftId: number;
  /** Set from a worker's promotion until its log exists, so that it starts as a joining member. */
  readonly raftStart?: 'join';
  readonly listen: { readonly host: string; readonly port: number };
  /** How other nodes reach this one. */
  readonly advertise: { readonly host: string; readonly port: number };
  readonly dataPathAddress: string;
  /** Without a source, an address is fixed, and a data path address that equals the advertised one tracks it. */
  readonly sources?: { readonly advertise?: AddressSource; readonly dataPath?: AddressSource };
  /** The advertised address has changed since the node joined. */
  readonly hasMoved?: true;
  /** host:port of managers known when it was written. */
  readonly managers: readonly string[];
}

/** The node's certificate, the root it trusts, and its key, as PEM. */
export interface Credentials {
  readonly rootPem: string;
  readonly certificatePem: string;
  readonly keyPem: string;
}

const files = {
  identity: 'identity.json',
  root: 'ca.crt',
  certificate: 'node.crt',
  key: 'node.key',
} as const;

/** The node's identity, credentials and key lock, as stored in the data directory. */
export interface StoredIdentity {
  readonly identity: Identity;
  readonly credentials: Credentials;
  readonly lock: KeyLock;
}

/** Whether an error of {@link readIdentity} says that the keys are locked. */
export function isLocked(error: unknown): boolean {
  return error instanceof SwarmdError && error.details['isLocked'] === true;
}

/**
 * Reads the identity and credentials in a data directory; null if there are none. Throws:
 * - CORRUPT if they cannot be read;
 * - FAILED_PRECONDITION if they have a newer format, or are locked and no key is given;
 * - INVALID_ARGUMENT if the unlock key is wrong.
 */
export async function readIdentity(
  dataDir: string,
  unlockKey: string | null = null,
): Promise<StoredIdentity | null> {
  let text: string;
  try {
    text = await readFile(join(dataDir, files.identity), 'utf8');
  } catch (error) {
    const code = systemErrorCode(error);
    if (code === 'ENOENT' || code === 'ENOTDIR') return null;
    throw dataDirError(dataDir, error);
  }
  try {
    const identity = parseIdentity(dataDir, text);
    const [rootPem, certificatePem, keyText] = (await Promise.all(
      [files.root, files.certificate, files.key].map((name) => readFile(join(dataDir, name), 'utf8')),
    )) as [string, string, string];
    rejectNewerKeys(join(dataDir, files.key), keyText);
    const keys = decodeKeys(keyText, unlockKey);
    if (keys === 'locked') throw lockedError(dataDir, identity);
    if (keys === 'wrong') throw invalidArgument('swarm could not be unlocked: invalid key provided');
    return { identity, credentials: { rootPem, certificatePem, keyPem: keys.keyPem }, lock: keys.lock };
  } catch (error) {
    if (error instanceof SwarmdError) throw error;
    if (systemErrorCode(error) === 'EACCES') throw dataDirError(dataDir, error);
    throw new SwarmdError(
      'CORRUPT',
      `the identity in ${dataDir} cannot be read (${(error as Error).message}); restore the directory, or run "swarmd leave --force" and join again`,
      { cause: error },
    );
  }
}

function lockedError(dataDir: string, { nodeId }: Identity): SwarmdError {
  return new SwarmdError(
    'FAILED_PRECONDITION',
    `the keys of manager ${nodeId} in ${dataDir} are locked: start it with "swarmd daemon" and give the key to "swarmd swarm unlock"`,
    { details: { isLocked: true } },
  );
}

/** Reads only the identity, which works even if the keys are locked. */
export async function readLockedIdentity(dataDir: string): Promise<Identity> {
  return parseIdentity(dataDir, await readFile(join(dataDir, files.identity), 'utf8'));
}

function parseIdentity(dataDir: string, text: string): Identity {
  const identity = JSON.parse(text) as Identity;
  rejectNewerFormat(join(dataDir, files.identity), identity, IDENTITY_FORMAT);
  const isValid =
    typeof identity === 'object' &&
    identity !== null &&
    identity.format === IDENTITY_FORMAT &&
    typeof identity.nodeId === 'string' &&
    typeof identity.clusterId === 'string' &&
    (identity.role === 'manager' || identity.role === 'worker') &&
    Number.isInteger(identity.raftId) &&
    isEndpoint(identity.listen) &&
    isEndpoint(identity.advertise) &&
    typeof identity.dataPathAddress === 'string' &&
    Array.isArray(identity.managers) &&
    identity.managers.every((address) => typeof address === 'string');
  if (!isValid) throw new Error('identity.json has missing or invalid fields');
  return identity;
}

function isEndpoint(value: unknown): boolean {
  const { host, port } = (value ?? {}) as { host?: unknown; port?: unknown };
  return typeof host === 'string' && Number.isInteger(port);
}

/** Writes the credentials and then the identity, whose presence therefore implies that the rest is complete. */
export async function writeIdentity(
  dataDir: string,
  identity: Identity,
  credentials: Credentials,
  lock: KeyLock = UNLOCKED,
): Promise<void> {
  try {
    await writeFileAtomically(join(dataDir, files.root), credentials.rootPem, 0o644);
    await writeFileAtomically(join(dataDir, files.certificate), credentials.certificatePem, 0o644);
    await writeFileAtomically(join(dataDir, files.key), encodeKeys(credentials.keyPem, lock), 0o600);
    // The other files must be durable before identity.json is.
    await syncDirectory(dataDir);
    await writeFileAtomically(join(dataDir, files.identity), `${JSON.stringify(identity, null, 2)}\n`, 0o600);
    await syncDirectory(dataDir);
  } catch (error) {
    throw dataDirError(dataDir, error);
  }
}

/** Removes the identity and all cluster data from the data directory. The daemon's own options stay. */
export async function removeIdentity(dataDir: string): Promise<void> {
  for (const name of [
    files.identity,
    files.key,
    files.certificate,
    files.root,
    CLOCK_FILE,
    'worker',
    'tasks',
  ]) {
    await rm(join(dataDir, name), { recursive: true, force: true });
  }
  await removeManagerData(dataDir);
}

/** Removes the Raft log and the history. */
export async function removeManagerData(dataDir: string): Promise<void> {
  for (const name of ['raft', 'history', 'samples'])
    await rm(join(dataDir, name), { recursive: true, force: true });
}
