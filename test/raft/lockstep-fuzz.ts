/**
 * Random calls on pairs of cores, for what the driver never does: joint configurations, lease reads, forwarded
 * proposals, synchronous storage and tiny limits. `node test/raft/lockstep-fuzz.ts [seeds]`.
 */
import { randomBelow, seededRandom } from '../../src/base/random.ts';
import { type CoreConfig, coreDefaults } from '../../src/raft/core/config.ts';
import { configChangeOf } from '../../src/raft/core/config-codec.ts';
import type { RaftCore } from '../../src/raft/core/node.ts';
import { StableLog } from '../../src/raft/core/stable-log.ts';
import {
  EMPTY_BYTES,
  EMPTY_CONFIG,
  type Entry,
  type Message,
  type Snapshot,
} from '../../src/raft/core/types.ts';
import { RaftCore as Pair } from './lockstep.ts';

const seen = new Map<string, number>();
const count = (what: string): void => void seen.set(what, (seen.get(what) ?? 0) + 1);

function run(seed: number): void {
  const random = seededRandom(seed);
  const draw = (bound: number): number => randomBelow(random, bound);
  const coin = (): boolean => draw(2) === 0;
  const checkQuorum = coin();
  const options: Omit<CoreConfig, 'id'> = {
    ...coreDefaults,
    electionTicks: 4 + draw(8),
    heartbeatTicks: 1 + draw(2),
    preVote: coin(),
    checkQuorum,
    stepDownOnRemoval: coin(),
    shareCommitInElections: coin(),
    quietHeartbeats: coin(),
    readOnly: checkQuorum && coin() ? 'lease' : 'safe',
    asyncStorage: coin(),
    disableProposalForwarding: coin(),
    maxMessageBytes: 1 + draw(150),
    maxInflightMessages: 1 + draw(5),
    maxInflightBytes: coin() ? 0 : 150,
    maxUncommittedBytes: 50 + draw(500),
    maxApplyingBytes: 1 + draw(300),
    tracer: draw(4) === 0 ? () => {} : null,
  };
  const initial = {
    hardState: { term: 0, vote: 0, commit: 0 },
    config: { ...EMPTY_CONFIG, voters: [1, 2, 3] },
  };
  const nodes = [1, 2, 3, 4, 5].map((id) => {
    const stable = StableLog.empty();
    const core = new Pair({ ...options, id }, stable, initial, random) as unknown as RaftCore;
    return { core, stable, writes: [] as Message[], applies: [] as Message[], applied: 0 };
  });
  type Node = (typeof nodes)[number];
  const wire: Message[] = [];
  const write = (node: Node, entries: readonly Entry[], snapshot: Snapshot | null): void => {
    if (snapshot !== null) node.stable.install(snapshot);
    node.applied = Math.max(node.applied, snapshot?.index ?? 0);
    node.stable.append(entries);
  };
  const apply = (node: Node, entries: readonly Entry[]): void => {
    for (const { index, kind, data } of entries) {
      if (index <= Math.max(node.applied, node.core.state.log.pendingSnapshot?.index ?? 0)) continue;
      node.applied = index;
      if (kind === 'config' && node.core.applyConfigChange(configChangeOf(data)).votersOutgoing.length > 0)
        count('joint');
    }
  };
  const work = (node: Node, queue: Message[]): void => {
    const request = queue.shift();
    if (request === undefined) return;
    if (queue === node.writes) write(node, request.entries, request.snapshot);
    else apply(node, request.entries);
    for (const each of request.responses)
      each.to === node.core.state.id ? node.core.receive(each) : wire.push(each);
  };
  for (let step = 0; step < 5_000; step++) {
    const node = nodes[draw(5)] as Node;
    const { core, stable } = node;
    const dice = draw(1000);
    if (dice < 350) {
      for (const sent of wire.splice(draw(8) === 0 ? draw(wire.length + 1) : 0, 1 + draw(3))) {
        if (draw(30) === 0) wire.push(sent);
        if (draw(sent.to === 1 + (Math.floor(step / 700) % 5) ? 2 : 30) === 0) continue;
        count(sent.type + (sent.reject ? ' (reject)' : ''));
        nodes[sent.to - 1]?.core.receive(sent);
      }
    } else if (dice < 620) {
      if (!core.hasReady()) continue;
      const ready = core.ready();
      core.takeNotes();
      for (const each of ready.messages)
        (each.to === -1 ? node.writes : each.to === -2 ? node.applies : wire).push(each);
      if (options.asyncStorage) continue;
      write(node, ready.entries, ready.snapshot);
      apply(node, ready.committedEntries);
      core.advance();
    } else if (dice < 790) work(node, node.writes);
    else if (dice < 860) work(node, node.applies);
    else if (dice < 915) core.tick();
    else if (dice < 950) core.propose(Array.from({ length: 1 + draw(3) }, () => new Uint8Array(draw(60))));
    else if (dice < 965) core.readIndex(step + 1);
    else if (dice < 975) {
      const kinds = ['add-voter', 'add-voter', 'add-learner', 'remove', 'update'] as const;
      const steps = Array.from({ length: draw(4) }, () => ({
        kind: kinds[draw(5)] ?? 'update',
        id: draw(6),
      }));
      const transition = (['auto', 'auto', 'joint-implicit', 'joint-explicit'] as const)[draw(4)] ?? 'auto';
      const change = { transition, steps, context: EMPTY_BYTES };
      if (core.configChangeRefusal(change) === null || draw(4) === 0) core.proposeConfigChange(change);
    } else if (dice < 978) core.transferLeadership(1 + draw(5));
    else if (dice < 982) core.reportUnreachable(1 + draw(5));
    else if (dice < 990) core.reportSnapshot(1 + draw(5), coin() ? 'sent' : 'failed');
    else if (dice < 992) core.forgetLeader();
    else if (dice < 993) coin() ? core.stepDown() : core.campaign();
    else if (core.state.log.pendingSnapshot === null && node.applied > 0) {
      const index = node.applied;
      stable.noteSnapshot({ index, term: stable.term(index) ?? 0, config: core.config(), data: EMPTY_BYTES });
      stable.compact(index - draw(2));
    }
  }
}

const seeds = Number(process.argv[2] ?? 100);
for (let seed = 1; seed <= seeds; seed++) {
  try {
    run(seed);
  } catch (error) {
    // A difference exits the process, so both cores threw.
    count(`threw: ${(error as Error).message}`);
  }
}
console.log(seen);
