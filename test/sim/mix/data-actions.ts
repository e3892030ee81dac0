/** What the operator of the mix does with the data of volumes. */
import type { Caller } from '../../../src/model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../src/model/api.ts';
import type { Machines } from '../faults/membership.ts';
import { ADDRESSES, type Archive } from '../world/archive.ts';
import type { Ledger } from './ledger.ts';
import type { Patch } from './recipe.ts';
import { DEFAULT_POLICY, STACK, TARGET } from './service-settings.ts';
import { backupsOf, openOperationOf } from '../../../src/manager/state/managed-volumes.ts';
import { hasEnded, holdsTasks, type ManagedVolume } from '../../../src/model/volumes/objects.ts';
import { policyOf } from '../../../src/manager/state/volume-policy.ts';

export const dataActionNames = [
  'backUp',
  'verify',
  'restore',
  'move',
  'cancel',
  'loseOwner',
  'wipe',
  'loseCluster',
  'restoreSnapshot',
  'chooseOwner',
  'dropLeftovers',
  'loseRepository',
  'stackRestore',
  'setDefault',
  'moveTarget',
  'addTargetAgain',
  'restoreElsewhere',
  'inspectBackup',
] as const;
export type DataActions = Record<(typeof dataActionNames)[number], () => Promise<unknown>>;

const VIEWER: Caller = { name: 'guest', role: 'viewer', stacks: null, via: 'socket', from: 'sim' };
const OPERATOR: Caller = { ...VIEWER, name: 'ops', role: 'operator' };

interface Means {
  readonly archive: Archive;
  readonly ledger: Ledger;
  readonly machines: () => Machines;
  readonly call: <M extends ApiMethod>(
    method: M,
    params: Patch<ApiParams<M>>,
    caller?: Caller,
  ) => Promise<ApiResult<M>>;
  /** A deployer, or undefined for an admin. */
  readonly anyCaller: () => Caller | undefined;
  readonly deploy: () => Promise<unknown>;
}

