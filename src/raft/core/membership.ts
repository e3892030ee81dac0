/**
 * Cluster configurations and the changes between them, as pure functions (thesis §4).
 *
 * A change edits the target: the seat that each member has once any joint configuration is left. The stored lists are
 * derived from the target and the outgoing voters, so they cannot contradict each other.
 */
import { assert } from '../../base/assert.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { type ConfigState, NOBODY } from './types.ts';

/** One member's part in a change. `update` keeps its seat and only distributes the change's `context`. */
export interface ConfigChangeStep {
  readonly kind: 'add-voter' | 'add-learner' | 'remove' | 'update';
  readonly id: number;
}

/** The content of a `config` entry. */
export interface ConfigChange {
  /**
   * `auto` leaves a joint configuration if there are no steps, applies one step directly, and treats several as
   * `joint-implicit`. The leader leaves an implicit joint configuration by itself; an explicit one needs another change.
   */
  readonly transition: 'auto' | 'joint-implicit' | 'joint-explicit';
  readonly steps: readonly ConfigChangeStep[];
  /** Opaque to the core; the driver stores member addresses here. */
  readonly context: Uint8Array;
}

type Steps = readonly ConfigChangeStep[];

export function isJoint(config: ConfigState): boolean {
  return config.votersOutgoing.length > 0;
}

/** Whether `id` votes, in either half of a joint configuration. */
export function isVoter(config: ConfigState, id: number): boolean {
  return config.voters.includes(id) || config.votersOutgoing.includes(id);
}

export function isMember(config: ConfigState, id: number): boolean {
  return isVoter(config, id) || config.learners.includes(id);
}

/** The voter that forms a quorum by itself, or {@link NOBODY}. */
export function soleVoter(config: ConfigState): number {
  return config.voters.length === 1 && !isJoint(config) ? (config.voters[0] as number) : NOBODY;
}

/** Voters and learners in ascending order, which keeps the order of messages deterministic. */
export function memberIds(config: ConfigState): number[] {
  return ascending(new Set([...config.voters, ...config.votersOutgoing, ...config.learners]));
}

export function leavesJoint(change: ConfigChange): boolean {
  return change.transition === 'auto' && change.steps.length === 0;
}

/** The configuration after `change`, or the reason why the change is invalid. */
export function applyChange(config: ConfigState, change: ConfigChange): Result<ConfigState> {
  const { transition, steps } = change;
  if (leavesJoint(change)) return leaveJoint(config);
  if (transition === 'auto' && steps.length === 1) return changeDirectly(config, steps);
  return changeJointly(config, steps, transition !== 'joint-explicit');
}

/** Thesis §4.1: if at most one voter changes, old and new majorities overlap, so no joint phase is needed. */
export function changeDirectly(config: ConfigState, steps: Steps): Result<ConfigState> {
  if (isJoint(config)) return refuse('the joint configuration must be left first');
  const next = derive(config, steps, [], false);
  const changed = new Set(config.voters).symmetricDifference(new Set(next.voters));
  if (changed.size > 1 && next.voters.length > 0) return refuse('only one voter can change at a time');
  return requireVoter(next);
}

/** Thesis §4.3: any change is safe if the present voters keep their say until the joint configuration is left. */
export function changeJointly(config: ConfigState, steps: Steps, autoLeave: boolean): Result<ConfigState> {
  if (isJoint(config)) return refuse('the configuration is already joint');
  if (config.voters.length === 0) return refuse('an empty configuration cannot become joint');
  return requireVoter(derive(config, steps, config.voters, autoLeave));
}

export function leaveJoint(config: ConfigState): Result<ConfigState> {
  if (!isJoint(config)) return refuse('there is no joint configuration to leave');
  return ok(derive(config, [], [], false));
}

/** Checks a configuration from a snapshot and returns it in canonical form. */
export function loadConfig(stored: ConfigState): ConfigState {
  const config = derive(stored, [], stored.votersOutgoing, stored.autoLeave && isJoint(stored));
  assert(config.voters.length > 0 || memberIds(config).length === 0, 'a stored configuration has a voter');
  return config;
}

function requireVoter(config: ConfigState): Result<ConfigState> {
  return config.voters.length > 0 ? ok(config) : refuse('at least one voter must remain');
}

function derive(
  from: ConfigState,
  steps: Steps,
  outgoing: readonly number[],
  autoLeave: boolean,
): ConfigState {
  const target = new Map<number, 'voter' | 'learner'>();
  for (const id of from.voters) target.set(id, 'voter');
  for (const id of [...from.learners, ...from.learnersNext]) target.set(id, 'learner');
  for (const { kind, id } of steps) {
    if (kind === 'remove') target.delete(id);
    else if (kind !== 'update') target.set(id, kind === 'add-voter' ? 'voter' : 'learner');
  }
  target.delete(NOBODY);
  const ids = ascending(target.keys());
  const learners = ids.filter((id) => target.get(id) === 'learner');
  return {
    voters: ids.filter((id) => target.get(id) === 'voter'),
    votersOutgoing: ascending(new Set(outgoing)),
    learners: learners.filter((id) => !outgoing.includes(id)),
    learnersNext: learners.filter((id) => outgoing.includes(id)),
    autoLeave,
  };
}

function ascending(ids: Iterable<number>): number[] {
  return [...ids].sort((a, b) => a - b);
}
