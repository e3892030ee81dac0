/**
 * Disk faults that lose acknowledged writes: lying fsyncs, rollbacks, corruption and total loss.
 *
 * Raft cannot survive these without limit, so they are restricted, but no more than necessary:
 * 1. At any time, fewer than half of the voters have a lying, damaged or lost disk.
 * 2. A member that lost acknowledged writes restarts only if that cannot matter: its term and vote are unchanged, and
 *    every lost entry is a normal one that a majority holds without it. Otherwise it is removed and rejoins as a new
 *    member, as an operator would do after losing a disk.
 *
 * Within these limits every invariant holds on every member.
 */
import type { Entry } from '../../../src/raft/core/types.ts';
import { type DiskImage, imageOf, lastIndexOf } from '../world/disk.ts';
import type { FaultKind } from '../draws.ts';
import type { MembershipFaults } from './membership.ts';
import type { ManagerHost, World } from '../world/manager-host.ts';

export type DiskFault = Extract<
  FaultKind,
  'fsync-error' | 'disk-full' | 'disk-hang' | 'fsync-lie' | 'set-back-disk' | 'damage-disk' | 'wipe-disk'
>;

function entryOf(image: DiskImage, index: number): Entry | undefined {
  return image.entries[index - image.compactedIndex - 1];
}

export class DiskFaults {
  readonly #world: World;
  readonly #membership: MembershipFaults;
  readonly #managers: () => readonly ManagerHost[];

  constructor(world: World, membership: MembershipFaults, managers: () => readonly ManagerHost[]) {
    this.#world = world;
    this.#membership = membership;
    this.#managers = managers;
  }

  inject(kind: DiskFault, host: ManagerHost): void {
    const { dice, time } = this.#world;
    const { state } = host.disk;
    switch (kind) {
      case 'fsync-error':
        state.fails = 'fsync';
        return;
      case 'disk-full':
        state.fails = 'full';
        return;
      case 'disk-hang':
        state.hangs = true;
        return;
      case 'fsync-lie':
        if (!this.#membership.mayLose(host)) return;
        host.disk.lie();
        time.after(dice.below(6_000), null, `power cut ${host.name}`, () => host.crash());
        return;
      case 'set-back-disk':
        host.crash();
        this.#setBack(host, host.disk.images.slice(0, -1));
        return;
      case 'damage-disk': {
        host.crash();
        if (host.disk.memory.memberId === null || !this.#membership.mayLose(host)) return;
        const [record, other, bit] = [
          dice.below(1_000) / 1_000,
          dice.below(1_000) / 1_000,
          dice.below(1_000) / 1_000,
        ];
        host.disk.damage = {
          kind: dice.oneOf('bit-flip', 'dropped-record', 'misdirected-write'),
          record,
          other,
          bit,
        };
        return;
      }
      case 'wipe-disk':
        if (this.#membership.mayLose(host)) this.#membership.lose(host, 'its disk is gone');
        return;
    }
  }

  /** A manager's machine lost power. */
  powerLost(host: ManagerHost): void {
    const { disk } = host;
    if (!disk.lies || host.isRetired || host.isLost) return;
    const lied = disk.lied;
    disk.lied = [];
    this.#setBack(host, lied);
  }

  /** Stops all disks from lying. */
  heal(): void {
    for (const { disk } of this.#managers()) disk.lied = [];
  }

  /** Rolls a stopped member's disk back to one of `images`. */
  #setBack(host: ManagerHost, images: readonly DiskImage[]): void {
    const { dice, note } = this.#world;
    const now = imageOf(host.disk.memory);
    const harmless = images.filter((image) => this.#isHarmless(host, image, now));
    const unnoticed = dice.chance(700) ? dice.pick(harmless) : undefined;
    if (unnoticed !== undefined && this.#membership.mayLose(host)) {
      note(
        `${host.name}: disk set back from entry ${lastIndexOf(now)} to ${lastIndexOf(unnoticed)}, unnoticed`,
      );
      host.disk.setBack(unnoticed);
      return;
    }
    if (images.length > 0 && this.#membership.mayLose(host))
      this.#membership.lose(host, 'its disk lost what it confirmed');
  }

  /** Whether no member relies on what the rollback would lose. */
  #isHarmless(host: ManagerHost, image: DiskImage, now: DiskImage): boolean {
    if (image.memberId === null || image.memberId !== now.memberId) return false;
    if (image.hardState.term !== now.hardState.term || image.hardState.vote !== now.hardState.vote)
      return false;
    if (lastIndexOf(image) < now.compactedIndex) return false;
    const from = Math.max(now.compactedIndex, image.compactedIndex);
    for (let index = from + 1; index <= lastIndexOf(now); index++) {
      const entry = entryOf(now, index);
      if (entry === undefined) return false;
      const isKept = entryOf(image, index)?.term === entry.term;
      // Neither a membership change nor its commit may be lost.
      if (entry.kind === 'config' && (!isKept || index > image.hardState.commit)) return false;
      if (!isKept && !this.#isHeldWithout(host, entry)) return false;
    }
    return true;
  }

  #isHeldWithout(host: ManagerHost, { index, term }: Entry): boolean {
    const managers = this.#managers();
    const size = Math.max(managers.length, ...managers.map((each) => each.seen?.members.length ?? 0));
    const holders = managers.filter((each) => {
      if (each === host || each.isLost || each.disk.isDoubtful) return false;
      return entryOf(imageOf(each.disk.memory), index)?.term === term;
    });
    return holders.length > size / 2;
  }
}
