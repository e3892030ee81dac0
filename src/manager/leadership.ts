/**
 * Everything that only the leader runs: the control loop, the dispatcher, the autoscaler and Raft membership changes.
 *
 * It is created once the leader has applied all entries committed before its term, and stopped when leadership ends.
 * Nothing here outlives a term; the next leader rebuilds it from the state.
 */
import { timeLimit } from '../base/abort.ts';
import type { Timer } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import { OWN_CALLER } from '../model/access/caller.ts';
import type { NodeId } from '../model/ids.ts';
import type { RaftMember, RaftStatus } from '../raft/types.ts';
import { reapIdentities } from './access/identity-reaper.ts';
import type { CallAs, StackContext } from './calls/context.ts';
import { finishDemotion, keepAsManager } from './cluster/membership/roles.ts';
import { retireForceRemoved, retirements } from './cluster/membership/force-removed.ts';
import { recordingRollbacks, withAudit } from './records/audit/changes.ts';
import { AuditPruner } from './records/audit/pruner.ts';
import { Autoscaler } from './controllers/autoscaling/autoscaler.ts';
import type { ClusterArchive } from './controllers/backup-targets/archive.ts';
import { ClusterSaver } from './controllers/backup-targets/saver.ts';
import { CertificateKeeper } from './controllers/certificates/keeper.ts';
import { acmeOrdering } from './controllers/certificates/ordering.ts';
import { ControlLoop } from './planning/control-loop.ts';
import { managerNodes } from './cluster/dispatcher/core/manager-nodes.ts';
import { notLeading } from './cluster/dispatcher/responses.ts';
import { type DispatcherDependencies, DispatcherServer } from './cluster/dispatcher/server.ts';
import { Following } from './controllers/follow/following.ts';
import type { Repositories } from './calls/repositories.ts';
import { planners } from './planning/planners.ts';
import { FrameworkLeader } from './controllers/frameworks/leader.ts';
import { ImageKeeper } from './controllers/images/keeper.ts';
import { finishRotation } from './api/root-rotation.ts';
import { ClusterAdjuster, type ClusterAdjusterDependencies } from './cluster/membership/cluster-adjuster.ts';
import type { Change } from './state/actions.ts';
import { clusterLevel } from './state/feature-levels.ts';
import type { RpcConnection } from '../rpc/types.ts';
import { KubernetesKeeper } from './controllers/kubernetes/keeper.ts';
import { StackSupervisor } from './controllers/stacks/supervisor.ts';
import { StateChecks } from './cluster/state-checks.ts';
import { takeCheckpoint } from './state/state-machine.ts';
import { type SenderDependencies, WebhookSender } from './controllers/webhooks/sender.ts';
import { VolumeAlerter } from './controllers/volumes/alerter.ts';
import { CanaryAnalyzer } from './controllers/canary/analyzer.ts';
import { VolumeController } from './controllers/volumes/controller.ts';
import type { LogClock } from './state/log-clock.ts';
import type { PlanTime } from './state/planner.ts';
import { TrafficSampler } from './controllers/traffic/sampler.ts';
import { NodeNoter } from './controllers/nodes/noter.ts';
import { reportedLevel } from '../base/feature-level.ts';
import { HostnameReader } from '../compat/controllers/hostname-reader.ts';
import { ProblemKeeper } from './controllers/problems/keeper.ts';
import { Heartbeats } from './controllers/webhooks/heartbeats.ts';

/** The part of the Raft node that the leader uses to confirm its term and to change membership. */
export interface RaftCluster {
  status(): RaftStatus;
  readIndex(signal: AbortSignal): Promise<number>;
  addMember(member: RaftMember, signal: AbortSignal): Promise<void>;
  removeMember(id: number, signal: AbortSignal): Promise<void>;
  /** Resolves once another voter is the leader. */
  transferLeadership(to: number | null, signal: AbortSignal): Promise<void>;
}

export interface LeadershipDependencies
  extends Omit<DispatcherDependencies, 'store'>,
    ClusterAdjusterDependencies {
  readonly raft: RaftCluster;
  readonly withLocks: StackContext['withLocks'];
  readonly alerts: SenderDependencies['alerts'];
  /** The node of this manager. */
  readonly ownNode: NodeId;
  /** Whether a member's removal is in progress. */
  isLeaving(raftId: number): boolean;
  /** @see ControlLoopDependencies */
  readonly logClock: LogClock | null;
  /** @see ControlLoopDependencies */
  readonly tasksPerIteration?: number | undefined;
  readonly repositories?: Repositories;
  readonly callAs?: CallAs;
  readonly readAs: CallAs;
  readonly archive?: ClusterArchive;
}

