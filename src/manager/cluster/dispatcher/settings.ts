/** The messages that tell nodes the cluster's settings: its roots, and how to keep logs (ADR 186). */
import { isDeepStrictEqual } from 'node:util';
import { BASE_FEATURE_LEVEL, supports } from '../../../base/feature-level.ts';
import { defaultLogRetention } from '../../../model/logs/retention.ts';
import type { Cluster } from '../../../model/objects.ts';
import type { SessionMessage } from '../../../model/session/messages.ts';
import { trustOf } from '../membership/root-trust.ts';

function settingsOf(cluster: Cluster | null): SessionMessage[] {
  if (cluster === null) return [];
  // No logs are kept while an older manager may become the leader, which could neither read nor delete them.
  if (!supports(cluster.featureLevel ?? BASE_FEATURE_LEVEL, 'keptLogs')) return [trustOf(cluster)];
  const { logRetention = defaultLogRetention } = cluster.spec;
  const policy = { ...logRetention, deletions: cluster.logDeletions ?? [] };
  return [trustOf(cluster), { kind: 'log-policy', policy }];
}

/** For a new session, `before` is null. */
export function changedSettings(before: Cluster | null, after: Cluster | null): SessionMessage[] {
  const known = settingsOf(before);
  return settingsOf(after).filter((message) => !known.some((one) => isDeepStrictEqual(one, message)));
}
