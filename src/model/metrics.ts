/**
 * Every metric that a daemon exports, with type, labels and help. Code, tests and the documentation all use this table.
 *
 * `swarm_` metrics mean the same as in Docker's Swarm mode, and `process_` and `nodejs_` metrics the same as in the
 * Prometheus client libraries. Metrics specific to swarmd start with `swarmd_`.
 *
 * Invariant: label values are service names, routes, IDs, data directories or fixed words, so cardinality is bounded by the number of objects.
 */
import type { DurationCounts } from '../base/duration-stats.ts';

export interface MetricDefinition {
  /** Counters reset only when their process restarts. Histograms measure durations in seconds. */
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  /** Label names, in the order of the values in a {@link Sample}. */
  readonly labels: readonly string[];
}

const gauge = (help: string, ...labels: string[]): MetricDefinition => ({ type: 'gauge', help, labels });
const counter = (help: string, ...labels: string[]): MetricDefinition => ({ type: 'counter', help, labels });
const histogram = (help: string, ...labels: string[]): MetricDefinition => ({
  type: 'histogram',
  help,
  labels,
});

type Definitions = Readonly<Record<string, MetricDefinition>>;

const TASK = ['service', 'slot', 'task'];

const nodeMetrics = {
  swarm_node_info: gauge('The cluster and node of this daemon; always 1.', 'swarm_id', 'node_id'),
  swarm_node_manager: gauge('1 if this node is a manager.'),
  swarmd_build_info: gauge('The version of this daemon; always 1.', 'version'),
  swarmd_node_connected: gauge('1 while this node has a session with the leader.'),
  swarmd_node_warnings: gauge('Warnings of this node; `swarmd node inspect` lists them.'),
  swarmd_certificate_expiry_timestamp_seconds: gauge(
    'Expiry of the certificate of this node and of its trusted root (Unix time).',
    'certificate',
  ),
  swarmd_rpc_refused_total: counter(
    'Connections between nodes that were rejected or closed: invalid certificate, protocol violation or unresponsive peer.',
    'reason',
  ),
  swarmd_api_denials_total: counter(
    'API calls that this daemon refused: denied or unauthenticated.',
    'outcome',
  ),
  swarmd_audit_queued_records: gauge('Audit records of this daemon that wait for a leader.'),
  swarmd_audit_dropped_records_total: counter(
    "Audit records that are only in this daemon's log, because their queue was full.",
  ),
  swarmd_ingress_ports: gauge('Published ports on this node, by state of their listener.', 'state'),
  swarmd_ingress_connections: gauge(
    'Connections to published ports through the user-space proxy; connections forwarded by the kernel are not counted.',
  ),
  swarmd_http_router_threads: gauge(
    'Threads that serve routes on this node; more than 1 while the load needs them.',
  ),
  swarmd_dns_listeners: gauge('DNS listeners of this node, by state.', 'state'),
  swarmd_data_plane_resident_memory_bytes: gauge(
    'Resident memory of the data-plane process; 0 while none runs.',
  ),
  swarmd_data_plane_restarts_total: counter(
    'Times that the data-plane process exited or hung under this daemon.',
  ),
} as const satisfies Definitions;

const hostMetrics = {
  swarmd_node_condition: gauge('1 while this node has the condition, such as DiskPressure.', 'condition'),
  swarmd_node_cpus: gauge('CPUs of the host.'),
  swarmd_node_cpus_used: gauge('Busy CPUs of the host during the last seconds.'),
  swarmd_node_cpus_reserved: gauge('CPUs that the tasks of this node reserve.'),
  swarmd_node_load_average: gauge('Load average of the host over one minute.'),
  swarmd_node_memory_bytes: gauge('Memory of the host.'),
  swarmd_node_memory_used_bytes: gauge('Memory in use on the host, excluding reclaimable cache.'),
  swarmd_node_memory_reserved_bytes: gauge('Memory that the tasks of this node reserve.'),
  swarmd_node_disk_bytes: gauge(
    'Size of a file system that holds the data of swarmd or of the engine.',
    'path',
  ),
  swarmd_node_disk_used_bytes: gauge('Space in use on that file system.', 'path'),
  swarmd_node_disk_inodes: gauge('Inodes of that file system; 0 if it has no fixed number.', 'path'),
  swarmd_node_disk_inodes_used: gauge('Inodes in use on that file system.', 'path'),
};

