/**
 * Every metric that a daemon tells, with its type, labels and meaning: the one table for code, checks and docs/METRICS.md.
 *
 * Names that begin with `swarm_` are those of Docker's Swarm mode and mean the same; `process_` and `nodejs_` are what
 * Prometheus' clients call the same figures. What only swarmd tells begins with `swarmd_`.
 * Invariant: labels are names of services, ids and fixed words, so that the series are as many as what exists.
 */
import type { DurationCounts } from '../base/duration-stats.ts';

export interface MetricDefinition {
  /** Counters only rise, until their process ends; histograms are of durations in seconds. */
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  /** In the order of a sample's. */
  readonly labels: readonly string[];
}

const gauge = (help: string, ...labels: string[]): MetricDefinition => ({ type: 'gauge', help, labels });
const counter = (help: string, ...labels: string[]): MetricDefinition => ({ type: 'counter', help, labels });
const histogram = (help: string): MetricDefinition => ({ type: 'histogram', help, labels: [] });

type Definitions = Readonly<Record<string, MetricDefinition>>;

const TASK = ['service', 'slot', 'task'];

const ofNodes = {
  swarm_node_info: gauge('The cluster and node of this daemon; always 1.', 'swarm_id', 'node_id'),
  swarm_node_manager: gauge('1 where this node is a manager.'),
  swarmd_build_info: gauge('The version of this daemon; always 1.', 'version'),
  swarmd_node_connected: gauge('1 while this node has a session with the leader.'),
  swarmd_node_warnings: gauge('Things that do not work on this node; `swarmd node inspect` names them.'),
  swarmd_certificate_expiry_timestamp_seconds: gauge(
    'When the certificate of this node, and the root that it trusts, end (Unix time).',
    'certificate',
  ),
  swarmd_rpc_refused_total: counter(
    'Connections between nodes that were refused or cut: clients without a valid certificate, peers that broke the protocol, peers that stopped answering.',
    'reason',
  ),
  swarmd_ingress_ports: gauge('Published ports on this node, by state of their listener.', 'state'),
  swarmd_ingress_connections: gauge(
    'Connections to published ports that the user-space proxy carries; those that the kernel carries are not counted.',
  ),
  swarmd_dns_listeners: gauge('Addresses at which this node answers DNS, by state.', 'state'),
  swarmd_data_plane_resident_memory_bytes: gauge(
    'Resident memory of the data-plane process; 0 while none runs.',
  ),
  swarmd_data_plane_restarts_total: counter(
    'Times that the data-plane process exited or hung under this daemon.',
  ),
} as const satisfies Definitions;

const ofTasks = {
  swarmd_task_cpu_seconds_total: counter('Processor time of a task on this node.', ...TASK),
  swarmd_task_memory_bytes: gauge('Memory that a task uses, without what the kernel may drop.', ...TASK),
  swarmd_task_memory_limit_bytes: gauge('Memory that a task may use; absent without a limit.', ...TASK),
  swarmd_task_processes: gauge('Processes (in containers: threads, too) of a task.', ...TASK),
  swarmd_task_network_receive_bytes_total: counter(
    'Bytes that a container received on its networks.',
    ...TASK,
  ),
  swarmd_task_network_transmit_bytes_total: counter('Bytes that a container sent on its networks.', ...TASK),
  swarmd_task_disk_read_bytes_total: counter('Bytes that a container read from disks.', ...TASK),
  swarmd_task_disk_written_bytes_total: counter('Bytes that a container wrote to disks.', ...TASK),
  swarmd_metrics_tasks_left_out: gauge(
    'Running tasks of this node of which nothing is told: over the bound, or their runtime did not answer in time.',
  ),
} as const satisfies Definitions;

