/** What the operator of the mix does with the data of volumes. */
import type { Caller } from '../../../src/model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../src/model/api.ts';
import type { Machines } from '../faults/membership.ts';
import type { Ledger } from './ledger.ts';
import type { Patch } from './recipe.ts';
import { TARGET } from './service-settings.ts';
import { policyOf } from '../../../src/manager/state/managed-volumes.ts';

export const dataActionNames = ['backUp', 'verify', 'restore', 'move', 'cancel', 'loseOwner'] as const;
export type DataActions = Record<(typeof dataActionNames)[number], () => Promise<unknown>>;

interface Means {
  readonly ledger: Ledger;
  readonly machines: () => Machines;
  readonly call: <M extends ApiMethod>(
    method: M,
    params: Patch<ApiParams<M>>,
    caller?: Caller,
  ) => Promise<ApiResult<M>>;
  /** A deployer, or undefined for an admin. */
  readonly anyCaller: () => Caller | undefined;
}

export function dataActions({ ledger, machines, call, anyCaller }: Means): DataActions {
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
  return {
    backUp: () => call('volume.backup', { ...anyVolume(), target: TARGET.id }, anyCaller()),
    verify: () => call('volume.verify', managed(backedUp()), anyCaller()),
    restore: () => {
      const as = dice.chance(250) ? dice.oneOf('common-data', 'c-data', 'spare') : undefined;
      return call(
        'volume.restore',
        { ...managed(backedUp()), as, to: dice.chance(250) ? anyNode() : undefined },
        anyCaller(),
      );
    },
    move: () => relocate('volume.move', { ...anyVolume(), to: anyNode() }),
    cancel: async () => {
      const volume = anyVolume();
      await call('volume.move', { ...volume, to: anyNode() });
      await sleep(10_000);
      await call('volume.cancel', volume);
    },
    // Its daemon stays away for a while, and its unfenced tasks write on.
    loseOwner: async () => {
      const copied = (): string[] =>
        [...(ledger.store?.all('managedVolume') ?? [])].flatMap(({ id, copies }) =>
          copies.length > 0 ? id : [],
        );
      for (let round = 0; round < 10 && copied().length + backedUp().length === 0; round++)
        await sleep(2_000);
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
