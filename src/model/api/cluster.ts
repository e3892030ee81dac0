/** The methods of the cluster and its nodes. */
import { ACCESS_LEVEL } from '../../base/feature-level.ts';
import type { JoinTokenSpec, JoinTokenView } from '../access/join-token.ts';
import type {
  InfoView,
  ClusterSnapshot,
  ClusterView,
  Keyed,
  EnterParams,
  NodeView,
  Warned,
  RemovedNode,
} from './views.ts';
import type { ClusterExamination, NodeExamination } from '../doctor.ts';
import type { Forecast } from '../forecast.ts';
import type { AtTime } from '../history/at-time.ts';
import type { HostUsages } from '../samples/host.ts';
import type { AcmeSecrets } from '../routes/settings.ts';
import type { ClusterSpec, NodeSpec } from '../spec.ts';
import type { ClusterSummary, SummarySelection } from '../summary/api.ts';
import type { BackupSource } from '../volumes/target.ts';
import { about, onDaemon, onLeader, onManager } from './contract.ts';
import type { DashboardHostView } from '../routes/api.ts';
import type { ProblemList } from '../problems/problem.ts';

export const clusterContracts = {
  ...about('info', {
    info: onDaemon<Record<never, never>, InfoView>('viewer', 'read'),
  }),

  ...about('cluster', {
    /** Has the given nodes (if none, all up to a limit) check their hosts and probe one another. */
    'cluster.doctor': onLeader<{ nodes: readonly string[] }, ClusterExamination>('operator', 'read'),
    /** This manager's state, including at least every acknowledged change. `state` is base64. */
    'cluster.snapshot': onDaemon<Record<never, never>, ClusterSnapshot>('admin', 'reveal'),
    'cluster.inspect': onManager<AtTime, ClusterView & { dashboard?: DashboardHostView }>('viewer', 'read', {
      readsPast: true,
    }),
    /** A new address pool applies to new networks. `addressWarnings` names those that lie outside it or overlap a node's. */
    'cluster.update': onLeader<
      { version: number; spec: ClusterSpec; acmeSecrets?: AcmeSecrets } & Keyed,
      ClusterView & { addressWarnings?: readonly string[] }
    >('admin', 'change', { locks: 'all', retriedBy: 'client' }),
    'cluster.tokens': onLeader<{ rotate: 'worker' | 'manager' | null }, { worker: string; manager: string }>(
      'admin',
      'reveal',
      { audit: 'counted' },
    ),
    /** Returns the managers' unlock key, after rotating it if requested; null if autolock is off. */
    'cluster.unlock-key': onLeader<{ rotate: boolean }, { unlockKey: string | null }>('admin', 'reveal'),
    /** Rotates the root certificate to the given one (PEM, with its key) or a generated one. */
    'cluster.rotate-root': onLeader<{ certificatePem?: string; keyPem?: string } & Keyed, ClusterView>(
      'admin',
      'change',
      { locks: 'none', retriedBy: 'manager' },
    ),
    'cluster.summary': onManager<SummarySelection & AtTime, ClusterSummary>('viewer', 'read', {
      readsPast: true,
    }),
  }),

  ...about('problem', { 'problem.list': onLeader<Record<never, never>, ProblemList>('viewer', 'read') }),

  ...about('node', {
    // Before this, a join or an unlock succeeds, there may be no audit log to write to.
    /**
     * Creates a cluster with this daemon as its first manager. If it is in a cluster, `force` makes it the only manager.
     */
    'node.init': onDaemon<EnterParams & { force: boolean; spec: ClusterSpec | null }, InfoView>(
      'admin',
      'change',
      { audit: 'after' },
    ),
    /** Joins this daemon, which must not be in a cluster, to one. `remotes` are managers, tried in order. */
    'node.join': onDaemon<EnterParams & { token: string; remotes: readonly string[] }, InfoView>(
      'admin',
      'change',
      { audit: 'after' },
    ),
    /** As `node.init`, with the cluster that a backup target has. */
    'node.recover': onDaemon<EnterParams & { source: BackupSource; labels?: NodeSpec['labels'] }, InfoView>(
      'admin',
      'change',
      { audit: 'after' },
    ),
    /** Unlocks a restarted manager with the cluster's unlock key. */
    'node.unlock': onDaemon<{ key: string }, InfoView>('admin', 'change', { audit: 'after' }),
    /** Leaves the cluster and stops the daemon, unless `stay` is set. A manager needs `force`. */
    'node.leave': onDaemon<{ force: boolean; stay?: boolean }, null>('admin', 'change', { audit: 'before' }),
    /** Checks this daemon's host and, if it is in a cluster, its connectivity. */
    'node.doctor': onDaemon<Record<never, never>, NodeExamination>('operator', 'read'),
    'node.list': onManager<AtTime, NodeView[]>('viewer', 'read', { readsPast: true }),
    'node.inspect': onManager<{ ref: string } & AtTime, NodeView>('viewer', 'read', { readsPast: true }),
    /** What the hosts of these nodes, or of all, use now. Empty for a caller with stack patterns. */
    'node.usage': onLeader<{ nodes: readonly string[] }, HostUsages>('viewer', 'read', { isLarge: true }),
    'node.update': onLeader<{ ref: string; version: number; spec: NodeSpec } & Keyed, NodeView & Warned>(
      'operator',
      'change',
      { locks: 'none', retriedBy: 'client', inDashboard: true },
    ),
    'node.remove': onLeader<{ ref: string; force: boolean } & Keyed, RemovedNode | null>('admin', 'change', {
      locks: 'none',
      retriedBy: 'client',
    }),
    'node.readmit': onLeader<{ ref: string } & Keyed, NodeView>('admin', 'change', {
      locks: 'none',
      retriedBy: 'client',
    }),
    /** A dry run of losing and draining nodes, given by ref. */
    'node.forecast': onLeader<{ lose: readonly string[]; drain: readonly string[] }, Forecast>(
      'operator',
      'read',
    ),
  }),

  ...about('join-token', {
    /** Creates a join token. Only this response has the token itself. */
    'join-token.issue': onLeader<
      Pick<JoinTokenSpec, 'role'> & Partial<JoinTokenSpec>,
      JoinTokenView & { readonly token: string }
    >('admin', 'change', { locks: 'none', level: [ACCESS_LEVEL, 'creating a join token'] }),
    'join-token.list': onManager<Record<never, never>, JoinTokenView[]>('admin', 'read'),
    /** Nodes that joined with it stay. */
    'join-token.revoke': onLeader<{ name: string }, null>('admin', 'change', { locks: 'none' }),
  }),
};
