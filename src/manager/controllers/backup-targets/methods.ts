/** The API methods of backup targets. Invariant: only `backup-target.key` returns a secret. */
import { abortable } from '../../../base/abort.ts';
import { counted } from '../../../base/counted.ts';
import {
  errorMessage,
  failedPrecondition,
  hasCode,
  invalidArgument,
  SwarmdError,
} from '../../../base/errors.ts';
import { randomBase36 } from '../../../base/random.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { BackupTargetView, RepositoryAccess } from '../../../model/api/backup-targets.ts';
import { parseCron } from '../../../model/cron.ts';
import { type Labels, NEW_META } from '../../../model/meta.ts';
import { checkFileObjectName } from '../../../model/validation/names.ts';
import type { BackupTarget } from '../../../model/volumes/objects.ts';
import { DEFAULT_RETENTION } from '../../../model/volumes/policy.ts';
import {
  checkTarget,
  parseCredentials,
  S3_SETTINGS,
  repositoryOf,
  repositoryUrl,
} from '../../../model/volumes/target.ts';
import { commit, commitLatest } from '../../calls/commit.ts';
import type { ApiContext, StackContext } from '../../calls/context.ts';
import { findSecret } from '../../calls/lookup.ts';
import { required } from '../../calls/required.ts';
import type { Action } from '../../state/actions.ts';
import {
  backupsOf,
  managedVolumesNamed,
  openOperations,
  servicesWithPolicies,
} from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import type { ClusterSaver } from './saver.ts';
import { unsavedSince } from './schedule.ts';
import { targetConditions } from '../../state/volume-conditions.ts';
import { defaultWarnings, takeOverDefault, withDefault } from './default-target.ts';
import { defaultTarget } from '../../state/volume-policy.ts';
import { claimsWithPolicies } from '../../state/volume-claims.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import { REPAIRED_TEXT } from '../../../model/volumes/checks.ts';
import { clusterSupports, requireLevel } from '../../state/feature-levels.ts';
import { type Catalogue, catalogueOf, inBatches, planListing } from './catalogue.ts';
import { planNewAddress, tryAddress } from './new-address.ts';
import { KEY_LENGTH } from '../volumes/core/adoption.ts';

export interface TargetContext extends ApiContext {
  /** Only on the leader. */
  readonly saver?: ClusterSaver | undefined;
}

const TARGETS_MAX = 16;

function saverOf({ saver }: TargetContext): ClusterSaver {
  if (saver !== undefined) return saver;
  throw new SwarmdError('NO_LEADER', 'this manager is not the leader any more; try again');
}

/** The code UNAVAILABLE would be taken for the loss of the leader, and the call repeated. */
function targetFailed(error: unknown): never {
  throw hasCode(error, 'UNAVAILABLE') ? failedPrecondition(errorMessage(error)) : error;
}

/** restic has no exit code for a missing bucket, so the advice covers the usual mistakes. */
function addressFailed(error: unknown): never {
  if (!(error instanceof SwarmdError) || !['UNAVAILABLE', 'RUNTIME'].includes(error.code)) throw error;
  const advice = 'check the address and the credentials, and that the bucket or directory exists';
  return targetFailed(new SwarmdError(error.code, `${error.message}; ${advice}`, { details: error.details }));
}

function findTarget(view: StateView, name: string): BackupTarget {
  const target = view.get('backupTarget', name);
  if (target !== undefined) return target;
  throw new SwarmdError('NOT_FOUND', `backup target ${name} not found; swarmd backup-target ls lists them`);
}

function inspectTarget({ view }: ApiContext, { name }: { readonly name: string }): BackupTargetView {
  const { key: _key, credentials, ...shown } = findTarget(view, name);
  return { ...shown, credentialNames: Object.keys(credentials) };
}

function credentialsIn(view: StateView, secret: string): Labels {
  const text = Buffer.from(findSecret(view, secret).spec.data, 'base64').toString();
  const credentials = required(parseCredentials(text));
  for (const name of Object.keys(S3_SETTINGS)) if (name in credentials) requireLevel(view, LEVEL_0_4, name);
  return credentials;
}

function withSchedule(target: BackupTarget, schedule: string | undefined): BackupTarget {
  if (schedule === undefined) return target;
  const { cluster, clusterFailure: _failure, ...volumesOnly } = target;
  if (schedule === '') return volumesOnly;
  const cron = parseCron(schedule);
  if (!cron.ok) throw invalidArgument(`invalid schedule: ${cron.reason}`);
  return { ...target, cluster: { schedule, keep: cluster?.keep ?? DEFAULT_RETENTION } };
}