export function dataActions({ archive, ledger, machines, call, anyCaller, deploy }: Means): DataActions {
  const { dice, time, violation } = ledger.world;
  const sleep = (maxMs: number): Promise<void> => time.sleep(dice.below(maxMs), null, 'client');
  const anyNode = (): string | undefined => dice.pick(machines().workers)?.nodeId;
  const anyVolume = (): { name: string; node: string } =>
    dice.pick(
      machines().workers.flatMap(({ nodeId, engine }) =>
        Array.from(engine.volumes.keys(), (name) => ({ name, node: nodeId })),
      ),
    ) ?? { name: 'none', node: 'none' };
  const managed = (ids: readonly string[]): ReturnType<typeof anyVolume> => {
    const volume = ledger.store?.get('managedVolume', dice.pick(ids) ?? '');
    return volume === undefined ? anyVolume() : { name: volume.name, node: volume.nodeId };
  };
  const backedUp = (): string[] =>
    Array.from(ledger.store?.all('volumeBackup') ?? [], ({ volumeId }) => volumeId);
  const relocate = async (
    method: 'volume.move' | 'volume.failover',
    params: Patch<ApiParams<'volume.failover'>>,
  ): Promise<void> => {
    const caller = anyCaller();
    await call(method, params, caller);
    if (caller !== undefined) violation(`data: a deployer may call ${method}`);
  };
  const copied = (): string[] =>
    [...(ledger.store?.all('managedVolume') ?? [])].flatMap(({ id, copies }) =>
      copies.length > 0 ? id : [],
    );
  const until = async (isReached: () => boolean): Promise<void> => {
    for (let round = 0; round < 10 && !isReached(); round++) await sleep(2_000);
  };
  const tryBackup = (volume: ReturnType<typeof anyVolume>): Promise<unknown> =>
    call('volume.backup', { ...volume, target: TARGET.id }).catch(() => {});
  const backUpSome = async (): Promise<void> => {
    await tryBackup(managed(Array.from(ledger.store?.all('managedVolume') ?? [], ({ id }) => id)));
    await until(() => backedUp().length > 0);
  };
  const accept = async (volume: ReturnType<typeof anyVolume>): Promise<void> => {
    const caller = dice.chance(150) ? VIEWER : anyCaller();
    if (caller !== VIEWER) ledger.accepted.add(volume.name);
    const { kind } = await call('volume.accept', volume, caller);
    if (caller === VIEWER) violation('data: a viewer may accept a loss');
    else if (caller !== undefined && kind === 'failover') violation('data: a deployer may choose an owner');
    else if (caller !== undefined) ledger.count('check.deployerAccepts');
  };
  const records = (): readonly ManagedVolume[] => ledger.store?.all('managedVolume') ?? [];
  /** Mostly the node with the newest data. */
  const chooseOwner = async (): Promise<void> => {
    if (ledger.store?.all('volumeOperation').some(({ whole }) => whole?.isMixed))
      await call('stack.cancel', { stack: STACK }).catch(() => {});
    for (const { name, nodeId } of records().filter(({ isUnconfirmed }) => isUnconfirmed)) {
      const holders = machines().workers.filter(({ engine }) => engine.volumes.has(name));
      const current = holders.filter(({ engine }) => !engine.volumes.get(name)?.isOutdated);
      const best = current.find((one) => one.nodeId === nodeId) ?? dice.pick(current);
      const node = dice.chance(800) ? best?.nodeId : dice.oneOf(nodeId, anyNode());
      await accept({ name, node: node ?? nodeId }).catch(() => {});
    }
  };
  /** Its tasks go on without its data, which leaves its copies and backups behind. */
  const giveUp = async ({ id, name, nodeId }: ManagedVolume): Promise<void> => {
    const host = machines().workers.find((one) => one.nodeId === nodeId);
    if (host === undefined || machines().managers.some((one) => one.name === host.name)) return;
    host.reboot();
    await call('node.remove', { ref: nodeId, force: true });
    if (machines().workers.includes(host))
      await machines()
        .replaceWorker(host)
        .catch(() => {});
    if (dice.chance(300)) {
      ledger.removals.add(`data ${name} ${nodeId}`);
      await call('volume.remove', { name, node: nodeId }).catch(() => {});
    }
    for (const lost of host.engine.volumes.keys())
      await ledger.abandoned
        .request(lost, () => call('volume.abandon', { name: lost, node: nodeId }))
        .catch(() => {});
    await until(() => ledger.store?.get('managedVolume', id)?.removed === true);
  };
  let isClusterLost = false;
  return {
    chooseOwner,
    moveTarget: async () => {
      await tryBackup(anyVolume());
      await sleep(2_000);
      const [url, caller] = [dice.oneOf(...ADDRESSES, '/empty'), dice.chance(150) ? OPERATOR : undefined];
      await call('backup-target.update', { name: TARGET.id, url }, caller);
      if (caller !== undefined) violation("archive: an operator may change a target's address");
      if (url === '/empty') violation('archive: an address without the backups is accepted');
      ledger.count('check.targetMoved');
    },
    // Once in a run, so that no later removal takes the listed backups away again.
    addTargetAgain: async () => {
      const { id: name, key } = TARGET;
      const isThere = (): boolean => ledger.store?.get('backupTarget', name) !== undefined;
      await backUpSome();
      await call('backup-target.flush', {});
      if (archive.listed.length === 0 || ledger.removals.has(`target ${name}`)) return;
      ledger.removals.add(`target ${name}`);
      for (let round = 0; round < 5 && isThere(); round++) {
        await call('backup-target.remove', { name, force: true }).catch(() => {});
        await sleep(3_000);
      }
      archive.mayCreate = true;
      for (let round = 0; round < 30 && !isThere(); round++) {
        const url = dice.oneOf(...ADDRESSES);
        const kept = archive.listed.filter(({ id, path, snapshot }) => {
          // The list of the backups is in the cluster's repository.
          const isKept = !archive.isGone && archive.snapshotsAt(url, path)?.includes(snapshot) === true;
          if (!isKept) ledger.expiredBackups.add(id);
          return isKept;
        });
        if (!(await call('backup-target.create', { name, url, key }).catch(() => sleep(3_000)))) continue;
        ledger.count('check.targetAddedAgain');
        for (const { id } of kept)
          if (!ledger.store?.get('volumeBackup', id)) violation(`archive: backup ${id} is not listed again`);
      }
    },
    setDefault: async () => {
      const caller = dice.chance(150) ? OPERATOR : undefined;
      const policy = dice.chance(850) ? { default: true, ...DEFAULT_POLICY } : { default: false };
      await call('backup-target.update', { name: TARGET.id, ...policy }, caller);
      if (caller !== undefined) violation('data: an operator may choose the default target');
    },
    // Once in a run. The snapshot is older than a move, whose source may not have heard of its end.
    restoreSnapshot: async () => {
      await until(() => records().length > 0);
      const [leader, volume] = [machines().leader(), dice.pick(records())];
      const saved = leader?.state?.store.contents();
      if (isClusterLost || !leader || !saved || !volume) return;
      isClusterLost = true;
      const { id, name, nodeId } = volume;
      const isMoving = (): boolean => (ledger.store && openOperationOf(ledger.store, id))?.kind === 'move';
      for (const { nodeId: to } of machines().workers.filter((one) => one.nodeId !== nodeId))
        if (!isMoving()) await call('volume.move', { name, node: nodeId, to }).catch(() => {});
      for (let round = 0; round < 200 && isMoving(); round++) await sleep(200);
      const source = machines().workers.find((one) => one.nodeId === nodeId);
      if (dice.chance(600)) source?.crash();
      await sleep(dice.oneOf(1, 3_000));
      if (!machines().managers.includes(leader)) return;
      await machines()
        .restoreSnapshot(saved, leader)
        .catch((error: unknown) => violation(`recovery: ${String(error)}`));
      source?.start();
      await sleep(30_000);
      await chooseOwner();
    },
    dropLeftovers: async () => {
      if (backedUp().length === 0) await backUpSome();
      const kept = records().filter(({ id }) => [...copied(), ...backedUp()].includes(id));
      const volume = kept.find(({ removed }) => removed) ?? dice.pick(kept);
      if (volume === undefined) return;
      if (!volume.removed && dice.chance(600)) await giveUp(volume);
      const { id, name, nodeId } = volume;
      const [leftovers, caller] = [dice.oneOf('copies', 'backups'), anyCaller() ?? OPERATOR];
      if (caller === OPERATOR) ledger.removals.add(`${leftovers} ${name} ${nodeId}`);
      const before = ledger.store?.get('managedVolume', id);
      await call('volume.remove', { name, node: nodeId, leftovers }, caller);
      if (caller !== OPERATOR) violation('leftovers: a deployer may delete them');
      const after = ledger.store?.get('managedVolume', id);
      if (!before?.removed) ledger.count('check.leftovers.live');
      else if (ledger.store && after?.removed && after.nodeId === nodeId) {
        const left = leftovers === 'copies' ? after.copies : backupsOf(ledger.store, id);
        if (left.length > 0) violation(`leftovers: the ${leftovers} of ${name} are still recorded`);
      }
    },
    // Only an admin's `--new-repository` replaces it, and an acknowledged save is in it.
    loseRepository: async () => {
      if (dice.chance(500)) archive.isGone = true;
      await sleep(5_000);
      const [newRepository, caller] = [dice.chance(600), dice.chance(200) ? OPERATOR : anyCaller()];
      archive.mayCreate ||= newRepository && caller === undefined;
      const [{ isGone }, index] = [archive, ledger.store?.index ?? 0];
      const { clusterBackup } = await call('backup-target.save', { name: TARGET.id, newRepository }, caller);
      if (caller !== undefined) violation(`archive: the role ${caller.role} may save the cluster`);
      if (isGone) ledger.count('check.newRepository');
      const isRewound = isClusterLost || ledger.hasLostEntries;
      if ((archive.saved.get(clusterBackup?.snapshot ?? '') ?? -1) < (isRewound ? 0 : index))
        violation(`archive: an acknowledged save lacks entry ${index}`);
    },
    wipe: async () => {
      if (copied().length + backedUp().length === 0) await backUpSome();
      const id = dice.pick([...copied(), ...backedUp()]) ?? '';
      const volume = managed([id]);
      const host = machines().workers.find(({ nodeId }) => nodeId === volume.node);
      const data = host?.engine.volumes.get(volume.name);
      const open = ledger.store && openOperationOf(ledger.store, id);
      // A switch is judged by comparing the contents at both ends.
      if (!host || !data?.isLocal || (open && holdsTasks(open))) return;
      if (data.wipe === undefined) {
        const kind = dice.oneOf('emptied', 'recreated');
        ledger.world.note(`operator: ${volume.name} on ${host.name} is ${kind}`);
        host.engine.wipeVolume(volume.name, kind);
        for (const check of ledger.checks) check.wiped?.(host, volume.name);
      }
      await sleep(dice.oneOf(500, 6_000));
      if (dice.chance(850)) await tryBackup(volume);
      await until(() => ledger.store?.get('managedVolume', id)?.content?.loss !== undefined);
      await sleep(dice.oneOf(500, 6_000));
      const fitting = copied().includes(id) ? 'failover' : 'restore';
      const answer = dice.oneOf('accept', 'accept', fitting, fitting, 'restore', 'failover', 'none');
      if (answer === 'accept') await accept(volume);
      else if (answer === 'restore') await call('volume.restore', volume, anyCaller());
      else if (answer === 'failover') await relocate('volume.failover', volume);
    },
    // Once in a run. The saved state may be old, and the new machines may have the former ones' names.
    loseCluster: async () => {
      await backUpSome();
      const { state, clock } = machines().leader() ?? {};
      if (isClusterLost || !state || !clock || state.store.count('volumeBackup') === 0) return;
      isClusterLost = true;
      const [saved, backup] = [state.store.contents(), { at: Math.floor(clock.nowMs()), snapshot: 'state' }];
      await sleep(dice.oneOf(1, 10_000));
      await machines()
        .recoverFromBackup(saved, { source: TARGET, target: TARGET.id, backup, images: [], notes: [] })
        .catch((error: unknown) => violation(`recovery: ${String(error)}`));
      const { workers, managers } = ledger.world.draws;
      for (let i = 1; i <= workers; i++) {
        await sleep(3_000);
        await until(() => machines().leader() !== null);
        await machines()
          .addWorker(`${dice.oneOf('w', 'n')}${i}`)
          .catch(() => {});
      }
      if (managers > 1)
        await machines()
          .addManager()
          .catch(() => {});
    },
    backUp: () => call('volume.backup', { ...anyVolume(), target: TARGET.id }, anyCaller()),
    // The restore meets the deployment at any point of its update.
    stackRestore: async () => {
      const stack = STACK;
      const isIdle = (): boolean =>
        !ledger.store?.all('volumeOperation').some((one) => one.whole && !hasEnded(one));
      await call('stack.backup', { stack, target: TARGET.id }, anyCaller()).catch(() => {});
      await until(isIdle);
      await deploy().catch(() => {});
      await sleep(dice.oneOf(1, 5_000));
      await call('stack.restore', { stack, into: dice.chance(200) ? stack : undefined }, anyCaller());
      if (!dice.chance(150)) return;
      await sleep(3_000);
      await call('stack.cancel', { stack });
    },
    verify: async () => {
      if (backedUp().length === 0) await backUpSome();
      await call('volume.verify', managed(backedUp()), anyCaller());
    },
    restore: () => {
      const as = dice.chance(250) ? dice.oneOf('common-data', 'c-data', 'spare') : undefined;
      return call(
        'volume.restore',
        { ...managed(backedUp()), as, to: dice.chance(250) ? anyNode() : undefined },
        anyCaller(),
      );
    },
    restoreElsewhere: async () => {
      if (backedUp().length === 0) await backUpSome();
      const volume = managed(backedUp());
      const to = dice.pick(machines().workers.filter(({ nodeId }) => nodeId !== volume.node))?.nodeId;
      await call('volume.restore', { ...volume, to });
    },
    // Someone looks at old data in a new volume, just as the next backup begins.
    inspectBackup: async () => {
      if (backedUp().length === 0) await backUpSome();
      const volume = managed(backedUp());
      await tryBackup(volume);
      await call('volume.restore', { ...volume, as: `check-${time.events}` });
    },
    move: () => relocate('volume.move', { ...anyVolume(), to: anyNode() }),
    cancel: async () => {
      const volume = anyVolume();
      await call('volume.move', { ...volume, to: anyNode() });
      await sleep(10_000);
      ledger.hasCancelled = true;
      await call('volume.cancel', volume);
    },
    // Its daemon stays away for a while, and its unfenced tasks write on.
    loseOwner: async () => {
      await until(() => copied().length + backedUp().length > 0);
      const volume = managed(copied().length > 0 ? copied() : backedUp());
      const host = machines().workers.find(({ nodeId }) => nodeId === volume.node);
      if (host === undefined || host.isKeptOff) return;
      host.isKeptOff = true;
      host.crash();
      const isDown = (): boolean => ledger.store?.get('node', volume.node)?.status.state === 'down';
      for (let round = 0; round < 30 && !isDown(); round++) await sleep(2_000);
      void sleep(50_000).then(() => {
        host.isKeptOff = false;
        host.start();
      });
      if (ledger.store && policyOf(ledger.store, volume)?.copies?.failover && dice.chance(700)) return;
      if (copied().length === 0 || dice.chance(150)) await call('volume.restore', volume);
      else await relocate('volume.failover', { ...volume, to: dice.chance(150) ? anyNode() : undefined });
    },
  };
}