/** A part of the leader that runs from its construction to the end of the term. */
interface Controller {
  changed?(changes: readonly Change[]): void;
  stop(): Promise<void>;
}

/** Delay before retrying a manager that could not be added. */
const MEMBERSHIP_RETRY_MS = 1_000;
/** Time for one manager to start and catch up before the next one is tried. */
const MEMBERSHIP_ATTEMPT_MS = 10_000;

/** One term of leadership. */
export class Leadership {
  readonly dispatcher: DispatcherServer;
  readonly autoscaler: Autoscaler;
  readonly saver: ClusterSaver | undefined;
  readonly frameworks: FrameworkLeader;
  readonly following: Following;
  readonly problems: ProblemKeeper;
  readonly volumes: VolumeController;
  /** What the leader needs to plan and apply stacks by itself. */
  readonly stacks: StackContext;
  /** The Raft term. */
  readonly term: number;
  readonly #dependencies: LeadershipDependencies;
  readonly #loop: ControlLoop;
  /** They learn of changes in this order, after the dispatcher, and stop in reverse. */
  readonly #controllers: readonly Controller[];
  readonly #abort = new AbortController();
  readonly #unsubscribe: () => void;
  readonly #reaping: Promise<void>;
  #adding: Promise<void> | null = null;
  /** The state changed while managers were being added. */
  #addAgain = false;
  #retry: Timer | null = null;
  /** The last seen Raft membership, as JSON. */
  #membership = '';
  #rotating: Promise<void> | null = null;