function requireFreeAddress(view: StateView, { id, url }: BackupTarget): void {
  const same = [...view.all('backupTarget')].find((one) => one.id !== id && one.url === url);
  if (same !== undefined) throw new SwarmdError('ALREADY_EXISTS', `backup target ${same.id} is at ${url}`);
}

function requireNew(view: StateView, { id, url, key }: BackupTarget): void {
  const problems: string[] = [];
  checkFileObjectName(id, 'name', problems);
  if (!/^[!-~][ -~]{14,1022}[!-~]$/.test(key))
    problems.push('a key must be one line of 16 to 1024 ASCII characters');
  if (problems[0] !== undefined) throw invalidArgument(problems[0]);
  const same = [...view.all('backupTarget')].find((one) => one.id === id || one.url === url);
  if (same !== undefined)
    throw new SwarmdError('ALREADY_EXISTS', `backup target ${same.id} already exists, at ${same.url}`);
  if (view.count('backupTarget') >= TARGETS_MAX)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `a cluster has at most ${TARGETS_MAX} backup targets; remove one first`,
    );
}

/** Returns the warnings. Not cancellable, since nothing would list the rest. */
async function listEarlierBackups(
  context: TargetContext,
  { id, cluster }: BackupTarget,
  found: readonly PromiseSettledResult<Catalogue>[],
): Promise<string[]> {
  const { view, random, nowMs } = context;
  const catalogues = found.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  for (const batch of catalogues.flatMap(inBatches))
    await commitLatest(
      context,
      () => planListing(view, id, batch, nowMs(), random),
      new AbortController().signal,
    );
  const { backups, volumes } = catalogueOf(view, id);
  const warnings = [
    found.length === 0
      ? 'the target was used before, but has no list of backups. Any that swarmd 0.3 made there stay unlisted: upgrade the cluster that has this target and add it here again, or recover that cluster with "swarmd init --from-backup"'
      : `the target was used before, and lists ${counted(backups.length, 'backup')} of ${counted(volumes.length, 'volume')}; see "swarmd volume ls"`,
    ...found.flatMap((one) =>
      one.status === 'rejected'
        ? `a list of further backups there cannot be read: ${errorMessage(one.reason)}`
        : [],
    ),
  ];
  if (cluster && catalogues.some(({ clusterId }) => view.get('cluster', clusterId) === undefined))
    warnings.push(
      'another cluster has saved itself there too, so a recovery will ask you to choose with --at',
    );
  return warnings;
}

async function createTarget(
  context: TargetContext,
  params: ApiParams<'backup-target.create'>,
  signal: AbortSignal,
): Promise<ApiResult<'backup-target.create'>> {
  const { view, random } = context;
  const { name, key = randomBase36(random, KEY_LENGTH), clusterSchedule = '@daily' } = params;
  const credentials = params.credentials === undefined ? {} : credentialsIn(view, params.credentials);
  const { kind } = required(checkTarget(params.url, credentials));
  const url = params.url.replace(/\/$/, '');
  const plain = withSchedule({ id: name, meta: NEW_META, url, key, credentials }, clusterSchedule);
  const object = withDefault(view, plain, params, context.nowMs());
  requireNew(view, object);
  const wasUsed = await saverOf(context).archive.open(object, signal).catch(addressFailed);
  const isListed = wasUsed && clusterSupports(view, 'recoveryOrigins');
  const found = isListed
    ? await saverOf(context).archive.readCatalogues(object, signal).catch(targetFailed)
    : [];
  signal.throwIfAborted();
  const warnings = defaultWarnings(view, object);
  const build = (): Action[] => {
    requireNew(view, object);
    return [{ kind: 'create', table: 'backupTarget', object }, ...takeOverDefault(view, object)];
  };
  // Not cancellable: nothing else has the key of the new repository.
  await commitLatest(context, build, new AbortController().signal);
  if (kind === 'directory')
    warnings.push(
      `${url} must be shared storage that every node mounts at this path; on a node's own disk, backups are lost with that node`,
    );
  if (isListed) warnings.push(...(await listEarlierBackups(context, object, found)));
  else if (wasUsed)
    warnings.push(
      'the target was used before. Its earlier backups stay, but this cluster does not list them; "swarmd init --from-backup" brings them back',
    );
  return { ...inspectTarget(context, params), warnings };
}

