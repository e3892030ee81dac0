/** The mix: an operator who uses a random subset of all settings and actions, and the promises that must hold meanwhile. */
import type { Machines } from '../faults/membership.ts';
import type { Machine, World } from '../world/manager-host.ts';
import type { Container, EngineObserver } from '../world/runtime.ts';
import { describeRun, Ledger, type MixWorld } from './ledger.ts';
import { Operator } from './operator.ts';
import { commits, unfinishedCommits } from './promises/commits.ts';
import { sizedHeartbeat, staleHeartbeat } from './promises/heartbeat.ts';
import { missingCopies, sharedImages } from './promises/images.ts';
import {
  leftOneOffs,
  misreportedPauses,
  oneOffs,
  restartsInPlace,
  slowStarts,
  staysDone,
  unhealthyData,
} from './promises/lifecycle.ts';
import { nameProblems } from './promises/names.ts';
import { neverEmpty } from './promises/never-empty.ts';
import { noTrial } from './promises/no-trial.ts';
import { underived } from './promises/objects.ts';
import { oneWriter } from './promises/one-writer.ts';
import { quotas } from './promises/quotas.ts';
import { reboots } from './promises/reboots.ts';
import { stalePins, staleRecords } from './promises/rejoined.ts';
import { rollouts } from './promises/rollouts.ts';
import { healedState, unsettled } from './promises/settled.ts';
import { stackRestores } from './promises/stack-restores.ts';
import { stops } from './promises/stops.ts';
import { keptRemovals, withheld } from './promises/withheld.ts';
import { VolumeSteps } from '../world/volume-steps.ts';
import { backupContent, keptData } from './promises/data.ts';
import { unfinishedOperations } from './promises/operations.ts';
import { Archive, resolveAddress } from '../world/archive.ts';
import { knownVolumes } from './promises/known-volumes.ts';
import { leftovers } from './promises/leftovers.ts';
import { goodCopies } from './promises/good-copies.ts';
import { recoveredData } from './promises/recovered-data.ts';
import { doubtOf } from '../../../src/manager/state/volume-doubts.ts';
import type { Store, StoreContents } from '../../../src/manager/state/store.ts';
import { replicaIdentities } from './promises/addresses.ts';
import { safeUpdates } from './promises/safe-updates.ts';
import { ownTargets } from './promises/targets.ts';

/** The events under faults, unless a run says otherwise. */
export const MIX_EVENTS = 4_000;

/** Whether only a person can end a doubt: the volume may have moved, or a node that will never report is awaited. */
function awaitsChoice(store: Store, { workers }: Machines): boolean {
  const reasons = store.all('managedVolume').map((one) => doubtOf(store, one)?.reason);
  const [cluster] = store.all('cluster');
  const isGone = (id: string): boolean =>
    store.get('node', id) !== undefined && workers.every(({ nodeId }) => nodeId !== id);
  return (
    reasons.includes('Moved') ||
    (reasons.includes('Unconfirmed') && cluster?.recovery?.absent?.some(isGone) === true)
  );
}

export class Mix {
  readonly ledger: Ledger;
  readonly operator: Operator;
  readonly #steps: VolumeSteps;
  readonly #archive: Archive;
  readonly #machines: () => Machines;