const taskMetrics = {
  swarmd_task_cpu_seconds_total: counter('CPU time of a task on this node.', ...TASK),
  swarmd_task_memory_bytes: gauge('Memory usage of a task, excluding reclaimable cache.', ...TASK),
  swarmd_task_memory_limit_bytes: gauge('Memory limit of a task; absent if it has none.', ...TASK),
  swarmd_task_processes: gauge('Processes of a task; for containers, including threads.', ...TASK),
  swarmd_task_network_receive_bytes_total: counter(
    'Bytes that a container received on its networks.',
    ...TASK,
  ),
  swarmd_task_network_transmit_bytes_total: counter('Bytes that a container sent on its networks.', ...TASK),
  swarmd_task_disk_read_bytes_total: counter('Bytes that a container read from disks.', ...TASK),
  swarmd_task_disk_written_bytes_total: counter('Bytes that a container wrote to disks.', ...TASK),
  swarmd_metrics_tasks_left_out: gauge(
    'Running tasks omitted from per-task metrics because the limit was reached or their runtime timed out.',
  ),
} as const satisfies Definitions;

const ROUTE = ['service', 'route'];

const routeMetrics = {
  swarmd_http_requests_total: counter(
    'Finished requests of a route, by class of status: 1xx to 5xx.',
    ...ROUTE,
    'status',
  ),
  swarmd_http_errors_total: counter('Failed requests of a route, by cause.', ...ROUTE, 'cause'),
  swarmd_http_request_duration_seconds: histogram(
    'Time from the head of a request to the end of its response.',
    ...ROUTE,
  ),
  swarmd_http_requests_in_flight: gauge('Open requests and upgraded connections of a route.', ...ROUTE),
  swarmd_http_requests_waiting: gauge(
    'Requests that are held until their service has a ready task.',
    ...ROUTE,
  ),
  swarmd_http_access_log_dropped_lines_total: counter(
    'Lines of the access log lost to a slow or failing disk.',
  ),
  swarmd_metrics_routes_left_out: gauge(
    'Routes omitted from per-route metrics because the limit was reached.',
  ),
} as const satisfies Definitions;

const managerMetrics = {
  swarm_manager_leader: gauge('1 if this manager is the leader.'),
  swarm_manager_nodes: gauge('Nodes of the cluster, by state.', 'state'),
  swarm_manager_services_total: gauge('Services of the cluster.'),
  swarm_manager_tasks_total: gauge('Tasks of the cluster, including terminated ones, by state.', 'state'),
  swarm_manager_networks_total: gauge('Networks of the cluster.'),
  swarm_manager_secrets_total: gauge('Secrets of the cluster.'),
  swarm_manager_configs_total: gauge('Configs of the cluster.'),
  swarm_raft_transaction_latency_seconds: histogram(
    'Time from proposing a change on this manager until it is applied.',
  ),
  swarm_store_write_tx_latency_seconds: histogram(
    'The same as swarm_raft_transaction_latency_seconds, because every write is a Raft proposal.',
  ),
  swarm_raft_snapshot_latency_seconds: histogram(
    'Time to take a snapshot of the state and write it to disk.',
  ),
  swarm_dispatcher_scheduling_delay_seconds: histogram(
    'Time from creating a task until it runs, for tasks that started while this manager was the leader.',
  ),
  swarmd_raft_has_leader: gauge('1 while this manager knows a leader.'),
  swarmd_raft_term: gauge('Current Raft term.'),
  swarmd_raft_members: gauge('Members of the Raft cluster, by kind.', 'kind'),
  swarmd_raft_commit_index: gauge('Last log entry that this manager knows to be committed.'),
  swarmd_raft_applied_index: gauge('Last log entry that this manager has applied.'),
  swarmd_raft_leader_changes_total: counter('Leader changes seen by this manager.'),
  swarmd_raft_proposals_total: counter(
    'Changes that this manager proposed, by outcome: committed, refused (nothing was written) or unknown.',
    'outcome',
  ),
  swarmd_raft_log_write_seconds: histogram('Time to write log entries to disk and sync them.'),
} as const satisfies Definitions;