async function updateTarget(
  context: TargetContext,
  { name, url: given, credentials: secret, clusterSchedule, ...settings }: ApiParams<'backup-target.update'>,
  signal: AbortSignal,
): Promise<ApiResult<'backup-target.update'>> {
  const { view } = context;
  const [before, url] = [findTarget(view, name), given?.replace(/\/$/, '')];
  const kept = url?.startsWith('/') ? {} : undefined;
  const credentials = secret === undefined ? kept : credentialsIn(view, secret);
  const updated = (): BackupTarget => ({
    ...withDefault(view, withSchedule(findTarget(view, name), clusterSchedule), settings, context.nowMs()),
    ...(credentials && { credentials, rotatedAt: context.nowMs() }),
    ...(url !== undefined && { url, rotatedAt: context.nowMs() }),
  });
  let found: ReadonlySet<string> | undefined;
  if ((url ?? credentials) !== undefined) {
    const [after, { archive }] = [updated(), saverOf(context)];
    required(checkTarget(after.url, after.credentials));
    requireFreeAddress(view, after);
    if (url === undefined) await archive.open(after, signal).catch(addressFailed);
    else found = await tryAddress(view, archive, [before, after], signal).catch(addressFailed);
  }
  let losses: readonly string[] = [];
  const build = (): Action[] => {
    const object = updated();
    if (found) requireFreeAddress(view, object);
    const moved = found && planNewAddress(view, object, found, context.nowMs());
    losses = moved?.warnings ?? [];
    return [
      { kind: 'update', table: 'backupTarget', object, expect: object.meta.version },
      ...takeOverDefault(view, object),
      ...(moved?.actions ?? []),
    ];
  };
  const warnings = defaultWarnings(view, updated());
  await commitLatest(context, build, signal);
  return { ...inspectTarget(context, { name }), warnings: [...warnings, ...losses] };
}

/** Throws its refusals. */
function planRemoval(view: StateView, { name, force = false }: ApiParams<'backup-target.remove'>): Action[] {
  const { id, cluster, clusterBackup } = findTarget(view, name);
  if (defaultTarget(view)?.id === id)
    throw failedPrecondition(
      `backup target ${id} is the default; make another the default, or run "swarmd backup-target update ${id} --no-default"`,
    );
  const users = servicesWithPolicies(view)
    .filter(({ spec }) => spec.volumePolicies?.some(({ backup }) => backup?.to === id))
    .map(({ spec }) => spec.name);
  if (users.length > 0)
    throw failedPrecondition(
      `backup target ${id} is in use by ${users.sort().join(', ')}; change x-backup first`,
    );
  const claim = claimsWithPolicies(view).find(({ policy }) => policy?.backup?.to === id);
  if (claim !== undefined)
    throw failedPrecondition(
      `backup target ${id} is in use by the claim ${claim.name} of stack ${claim.stack}; change its annotation swarmd.backup, or remove its volume`,
    );
  const backups = [...view.all('volumeBackup')].filter(({ target }) => target === id);
  const volumeIds = new Set(backups.map(({ volumeId }) => volumeId));
  const running = openOperations(view).find(
    ({ target, volumes }) =>
      target === id ||
      volumes.some(
        (one) => volumeIds.has(one.id) || view.get('volumeBackup', one.backupId ?? '')?.target === id,
      ),
  );
  if (running !== undefined)
    throw failedPrecondition(
      `the ${running.kind} of volume ${running.volumes[0]?.name} may need backup target ${id}; wait for it, or cancel it`,
    );
  const held = [
    ...(backups.length > 0 ? [`${counted(backups.length, 'backup')} of volumes`] : []),
    // A save reaches the target before its record.
    ...((cluster ?? clusterBackup) ? ['backups of the cluster'] : []),
  ];
  if (held.length > 0 && !force)
    throw failedPrecondition(
      `backup target ${id} has ${held.join(' and ')}, which nothing can read without its key; keep what "swarmd backup-target key ${id}" prints, then repeat with --force`,
    );
  const forgotten = backups.map(
    (one): Action => ({ kind: 'delete', table: 'volumeBackup', id: one.id, expect: null }),
  );
  return [{ kind: 'delete', table: 'backupTarget', id, expect: null }, ...forgotten];
}

async function removeTarget(
  context: TargetContext & Pick<StackContext, 'withLocks'>,
  params: ApiParams<'backup-target.remove'>,
  signal: AbortSignal,
): Promise<ApiResult<'backup-target.remove'>> {
  const { view, saver } = context;
  // A refusal does not wait for the target.
  planRemoval(view, params);
  const failure = await saver
    ?.completeList(findTarget(view, params.name), signal)
    .then(() => undefined, errorMessage);
  await context.withLocks('all', async () => {
    if (signal.aborted)
      throw new SwarmdError('CANCELLED', 'the call was cancelled before the change was made');
    await commit(context, planRemoval(view, params), signal);
  });
  if (failure === undefined) return null;
  return { warnings: [`if ${params.name} is added again, it may not list its newest backups: ${failure}`] };
}