  constructor(world: MixWorld, machines: () => Machines) {
    this.ledger = new Ledger(world);
    this.#steps = new VolumeSteps(world);
    this.#steps.resolve = resolveAddress;
    this.#archive = new Archive(world, { remotes: this.#steps.remotes, state: () => this.ledger.store });
    this.operator = new Operator(this.ledger, machines, this.#archive);
    this.#beginChecks();
    this.#machines = machines;
  }

  /** No machine is left that knows more than the saved state, so every promise holds again. */
  recovered(saved: StoreContents): void {
    const { ledger } = this;
    ledger.hasLostEntries = false;
    for (const record of ledger.records.values()) Object.assign(record, { wasLost: true, isGivenUp: true });
    for (const backup of saved.tables.volumeBackup)
      if (backupContent(this.#steps, backup) === undefined) ledger.expiredBackups.add(backup.id);
    this.#beginChecks();
    ledger.checks.push(recoveredData(ledger, saved));
  }

  #beginChecks(): void {
    this.ledger.checks.length = 0;
    this.ledger.checks.push(
      knownVolumes(this.ledger),
      stackRestores(this.ledger),
      commits(this.ledger, this.operator.repository),
      leftovers(this.ledger),
      replicaIdentities(this.ledger),
      rollouts(this.ledger),
      safeUpdates(this.ledger),
      ownTargets(this.ledger),
      sizedHeartbeat(this.ledger),
      withheld(this.ledger),
      restartsInPlace(this.ledger),
      reboots(this.ledger),
      unhealthyData(this.ledger),
      keptData(this.ledger, this.#steps),
      goodCopies(this.ledger, this.#steps),
      ...[oneWriter, neverEmpty, stops, noTrial, quotas, oneOffs, staysDone, slowStarts, sharedImages].map(
        (check) => check(this.ledger),
      ),
    );
  }

  get hooks(): Pick<World, 'observe' | 'repositories' | 'volumeSteps' | 'archive'> {
    return {
      observe: (machine) => this.#observe(machine),
      archive: (process) => this.#archive.serve(process),
      repositories: (clock) => this.operator.repository.serve(clock),
      volumeSteps: (machine, process) => this.#steps.serve(machine, process),
    };
  }

  /** How long an update may spend on stopping five slots in turn, by the longest grace period so far. */
  get stoppingMs(): number {
    return (
      5 *
      this.ledger.records
        .values()
        .reduce((most, { task }) => Math.max(most, task.spec.container.stopGraceMs), 0)
    );
  }

  /** How long the deployment of a commit may wait for a migration that is running. */
  get migratingMs(): number {
    return (this.ledger.store?.count('attempt') ?? 0) > 0 ? 120_000 : 0;
  }

  /** What the healed cluster has neither reached nor explained yet. */
  problems(steadySinceMs: number): string[] {
    const machines = this.#machines();
    const { state, clock } = machines.leader() ?? {};
    if (!state || !clock) return ['nobody leads'];
    if (state.store.all('volumeOperation').some(({ whole }) => whole?.isMixed)) {
      this.operator.chooseOwner();
      return ['restore: "stack cancel" does not release a partly restored stack'];
    }
    if (awaitsChoice(state.store, machines)) {
      this.operator.chooseOwner();
      return ['data: "volume accept --node" does not end the doubt about an owner'];
    }
    const healed = healedState(this.ledger, state.store, clock.nowMs(), steadySinceMs);
    const problems = [
      ...unfinishedCommits(this.ledger, state.store, this.operator.repository),
      ...leftOneOffs(state.store),
      ...misreportedPauses(this.ledger, state.store),
      ...staleHeartbeat(this.ledger, state.store),
      ...keptRemovals(state.store),
      ...underived(this.ledger, state.store, clock.nowMs()),
      ...unfinishedOperations(this.ledger, state.store, healed),
      ...stalePins(this.ledger, state.store, machines.workers),
      ...staleRecords(this.ledger, state.store, machines.workers),
      ...missingCopies(this.ledger, state.store, machines.workers),
      ...unsettled(this.ledger, state.store, healed),
    ];
    return problems.length > 0 ? problems : nameProblems(this.ledger, state.store, machines.workers);
  }

  #observe(machine: Machine): EngineObserver {
    const { ledger } = this;
    ledger.machines.push(machine);
    const report =
      (event: 'started' | 'stopping') =>
      (container: Container): void => {
        const run = ledger.runOf(machine, container);
        if (run === undefined) return;
        // After a recovery, a task may run on two machines. The end of the earlier run changes nothing.
        const isLatest = event === 'started' || run.record.main === undefined;
        if (isLatest && container.member.id === container.taskId) run.record.main = container;
        ledger.world.note(`engine: ${event} ${describeRun(run)} ${container.pod?.name ?? ''}`);
        for (const check of ledger.checks) check[event]?.(run);
      };
    const removed = (volume: string): void => {
      for (const check of ledger.checks) check.removed?.(machine, volume);
    };
    const settingAside = (volume: string): void => {
      for (const check of ledger.checks) check.settingAside?.(machine, volume);
    };
    return { started: report('started'), stopping: report('stopping'), removed, settingAside };
  }
}