  constructor(term: number, dependencies: LeadershipDependencies) {
    this.term = term;
    const { stateMachine } = dependencies;
    const { store } = stateMachine;
    this.#dependencies = dependencies;
    const confirmLeadership = async (signal: AbortSignal): Promise<void> => {
      await dependencies.raft.readIndex(signal);
      // A follower can read too.
      if (dependencies.raft.status().term !== term) throw notLeading();
    };
    const { succession } = dependencies.raft.status();
    const silentLeader = succession?.wasSilent === true ? succession.formerId : undefined;
    this.dispatcher = new DispatcherServer({ ...dependencies, store, confirmLeadership, silentLeader });
    const { proposer, random, clock, withLocks } = dependencies;
    const recording = recordingRollbacks({ view: store, proposer, random, nowMs: () => clock.nowMs() });
    const onPlanned = (index: number): void => this.frameworks.planned(index);
    this.#loop = new ControlLoop({ ...dependencies, proposer: recording, store, planners, onPlanned });
    const connectionOf = (id: NodeId): RpcConnection | null => this.dispatcher.connectionOf(id);
    this.autoscaler = new Autoscaler({ ...dependencies, view: store, connectionOf });
    const sampler = new TrafficSampler({ ...dependencies, view: store, connectionOf });
    const withoutPlanning: StackContext['withoutPlanning'] = (run) => this.#loop.hold(run);
    this.stacks = {
      caller: OWN_CALLER,
      view: store,
      proposer,
      random,
      nowMs: () => clock.nowMs(),
      withLocks,
      withoutPlanning,
    };
    this.frameworks = new FrameworkLeader(this.stacks, dependencies);
    const { repositories, callAs, archive, raft } = dependencies;
    const checkpoint = () => takeCheckpoint(stateMachine, raft.status());
    this.saver = archive && new ClusterSaver(this.stacks, { ...dependencies, archive, checkpoint });
    const planTime = (): PlanTime => this.#loop.time();
    // A forced cluster must record its recovery before it releases a task or continues an operation.
    const isReady = (): boolean => retirements(store, raft.status().expelled).length === 0;
    this.volumes = new VolumeController({
      ...this.stacks,
      isReady,
      clock,
      log: dependencies.log,
      connectionOf,
      planTime,
    });
    const adjuster = new ClusterAdjuster(dependencies);
    this.following = new Following({ ...this.stacks, connectionOf, repositories, callAs }, dependencies);
    this.problems = new ProblemKeeper(this.stacks, {
      ...dependencies,
      raftStatus: () => raft.status(),
      measurements: () => Object.fromEntries(this.autoscaler.views()),
    });
    this.#controllers = [
      this.following,
      new StackSupervisor(this.stacks, dependencies),
      new KubernetesKeeper(this.stacks, dependencies),
      new AuditPruner({ view: store, proposer, clock }),
      new CertificateKeeper({
        ...dependencies,
        view: store,
        ...acmeOrdering(store, clock, dependencies.log),
      }),
      new ImageKeeper({ ...dependencies, view: store, connectionOf }),
      new HostnameReader({ ...dependencies, view: store, connectionOf }),
      new WebhookSender(this.stacks, dependencies),
      new NodeNoter(this.stacks, clock, raft.status()),
      new VolumeAlerter(this.stacks, dependencies),
      this.problems,
      new Heartbeats(this.stacks, {
        ...dependencies,
        confirmLeadership,
        problems: () => this.problems.latest,
      }),
      new CanaryAnalyzer({ ...dependencies, view: store, sampler }),
      this.volumes,
      this.autoscaler,
      adjuster,
      ...(this.saver ? [this.saver] : []),
      new StateChecks({ ...dependencies, store }),
      this.frameworks,
    ];
    this.#reaping = reapIdentities(store, dependencies, this.#abort.signal);
    this.#unsubscribe = stateMachine.subscribe((changes) => {
      // A leader never installs a snapshot; if this manager does, its term has ended.
      if (changes !== null) {
        this.dispatcher.changed(changes);
        for (const controller of this.#controllers) controller.changed?.(changes);
      }
      this.#loop.wake();
      if (changes?.some((change) => change.table === 'node') === true) {
        this.#addManagers();
        this.#finishRotation();
        adjuster.wake();
      }
    });
    if (isReady()) this.#loop.start();
    this.#addManagers();
    this.#finishRotation();
    adjuster.wake();
    dependencies.log.info('leading', { term });
  }

  /**
   * Call when the Raft membership may have changed. A change that an earlier leader began commits with this term's
   * first entry, so it can appear after leadership began: for example a removal whose node is still in the state.
   */
  membershipChanged(): void {
    const membership = JSON.stringify(this.#dependencies.raft.status().members);
    if (membership === this.#membership) return;
    this.#membership = membership;
    this.#addManagers();
  }

  /** Aborts when this term of leadership ends. */
  get ended(): AbortSignal {
    return this.#abort.signal;
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    this.#retry?.cancel();
    this.#unsubscribe();
    for (const controller of this.#controllers.toReversed()) await controller.stop();
    await this.#loop.stop();
    this.#dependencies.stateMachine.store.forgetDerived();
    await this.dispatcher.stop();
    await this.#adding;
    await this.#rotating;
    await this.#reaping;
  }

  /** Completes a root CA rotation once every node has renewed. The next node change retries a failure. */
  #finishRotation(): void {
    if (this.#rotating !== null || this.#abort.signal.aborted) return;
    const { log } = this.#dependencies;
    this.#rotating = finishRotation(withAudit(this.stacks, 'cluster.rotate-root'), this.#abort.signal)
      .then((isDone) => {
        if (isDone) log.info('the root certificate was rotated');
      })
      .catch((error: unknown) => {
        if (this.#abort.signal.aborted) return;
        log.warn('failed to complete the root CA rotation', { error: errorMessage(error) });
      })
      .finally(() => {
        this.#rotating = null;
      });
  }

  /** Adds every manager in the state to the Raft cluster, one at a time. */
  #addManagers(): void {
    if (this.#abort.signal.aborted) return;
    if (this.#adding !== null) {
      this.#addAgain = true;
      return;
    }
    this.#retry?.cancel();
    this.#retry = null;
    this.#adding = this.#addMissing().finally(() => {
      this.#adding = null;
      if (!this.#addAgain) return;
      this.#addAgain = false;
      this.#addManagers();
    });
  }

  /** Never rejects. A manager that does not start delays the others by one attempt at most. */
  async #addMissing(): Promise<void> {
    const { log, clock } = this.#dependencies;
    const tried = new Set<number>();
    await this.#retireForceRemoved();
    for (;;) {
      const missing = this.#missing();
      const next = missing.find((member) => !tried.has(member.id));
      if (this.#abort.signal.aborted) return;
      if (next === undefined) {
        const isDone = await this.#finishDemotions();
        if (this.#abort.signal.aborted) return;
        if (missing.length > 0 || !isDone)
          this.#retry = clock.setTimer(MEMBERSHIP_RETRY_MS, () => this.#addManagers());
        return;
      }
      tried.add(next.id);
      const { nodeId: node, address } = next;
      try {
        log.info('adding manager to the Raft cluster', { node, address });
        await this.#add(next);
      } catch (error) {
        if (this.#abort.signal.aborted) return;
        log.warn('failed to add manager to the Raft cluster', {
          node,
          address,
          error: errorMessage(error),
        });
      }
    }
  }

  async #retireForceRemoved(): Promise<void> {
    const { raft, log } = this.#dependencies;
    try {
      await retireForceRemoved(
        withAudit(this.stacks, 'node.update'),
        raft.status().expelled,
        this.#abort.signal,
      );
      this.#loop.start();
    } catch (error) {
      // Raft refuses to add a force-removed member, and that failure schedules a retry of this too.
      if (!this.#abort.signal.aborted)
        log.warn('failed to demote force-removed managers', { error: errorMessage(error) });
    }
  }

  /** Completes demotions that an earlier leader began: managers whose spec says worker. False if any remains. */
  async #finishDemotions(): Promise<boolean> {
    const { raft, stateMachine, proposer, random, clock, log, isLeaving } = this.#dependencies;
    const { store } = stateMachine;
    let isDone = true;
    for (const node of managerNodes(store)) {
      if (node.manager === undefined) continue;
      if (isLeaving(node.manager.raftId)) {
        // A removal is in progress. If it fails, the member must be added back or its demotion completed.
        isDone = false;
        continue;
      }
      if (node.spec.role === 'manager') continue;
      const context = {
        caller: OWN_CALLER,
        view: store,
        proposer,
        random,
        nowMs: () => clock.nowMs(),
        removeMember: (id: number, signal: AbortSignal) => raft.removeMember(id, signal),
      };
      try {
        // A leader is demoted by its successor.
        if (node.manager.raftId === raft.status().memberId) {
          // The other managers were lost during the demotion, so this one must stay a manager.
          if (!(await this.#transferLeadership()))
            await keepAsManager(withAudit(context, 'node.update'), node.id, this.#abort.signal);
        } else await finishDemotion(context, node.id, this.#abort.signal);
      } catch (error) {
        if (this.#abort.signal.aborted) return false;
        isDone = false;
        log.warn('failed to complete demotion', { node: node.id, error: errorMessage(error) });
      }
    }
    return isDone;
  }

  /** Transfers leadership; false if there is no other voter. */
  async #transferLeadership(): Promise<boolean> {
    const { raft } = this.#dependencies;
    const { members, memberId } = raft.status();
    if (!members.some(({ id, voter }) => voter && id !== memberId)) return false;
    await raft.transferLeadership(null, this.#abort.signal);
    return true;
  }

  async #add(member: RaftMember): Promise<void> {
    const { raft, clock } = this.#dependencies;
    const late = (): Error =>
      new SwarmdError('TIMEOUT', `it did not catch up within ${MEMBERSHIP_ATTEMPT_MS} ms`);
    using attempt = timeLimit(clock, MEMBERSHIP_ATTEMPT_MS, late, this.#abort.signal);
    await raft.addMember(member, attempt.signal);
  }

  /** Managers in the state that are not voters yet, or whose address in the Raft membership is outdated. */
  #missing(): RaftMember[] {
    const { raft, stateMachine, isLeaving } = this.#dependencies;
    const voters = new Map<number, string>();
    for (const { id, address, voter } of raft.status().members) if (voter) voters.set(id, address);
    const missing: RaftMember[] = [];
    const level = clusterLevel(stateMachine.store);
    for (const node of managerNodes(stateMachine.store)) {
      const { id, manager, spec } = node;
      if (
        manager === undefined ||
        spec.role === 'worker' ||
        voters.get(manager.raftId) === manager.address ||
        isLeaving(manager.raftId)
      )
        continue;
      // A node that was downgraded between its promotion and its first start as a manager.
      if (!voters.has(manager.raftId) && reportedLevel(node) < level) continue;
      missing.push({ id: manager.raftId, nodeId: id, address: manager.address, voter: true });
    }
    return missing;
  }
}