function revealKey(
  { view }: ApiContext,
  { name, volume }: ApiParams<'backup-target.key'>,
): ApiResult<'backup-target.key'> {
  const target = findTarget(view, name);
  if (volume === undefined) return { key: target.key };
  const byPath = new Map<string, RepositoryAccess>();
  for (const { id, hostname } of managedVolumesNamed(view, volume)) {
    for (const { path, snapshot, at, verified, target: place } of backupsOf(view, id)) {
      if (place !== name || byPath.has(path) || verified?.error) continue;
      const remote = repositoryOf(target, path);
      byPath.set(path, {
        repository: repositoryUrl(remote),
        password: remote.password,
        hostname,
        snapshot,
        at,
      });
    }
  }
  if (byPath.size === 0)
    throw new SwarmdError('NOT_FOUND', `backup target ${name} has no intact backup of volume ${volume}`);
  return { repositories: [...byPath.values()].sort((a, b) => a.at - b.at) };
}

async function saveCluster(
  context: TargetContext,
  params: ApiParams<'backup-target.save'>,
  signal: AbortSignal,
): Promise<ApiResult<'backup-target.save'>> {
  const [stored, saver] = [findTarget(context.view, params.name), saverOf(context)];
  // Only on request: a disk that is not mounted has no repository either.
  if (params.newRepository === true) await saver.archive.open(stored, signal).catch(targetFailed);
  await abortable(signal, () => saver.save(stored.id, { verifies: true })).catch(targetFailed);
  const target = inspectTarget(context, params);
  if (target.clusterVerified?.error)
    throw failedPrecondition(
      `the cluster was saved, but the verification failed: ${target.clusterVerified.error}`,
    );
  const missing = target.clusterBackup?.missingImages ?? [];
  const warnings = missing.map((name) => `image ${name} was left out: no node provided it`);
  if (target.clusterRepairedAt !== stored.clusterRepairedAt) warnings.push(REPAIRED_TEXT);
  return { ...target, warnings };
}

async function flush(
  context: TargetContext,
  _params: unknown,
  signal: AbortSignal,
): Promise<ApiResult<'backup-target.flush'>> {
  const { view } = context;
  const [last] = [...view.all('volumeBackup')].sort((a, b) => b.meta.createdAt - a.meta.createdAt);
  const targets = [...view.all('backupTarget')].filter(({ cluster }) => cluster !== undefined);
  // The saver logs a failure, and tries again.
  if (last !== undefined && !targets.some(({ id }) => id === last.target))
    await abortable(signal, async () => await context.saver?.saveCatalogue(last.target).catch(() => {}));
  if (targets.length === 0)
    return {
      warnings: [
        "no target takes the cluster's state, so a new cluster could restore this backup, but no service or secret",
      ],
    };
  const saves = targets
    .filter((target) => unsavedSince(view, target) < Infinity)
    .map(({ id }) =>
      saverOf(context)
        .save(id)
        .then(
          () => [],
          (error: unknown) => [
            `a recovery from ${id} would not find this backup yet, because the cluster was not saved: ${errorMessage(error)}`,
          ],
        ),
    );
  const warnings = (await abortable(signal, () => Promise.all(saves))).flat();
  const names = targets.map(({ id }) => id);
  if (last !== undefined && !names.includes(last.target))
    warnings.push(`${last.target} takes volumes only, so a recovery also needs ${names.join(' or ')}`);
  return { warnings };
}

function listTargets(context: ApiContext): ApiResult<'backup-target.list'> {
  return Array.from(context.view.all('backupTarget'), (target) => {
    const [{ id }, conditions] = [target, targetConditions(target, context.nowMs())];
    const shown =
      context.caller.role === 'admin'
        ? inspectTarget(context, { name: id })
        : { id, ...(target.default && { default: target.default }) };
    return { ...shown, ...(conditions.length > 0 && { conditions }) };
  });
}

export const backupTargetHandlers = {
  'backup-target.create': { run: createTarget, visibility: 'closed' },
  'backup-target.update': { run: updateTarget, visibility: 'closed' },
  'backup-target.save': { run: saveCluster, visibility: 'closed' },
  'backup-target.flush': { run: flush, visibility: 'public' },
  'backup-target.list': { run: listTargets, visibility: 'public' },
  'backup-target.inspect': { run: inspectTarget, visibility: 'closed' },
  'backup-target.key': { run: revealKey, visibility: 'closed' },
  'backup-target.remove': { run: removeTarget, visibility: 'closed', repeated: null },
} as const;
