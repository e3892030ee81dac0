/** The settings that get a substitute. One whose loss would change what an application does is refused instead. */
import {
  CERTIFICATE_LIFETIME_MS_MAX,
  DATA_PATH_PORT,
  defaultClusterSpec,
  HEARTBEAT_MS_MAX,
  HEARTBEAT_MS_MIN,
} from '../../../model/defaults.ts';
import { spreadKeyProblem } from '../../../model/placement/constraint.ts';
import { duration, int64, list, text, uint32, uint64 } from '../go-json.ts';
import {
  type DockerServiceSpec,
  type DockerSwarmSpec,
  genericResource,
  placementPreference,
} from '../schema.ts';
import { type Rule, rule } from './substitutes.ts';
import { genericFromDocker, genericToDocker } from './task-spec.ts';
import { milliseconds, nanoseconds } from './values.ts';
import { omitEmptyList } from '../../../base/compact.ts';

export const serviceRules: readonly Rule<DockerServiceSpec>[] = [
  rule('TaskTemplate.Placement.Preferences', list(placementPreference), (sent) => {
    const problems = sent.map(({ Spread }) => spreadKeyProblem(Spread?.SpreadDescriptor ?? ''));
    const first = problems.find((problem) => problem !== null);
    const value = omitEmptyList(sent.filter((_one, index) => problems[index] === null));
    return first !== undefined && { value, warning: `a placement preference has no effect: ${first}` };
  }),
  rule('TaskTemplate.Placement.MaxReplicas', uint64, (sent, { Mode }) => {
    const warning = 'a limit of replicas per node has no effect: a global service has one task per node';
    return sent > 0 && (Mode?.Global ?? Mode?.GlobalJob) !== undefined && { value: undefined, warning };
  }),
  rule('TaskTemplate.Resources.Reservations.GenericResources', list(genericResource), (sent) => {
    const value = genericToDocker(genericFromDocker(sent));
    const named = sent.find((one) => one.NamedResourceSpec !== undefined)?.NamedResourceSpec;
    if (named === undefined) return sent.length > 0 && { value };
    const { Kind = '', Value = '' } = named;
    return { value, warning: `the name in ${Kind}=${Value} has no effect: a task reserves any one ${Kind}` };
  }),
  rule('TaskTemplate.Resources.Limits.Pids', int64, (sent) => sent < 0 && { value: undefined }),
  rule('TaskTemplate.ContainerSpec.Mounts.*.Source', text, (sent, _spec, mount) => {
    const warning = `the source ${sent} has no effect: a tmpfs mount is empty in each task. To keep data, use a volume`;
    return sent !== '' && mount['Type'] === 'tmpfs' && { value: undefined, warning };
  }),
  rule('RollbackConfig.FailureAction', text, (sent) => {
    const warning = 'the failure action "rollback" has no effect on a rollback: a failed rollback pauses';
    return sent === 'rollback' && { value: 'pause', warning };
  }),
];

/** Docker's default Raft settings. swarmd's are not configurable. */
export const raftSettings = {
  SnapshotInterval: 10_000,
  KeepOldSnapshots: 0,
  LogEntriesForSlowFollowers: 500,
  ElectionTick: 10,
  HeartbeatTick: 1,
} as const;

/** What the body of `/swarm/init` and the response of `/swarm` have in common. */
export interface SwarmSettings {
  readonly Spec: DockerSwarmSpec;
  readonly DataPathPort?: number;
}

/** Clients send zero for an unset value. */
export const swarmRules: readonly Rule<SwarmSettings>[] = [
  ...Object.entries(raftSettings).map(([name, value]) =>
    rule<SwarmSettings, number>(`Spec.Raft.${name}`, uint64, (sent) => {
      return sent !== 0 && { value, warning: `the Raft setting ${name} has no effect in swarmd` };
    }),
  ),
  rule('DataPathPort', uint32, (sent) => {
    const warning = `the data path port ${sent} has no effect. Open ${DATA_PATH_PORT}/udp between the nodes`;
    return sent !== 0 && { value: DATA_PATH_PORT, warning };
  }),
  rule('Spec.CAConfig.NodeCertExpiry', duration, (sent) => {
    const value = nanoseconds(CERTIFICATE_LIFETIME_MS_MAX) ?? 0;
    const warning = 'a certificate expiry above 90 days has no effect: nodes get certificates for 90 days';
    return sent > value && { value, warning };
  }),
  rule('Spec.Dispatcher.HeartbeatPeriod', duration, (sent) => {
    const sentMs = milliseconds(sent) ?? 0;
    // With the shortest period, a busy node would soon count as down.
    const usedMs =
      sentMs < HEARTBEAT_MS_MIN
        ? defaultClusterSpec.heartbeatMs
        : Math.min(Math.round(sentMs), HEARTBEAT_MS_MAX);
    const warning = `the heartbeat period of ${sentMs} ms has no effect: nodes send a heartbeat every ${usedMs} ms`;
    return sent > 0 && { value: nanoseconds(usedMs), warning };
  }),
  rule('Spec.Orchestration.TaskHistoryRetentionLimit', int64, (sent) => {
    return sent < 0 && { value: Number.MAX_SAFE_INTEGER };
  }),
];