const ofManagers = {
  swarm_manager_leader: gauge('1 where this manager leads.'),
  swarm_manager_nodes: gauge('Nodes of the cluster, by state.', 'state'),
  swarm_manager_services_total: gauge('Services of the cluster.'),
  swarm_manager_tasks_total: gauge(
    'Tasks of the cluster, those that have ended included, by state.',
    'state',
  ),
  swarm_manager_networks_total: gauge('Networks of the cluster.'),
  swarm_manager_secrets_total: gauge('Secrets of the cluster.'),
  swarm_manager_configs_total: gauge('Configs of the cluster.'),
  swarm_raft_transaction_latency_seconds: histogram(
    'Time from the proposal of a change until it is applied, of changes that this manager proposed.',
  ),
  swarm_store_write_tx_latency_seconds: histogram(
    'The same as swarm_raft_transaction_latency_seconds: there is no other write.',
  ),
  swarm_raft_snapshot_latency_seconds: histogram(
    'Time to take a snapshot of the state and write it to disk.',
  ),
  swarm_dispatcher_scheduling_delay_seconds: histogram(
    'Time from the making of a task until it runs, of tasks that began to run while this manager led.',
  ),
  swarmd_raft_has_leader: gauge('1 while this manager knows a leader.'),
  swarmd_raft_term: gauge('Term of the consensus group.'),
  swarmd_raft_members: gauge('Members of the consensus group, by kind.', 'kind'),
  swarmd_raft_commit_index: gauge('Last log entry that this manager knows to be committed.'),
  swarmd_raft_applied_index: gauge('Last log entry that is in the state of this manager.'),
  swarmd_raft_leader_changes_total: counter('Times that this manager heard of another leader.'),
  swarmd_raft_proposals_total: counter(
    'Changes that this manager proposed, by outcome: committed, refused (nothing was written) or unknown.',
    'outcome',
  ),
  swarmd_raft_log_write_seconds: histogram('Time to write log entries to disk and sync them.'),
} as const satisfies Definitions;

const ofLeaders = {
  swarmd_raft_follower_lag_entries: gauge('Log entries that another manager lacks.', 'node_id'),
  swarmd_dispatcher_sessions: gauge('Nodes that have a session with this leader.'),
  swarmd_nodes: gauge('Nodes, by availability and state.', 'availability', 'state'),
  swarmd_pending_tasks: gauge(
    'Wanted tasks without a node, by reason; a task counts for each reason that rules out nodes.',
    'reason',
  ),
  swarmd_service_desired_tasks: gauge(
    'Tasks of a service that are to run now; those that are done do not count.',
    'service',
  ),
  swarmd_service_tasks: gauge('Wanted tasks of a service: waiting, starting or running.', 'service', 'state'),
  swarmd_service_task_failures_total: counter(
    'Tasks of a service that failed or were refused by their node while this manager led.',
    'service',
  ),
  swarmd_service_update_paused: gauge(
    '1 while the update or rollback of a service is paused after failures.',
    'service',
  ),
  swarmd_job_last_run_timestamp_seconds: gauge(
    'When the last run of a job on a schedule began (Unix time).',
    'service',
  ),
  swarmd_job_last_run_failed: gauge('1 where the last run of a job on a schedule failed.', 'service'),
  swarmd_service_autoscale_min_tasks: gauge(
    'Fewest tasks of a service that finds their number by what they use.',
    'service',
  ),
  swarmd_service_autoscale_max_tasks: gauge('Most tasks of such a service.', 'service'),
  swarmd_service_autoscale_needed_tasks: gauge(
    'Tasks that such a service needs by what they use, whatever its bounds.',
    'service',
  ),
  swarmd_metrics_services_left_out: gauge('Services over the bound, of which nothing is told one by one.'),
} as const satisfies Definitions;

const ofDaemons = {
  swarmd_event_loop_busy_seconds_total: counter(
    'Time in which the main thread of the daemon was busy; a rate near 1 is an overload.',
  ),
  nodejs_heap_size_total_bytes: gauge('Heap of the main thread.'),
  nodejs_heap_size_used_bytes: gauge('Heap of the main thread that is in use.'),
  process_cpu_seconds_total: counter('Processor time of the daemon.'),
  process_resident_memory_bytes: gauge('Memory of the daemon.'),
  process_start_time_seconds: gauge('When the daemon started (Unix time).'),
  process_open_fds: gauge('Open file descriptors of the daemon.'),
  process_max_fds: gauge('File descriptors that the daemon may open.'),
} as const satisfies Definitions;

/** The metrics by who tells them, in words. */
export const metricGroups: readonly (readonly [teller: string, definitions: Definitions])[] = [
  ['Every node', ofNodes],
  ['Every node, of its running tasks', ofTasks],
  ['Every manager', ofManagers],
  ['The leader', ofLeaders],
  ['Every daemon, of itself', ofDaemons],
];

/** All of them, in the order they are told in. */
export const metricDefinitions = { ...ofNodes, ...ofTasks, ...ofManagers, ...ofLeaders, ...ofDaemons };

export type MetricName = keyof typeof metricDefinitions;

/** A value, with those of the metric's labels in their order. */
export type Sample = readonly [value: number, ...labels: readonly string[]];

/** What was measured. A number stands for one sample without labels; absent metrics have nothing to say here. */
export type MetricValues = { readonly [N in MetricName]?: number | readonly Sample[] | DurationCounts };