const leaderMetrics = {
  swarmd_raft_follower_lag_entries: gauge('Log entries by which a follower is behind.', 'node_id'),
  swarmd_dispatcher_sessions: gauge('Nodes that have a session with this leader.'),
  swarmd_framework_connected: gauge('1 if a framework has an open stream.', 'framework'),
  swarmd_framework_tasks: gauge('Tasks of a framework that have not ended.', 'framework'),
  swarmd_framework_dominant_share: gauge(
    "A framework's largest share of any resource, from 0 to 1.",
    'framework',
  ),
  swarmd_framework_outstanding_offers: gauge('Offers that a framework has not answered.', 'framework'),
  swarmd_framework_unacknowledged_tasks: gauge(
    'Tasks with a status that their framework has not acknowledged.',
    'framework',
  ),
  swarmd_framework_offers_total: counter('Offers made by this leader.'),
  swarmd_framework_rescinded_offers_total: counter('Offers taken back by this leader.'),
  swarmd_nodes: gauge('Nodes, by availability and state.', 'availability', 'state'),
  swarmd_nodes_with_condition: gauge('Nodes that are not down and have the condition.', 'condition'),
  swarmd_problems: gauge('The entries of the list of problems, by level and code.', 'level', 'code'),
  swarmd_pending_tasks: gauge(
    'Desired tasks without a node, by reason; a task counts for each reason that rules out nodes.',
    'reason',
  ),
  swarmd_service_desired_tasks: gauge(
    'Tasks of a service that should be running now, excluding completed ones.',
    'service',
  ),
  swarmd_service_tasks: gauge(
    'Desired tasks of a service, by state: waiting, starting or running.',
    'service',
    'state',
  ),
  swarmd_preempted_tasks_total: counter(
    'Tasks that were stopped for one of higher priority while this manager was the leader.',
  ),
  swarmd_service_task_failures_total: counter(
    'Tasks of a service that failed or were rejected by their node while this manager was the leader.',
    'service',
  ),
  swarmd_service_update_paused: gauge(
    '1 while the update or rollback of a service is paused after failures.',
    'service',
  ),
  swarmd_job_last_run_timestamp_seconds: gauge(
    'Start of the last run of a scheduled job (Unix time).',
    'service',
  ),
  swarmd_job_last_run_failed: gauge('1 if the last run of a scheduled job failed.', 'service'),
  swarmd_service_autoscale_min_tasks: gauge('Minimum replicas of an autoscaled service.', 'service'),
  swarmd_service_autoscale_max_tasks: gauge('Maximum replicas of an autoscaled service.', 'service'),
  swarmd_service_autoscale_needed_tasks: gauge(
    'Replicas that an autoscaled service needs for its current usage, ignoring its bounds.',
    'service',
  ),
  swarmd_route_certificate_expiry_timestamp_seconds: gauge(
    'Expiry of the certificate that a host is served with (Unix time).',
    'host',
    'issuer',
  ),
  swarmd_route_certificate_failed_orders: gauge('Consecutive failed ACME orders for a host.', 'host'),
  swarmd_volume_last_backup_timestamp_seconds: gauge(
    "Capture of a volume's newest backup that was not found damaged (Unix time).",
    'volume',
    'hostname',
    'node_id',
  ),
  swarmd_volume_last_copy_timestamp_seconds: gauge(
    "Capture of a volume's newest standby copy on a node that is up (Unix time).",
    'volume',
    'hostname',
    'node_id',
  ),
  swarmd_volume_condition: gauge(
    'Whether a volume has the condition BackupOverdue, CopyStale, VolumeLost or BackupHookFailed.',
    'volume',
    'hostname',
    'node_id',
    'condition',
  ),
  swarmd_cluster_last_backup_timestamp_seconds: gauge(
    "The last backup of the cluster's state at a target (Unix time).",
    'target',
  ),
  swarmd_cluster_backup_overdue: gauge(
    "Whether the backup of the cluster's state at a target is overdue.",
    'target',
  ),
  swarmd_metrics_services_left_out: gauge(
    'Services omitted from per-service metrics because the limit was reached.',
  ),
} as const satisfies Definitions;

const processMetrics = {
  swarmd_event_loop_busy_seconds_total: counter(
    'Time in which the main thread of the daemon was busy; a rate near 1 means overload.',
  ),
  nodejs_heap_size_total_bytes: gauge('Heap of the main thread.'),
  nodejs_heap_size_used_bytes: gauge('Heap of the main thread that is in use.'),
  process_cpu_seconds_total: counter('CPU time of the daemon.'),
  process_resident_memory_bytes: gauge('Memory of the daemon.'),
  process_start_time_seconds: gauge('When the daemon started (Unix time).'),
  process_open_fds: gauge('Open file descriptors of the daemon.'),
  process_max_fds: gauge('File descriptors that the daemon may open.'),
} as const satisfies Definitions;

/** The metrics, grouped by which nodes export them. */
export const metricGroups: readonly (readonly [exporter: string, definitions: Definitions])[] = [
  ['Every node', nodeMetrics],
  ['Every node, for its host', hostMetrics],
  ['Every node, for its running tasks', taskMetrics],
  ['Every node that serves routes', routeMetrics],
  ['Every manager', managerMetrics],
  ['The leader', leaderMetrics],
  ['Every daemon, for its own process', processMetrics],
];

/** All metrics, in output order. */
export const metricDefinitions = {
  ...nodeMetrics,
  ...hostMetrics,
  ...taskMetrics,
  ...routeMetrics,
  ...managerMetrics,
  ...leaderMetrics,
  ...processMetrics,
};

export type MetricName = keyof typeof metricDefinitions;

/** A value followed by its label values. */
export type Sample = readonly [value: number, ...labels: readonly string[]];

/** A histogram with labels. `bounds` are the buckets' upper bounds in seconds. */
export interface Histograms {
  readonly bounds: readonly number[];
  readonly series: readonly (DurationCounts & { readonly labels: readonly string[] })[];
}

/** Measured values. A number is a single sample without labels; absent metrics are not exported. */
export type MetricValues = {
  readonly [N in MetricName]?: number | readonly Sample[] | DurationCounts | Histograms;
};
