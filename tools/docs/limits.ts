/** The limits and defaults of docs/reference/limits.md, with the values that the code uses. */
import { REPOSITORY_PACKAGES_MAX } from '../../src/cli/commands/package/catalogue.ts';
import {
  defaultLogRetention,
  KEPT_LOG_BYTES_MIN,
  KEPT_LOGS_MAX,
  LOG_DELETIONS_MAX,
} from '../../src/model/logs/retention.ts';
import { SENT_BYTES_MAX, SENT_FILES_MAX, SENT_PACKED_BYTES_MAX } from '../../src/model/stack/bundle.ts';
import { STACK_NAME_MAX } from '../../src/stacks/compose/package/release.ts';
import { PACKAGE_BYTES_MAX } from '../../src/stacks/compose/package/package.ts';
import { ENV_EXPANSION_MAX } from '../../src/stacks/compose/env-file.ts';
import {
  YAML_DEPTH_MAX,
  YAML_EXPANDED_TEXT_MAX,
  YAML_NODES_MAX,
  YAML_TEXT_MAX,
} from '../../src/stacks/compose/yaml/tree.ts';
import { EXPANDED_TOTAL_MAX } from '../../src/stacks/formats/kubernetes/pod/variables.ts';
import { POD_ENTRIES_MAX } from '../../src/stacks/formats/kubernetes/workloads/workload.ts';
import { ID_LENGTH_MAX } from '../../src/stacks/formats/marathon/definitions.ts';
import { PORTS_MAX } from '../../src/stacks/formats/marathon/ports.ts';
import { MANIFEST_LIMITS } from '../../src/stacks/formats/syntax.ts';
import { HASTY_SAVE, SAVE_DEFERRAL_MS, SAVE_MS_MAX, SAVE_SILENCE_MS } from '../../src/worker/logs/keeper.ts';
import { UNPACKED_BYTES_MAX } from '../../src/worker/runtime/artifacts/content.ts';
import { LOG_FILE_BYTES, LOG_FILES } from '../../src/worker/runtime/docker/log-rotation.ts';
import { DAEMON_LOG_BYTES } from '../../src/cli/daemon/log-file.ts';
import {
  OUTPUT_CHARACTERS_MAX,
  OUTPUT_LINE_CHARACTERS_MAX,
  OUTPUT_LINES_MAX,
  OUTPUT_WINDOW_MS,
  OUTPUTS_PER_WINDOW,
} from '../../src/model/history/failure-output.ts';
import { FLUSH_INTERVAL_MS } from '../../src/audit/denials.ts';
import { QUEUED_ENTRIES_MAX } from '../../src/audit/outbox.ts';
import { KEYS_MAX } from '../../src/audit/tally.ts';
import { REFUSALS_PER_SECOND } from '../../src/http/access/pacer.ts';
import { AUDIT_PAGE_MAX } from '../../src/model/audit/api.ts';
import { AUDIT_AGE_MS, AUDIT_BYTES, AUDIT_TEXT_MAX } from '../../src/model/audit/record.ts';
import { ENGINE_AWAITED_MS, RUNTIME_GRACE_MS } from '../../src/membership/describe.ts';
import { WAITING_CLIENTS_MAX } from '../../src/dns/forwarder.ts';
import {
  ANONYMOUS_MS,
  ANONYMOUS_BYTES_MAX,
  ANONYMOUS_CONNECTIONS_MAX,
} from '../../src/http/access/anonymous-connections.ts';
import { EXPIRED_KEPT_MS } from '../../src/manager/access/identity-reaper.ts';
import { IDENTITIES_MAX, PATTERNS_MAX as IDENTITY_PATTERNS_MAX } from '../../src/model/access/identity.ts';
import { CLIENT_SHARE, routerLimits as router, SERVICE_SHARE } from '../../src/ingress/http/limits.ts';
import { PIPELINED_MAX } from '../../src/http/web/front.ts';
import * as streams from '../../src/http/streams/server.ts';
import { TILES_MAX } from '../../src/dashboard/browser/pages/nodes/map-layout.ts';
import { EVENTS_SHOWN_MAX } from '../../src/dashboard/browser/pages/history/feeds.ts';
import { PING_MS } from '../../src/http/streams/socket.ts';
import { QUEUE_MAX as WATCH_QUEUE_MAX } from '../../src/manager/records/summary/broadcast.ts';
import { HISTORY_CHANGES_MAX, HISTORY_MS } from '../../src/manager/controllers/kubernetes/views/catalog.ts';
import { KUBERNETES_WATCHES_MAX } from '../../src/manager/controllers/kubernetes/views/reader.ts';
import { WATCHES_MAX } from '../../src/model/summary/api.ts';
import { REQUEST_BYTES_MAX } from '../../src/http/wire.ts';
import { ITEMS_SHOWN_MAX, OBJECTS_SHOWN_MAX } from '../../src/manager/admission/refusal.ts';
import { NODE_PROBLEMS_MAX } from '../../src/manager/calls/views/routes.ts';
import { ROUTER_THREADS_MAX } from '../../src/model/routes/settings.ts';
import { forwardAuthLimits } from '../../src/model/routes/forward-auth.ts';
import * as routeLimits from '../../src/model/routes/limits.ts';
import * as frameworks from '../../src/model/frameworks/limits.ts';
import { POLICY_ENTRIES_MAX } from '../../src/model/network/network-policy.ts';
import { LISTED_VOLUMES_MAX, MEASURE_MS } from '../../src/model/resource-api.ts';
import { HOST_LENGTH_MAX, PATH_LENGTH_MAX } from '../../src/model/routes/normalize.ts';
import { GRANT_LENGTH_MAX, GRANTS_MAX } from '../../src/model/access/grant.ts';
import { SUBNET_PREFIX_MAX } from '../../src/manager/planning/allocator/network-allocation.ts';
import {
  EVENT_FILTER_VALUES_MAX,
  EVENT_PAGE_MAX,
  EVENT_WAIT_MS_MAX,
  TIMELINE_LINES_MAX,
} from '../../src/model/history/event-api.ts';
import { HISTORY_AGE_MS, HISTORY_BYTES } from '../../src/model/history/retention.ts';
import {
  CALLS_PER_ROUND,
  ROUTE_ROWS_MAX,
  TASKS_PER_ROUND,
} from '../../src/manager/records/samples/collector.ts';
import { CATALOG_MAX } from '../../src/manager/records/samples/core/catalog.ts';
import { ROWS_MAX, TIERS } from '../../src/manager/records/samples/core/step.ts';
import { FREE_BYTES } from '../../src/manager/records/samples/step-files.ts';
import { DEPLOYMENTS_MAX, MEMBERS_MAX } from '../../src/model/samples/api.ts';
import { READS_PER_ROUND_MAX, REPORT_ROWS_MAX } from '../../src/model/samples/report.ts';
import { PAST_CALLS_MAX } from '../../src/manager/records/history/past-views.ts';
import { recorderLimits } from '../../src/manager/records/history/recorder.ts';
import { MEASURED_ROUTES_MAX } from '../../src/data-plane/metrics.ts';
import {
  ACCESS_LOG_BUFFER_BYTES,
  ACCESS_LOG_FILE_BYTES,
  ACCESS_LOG_OLD_FILES,
  ACCESS_LOG_TEXT_MAX,
} from '../../src/ingress/traffic/access-log.ts';
import {
  IDLE_AFTER_MS_MAX,
  IDLE_AFTER_MS_MIN,
  REPLICAS_MAX,
  TRAFFIC_TARGET_MAX,
  TRAFFIC_TARGET_MIN,
} from '../../src/model/settings/limits.ts';
import { MEASURED_SERVICES_MAX } from '../../src/manager/api/cluster-metrics.ts';
import { buildLimits as builds } from '../../src/model/images/builds.ts';
import { REQUESTS_MAX as PLAN_REQUESTS_MAX } from '../../src/manager/controllers/follow/loader/bridge.ts';
import {
  ENTRIES_MAX as COMMIT_ENTRIES_MAX,
  FILE_BYTES_MAX,
} from '../../src/manager/controllers/follow/git/commit-files.ts';
import { ANCESTOR_DEPTHS } from '../../src/manager/controllers/follow/git/git.ts';
import { repositoryLimits as git } from '../../src/manager/controllers/follow/git/repositories.ts';
import { VALUES_BYTES_MAX, VALUES_MAX } from '../../src/model/follow/values.ts';
import { CONCURRENT_POLLS_MAX, POLL_BACKOFF_MS_MAX } from '../../src/manager/controllers/follow/poller.ts';
import {
  POLL_INTERVAL_MS_MAX,
  POLL_INTERVAL_MS_MIN,
  REJECTED_DIGESTS_MAX,
} from '../../src/model/follow/auto-update.ts';
import {
  ATTEMPTS_MAX as COMMIT_ATTEMPTS_MAX,
  STORED_LOG_LENGTH_MAX,
} from '../../src/model/follow/attempt.ts';
import {
  silentLeaderMs,
  unreachableManagerMs,
} from '../../src/manager/cluster/dispatcher/core/grace-period.ts';
import {
  HEARTBEATS_PER_SECOND,
  keepaliveExtraSilenceMs,
} from '../../src/manager/cluster/dispatcher/core/heartbeat-period.ts';
import { IMAGES_MAX, UNUSED_NAMED_MS, UNUSED_UNNAMED_MS } from '../../src/manager/controllers/images/plan.ts';
import { CALL_RETRY_MS, LEADER_WAIT_MS } from '../../src/manager/calls/forwarding/leader-forwarder.ts';
import { CHECKPOINT_BYTES_MAX } from '../../src/manager/state/state-machine.ts';
import { BATCH_ACTIONS_MAX, BATCH_BYTES_MAX } from '../../src/manager/state/actions.ts';
import { OUTCOMES_MAX, OUTCOME_TTL_MS } from '../../src/manager/state/idempotency-keys.ts';
import {
  CERTIFICATE_LIFETIME_MS_MAX,
  CERTIFICATE_LIFETIME_MS_MIN,
  CONFIG_BYTES_MAX,
  DYNAMIC_PORT_FIRST,
  DYNAMIC_PORT_LAST,
  HEARTBEATS_MISSED_MAX,
  HEARTBEAT_MS_MAX,
  HEARTBEAT_MS_MIN,
  MEMORY_BYTES_MIN,
  NANO_CPUS_MIN,
  PAYLOADS_BYTES_MAX,
  SECRET_BYTES_MAX,
  STOP_WAIT_MS,
  UPDATE_START_DEADLINE_MS,
  WINDOW_RESTARTS_MAX,
  defaultClusterSpec,
  defaultContainerSpec,
  defaultRestartPolicy,
  defaultUpdateConfig,
} from '../../src/model/defaults.ts';
import { DOCTOR_NODES_MAX } from '../../src/model/doctor.ts';
import { REPORTED_VOLUMES_MAX, VOLUME_WAIT_MS } from '../../src/model/placement/local-volumes.ts';
import { TEMPLATE_DEPTH_MAX } from '../../src/base/template-parse.ts';
import { FILES_BUDGET, SETTINGS_BUDGET } from '../../src/model/task-template.ts';
import {
  DISCOVERY_BYTES_MAX,
  ENVIRONMENT_BYTES_MAX,
  VARIABLE_BYTES_MAX,
} from '../../src/worker/core/variables/environment.ts';
import { POD_CONTAINERS_MAX } from '../../src/model/pod.ts';
import { BACKLOG_NODES_MIN, reconnectBoundMs, stallAllowanceMs } from '../../src/model/session/reconnect.ts';
import { REVISIONS_MAX, STACK_OBJECTS_MAX, STACK_REQUEST_BYTES_MAX } from '../../src/model/stack/limits.ts';
import { STACK_NAME_LENGTH_MAX } from '../../src/model/stack/definition.ts';
import { FILE_OBJECT_NAME_LENGTH_MAX, NAME_LENGTH_MAX } from '../../src/model/validation/names.ts';
import {
  JOIN_TOKEN_LABELS_BYTES_MAX,
  JOIN_TOKENS_MAX,
  SPENT_JOIN_TOKEN_MS,
} from '../../src/model/access/join-token.ts';
import * as oidc from '../../src/model/access/oidc.ts';
import * as trust from '../../src/model/access/trust.ts';
import * as signIn from '../../src/http/access/sign-in-limits.ts';
import {
  PROVIDER_RESPONSE_BYTES_MAX,
  PROVIDER_TIMEOUT_MS,
} from '../../src/manager/access/oidc/provider-fetch.ts';
import { PROVIDER_CALLS_MAX } from '../../src/manager/access/oidc/discovered.ts';
import {
  backdateMs,
  nodeCertificateLifetimeMs,
  rootLifetimeMs,
} from '../../src/pki/certificate-authority.ts';
import { defaultLimits, RESERVED_FILES, socketsMax } from '../../src/rpc/limits.ts';
import { PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS } from '../../src/worker/core/probes.ts';
import { FETCH_SILENCE_MS, RESERVED_BYTES } from '../../src/worker/verified-files.ts';
import { BACKUP_READERS_MAX } from '../../src/daemon/backup-files.ts';
import { KEPT_COPY_BYTES_MAX } from '../../src/worker/volumes/switch.ts';
import { CACHE_BYTES_MAX as RESTIC_CACHE_BYTES_MAX } from '../../src/worker/volumes/restic/cache.ts';
import { RETRY_MS_MAX as TARGET_RETRY_MS_MAX } from '../../src/worker/volumes/restic/failures.ts';
import { LOCK_STALE_MS, LOCK_WAIT_MS } from '../../src/worker/volumes/restic/locks.ts';
import { CHECK_PART_BYTES, CHECK_PARTS_MAX } from '../../src/manager/controllers/volumes/core/checks.ts';
import { PULL_SILENCE_MS } from '../../src/worker/runtime/docker/image.ts';
import {
  LOG_PAGE_CHARACTERS_MAX,
  LOG_PAGE_LINES_MAX,
} from '../../src/dashboard/browser/pages/logs/log-buffer.ts';
import { LOG_PAGE_STREAMS_MAX } from '../../src/dashboard/browser/pages/logs/log-reader.ts';
import { GRAPH_EDGES_MAX } from '../../src/dashboard/browser/pages/stacks/graph-layout.ts';
import { LOG_REFS_MAX, LOG_SEARCH_LENGTH_MAX } from '../../src/model/log-filter.ts';
import { LOG_LINE_BYTES_MAX } from '../../src/worker/runtime/log-lines.ts';
import { USED_IMAGES_MAX, USED_IMAGES_MIN } from '../../src/worker/runtime/docker/used-images.ts';
import { PROCESS_LOG_BYTES_MAX } from '../../src/worker/runtime/process/logs.ts';
import { PROCESS_PORT_FIRST, PROCESS_PORT_LAST } from '../../src/worker/runtime/process/ports.ts';
import { LISTEN_ROUNDS_MAX } from '../../src/worker/core/task-step.ts';
import { LISTEN_WAIT_MS } from '../../src/worker/tasks/listening-sockets.ts';
import { MEASURED_TASKS_MAX } from '../../src/worker/tasks/stats.ts';
import { SHARES_MAX } from '../../src/model/placement/sharing.ts';
import { DEPENDENCIES_MAX, REMOVAL_WAIT_MS } from '../../src/model/stack/dependencies.ts';
import {
  MESSAGE_EVENTS_MAX,
  QUEUE_MESSAGES_MAX,
  RETRY_FOR_MS,
} from '../../src/manager/controllers/webhooks/core/queue.ts';
import { ATTEMPT_TIMEOUT_MS } from '../../src/manager/controllers/webhooks/post.ts';
import { GATHER_MS, RETRY_MAX_MS } from '../../src/manager/controllers/webhooks/sender.ts';
import { WAITING_PER_CLIENT_MAX, WAITING_PER_ROUTE_MAX } from '../../src/ingress/routing/password-queue.ts';
import { RATE_CLIENTS_MAX } from '../../src/ingress/routing/rate-limiter.ts';
import { BCRYPT_COST_MAX } from '../../src/model/routes/htpasswd.ts';
import * as acme from '../../src/manager/controllers/certificates/acme.ts';
import { RECORD_TIMEOUT_MS } from '../../src/manager/controllers/certificates/lego.ts';
import * as orders from '../../src/manager/controllers/certificates/core/orders.ts';
import { KEPT_CHAIN_LENGTH_MAX } from '../../src/manager/controllers/certificates/core/choice.ts';
import { CHAIN_LENGTH_MAX } from '../../src/manager/state/certificates/pem.ts';
import { ORDERS_AT_ONCE } from '../../src/manager/controllers/certificates/keeper.ts';
import { QUOTAS_MAX } from '../../src/model/access/quota.ts';
import * as volumePolicy from '../../src/model/volumes/policy.ts';
import { WEBHOOKS_MAX } from '../../src/model/history/webhook.ts';
import { defaultCanaryAnalysis as analysis } from '../../src/model/canary/config.ts';
import { SELECTOR_ADDRESSES_MAX, SELECTOR_PORTS_MAX } from '../../src/model/validation/workload/selector.ts';
import { ALIASES_MAX } from '../../src/dns/resolve.ts';
import { TAINTS_MAX } from '../../src/model/placement/taints.ts';
import { PLACEMENT_LIMITS_MAX } from '../../src/model/placement/spread.ts';
import { GANG_SIZE_MAX } from '../../src/model/workload/jobs.ts';
import { RESTART_PERIODS_MAX, HEARTBEAT_PERIODS_MAX } from '../../src/model/session/lease.ts';
import { table } from './markdown.ts';
import { SENT_HISTORY_BYTES_MAX } from '../../src/model/stack/sent-files.ts';
import { LINK_SILENCE_MS } from '../../src/model/task-io.ts';
import { COPIED_BYTES_MAX, COPIED_FILES_MAX } from '../../src/model/stack/file-copies.ts';
import { HOOK_BYTES_MAX, HOOK_INTERVAL_MS } from '../../src/http/web/push-hooks.ts';

const count = (value: number): string => value.toLocaleString('en-US');
const size = (bytes: number): string =>
  bytes >= 2 ** 20 ? `${count(bytes / 2 ** 20)} MiB` : `${count(bytes / 1024)} KiB`;

const rate = ({ perSecond, burst }: { perSecond: number; burst: number }): string =>
  `${perSecond} per second, ${burst} at once`;

const DAY_MS = 86_400_000;

function time(ms: number): string {
  if (ms >= 365 * DAY_MS) return `${ms / (365 * DAY_MS)} years`;
  if (ms > DAY_MS) return `${ms / DAY_MS} days`;
  if (ms >= 3_600_000 && ms % 1_800_000 === 0) return `${ms / 3_600_000} h`;
  if (ms >= 60_000) return `${ms / 60_000} min`;
  return ms >= 1_000 ? `${ms / 1_000} s` : `${ms} ms`;
}

const { heartbeatMs } = defaultClusterSpec;
const update = defaultUpdateConfig;
const grace = (periodsApart: number): string =>
  time(reconnectBoundMs({ heartbeatMs, periodsApart, dialsConcurrently: true, managers: 3 }));

const LIMIT_COLUMNS = ['what', 'limit', 'beyond it'];

/** Headings, paragraphs and tables, in the order of the page. */
const blocks: readonly string[] = [
  '## Defaults',
  table(
    ['setting', 'default', 'change it with'],
    [
      [
        'restart policy',
        `\`${defaultRestartPolicy.condition}\`, after ${time(defaultRestartPolicy.delayMs)}`,
        '`--restart-condition`, `--restart-delay`',
      ],
      [
        'update',
        `${update.parallelism} at a time, \`${update.order}\`, monitored for ${time(update.monitorMs)}, \`${update.failureAction}\` on failure`,
        '`--update-*`; rollbacks have the same defaults',
      ],
      ['stop grace period', time(defaultContainerSpec.stopGraceMs), '`--stop-grace-period`'],
      [
        'probe',
        `every ${time(PROBE_INTERVAL_MS)}, timeout ${time(PROBE_TIMEOUT_MS)}`,
        "the [probe's options](../concepts/services.md#health-checks-and-probes)",
      ],
      [
        'canary analysis, if on',
        `${time(analysis.periodMs)}, ${analysis.requestsMin} requests, error margin ${analysis.errorMarginPercent}%, latency ratio ${analysis.latencyRatioMax}`,
        '`--canary-analysis`',
      ],
      [
        'tasks kept per slot, including the live one',
        count(defaultClusterSpec.taskHistoryLimit),
        '`swarm update --task-history-limit`',
      ],
      [
        'heartbeat period',
        `${time(heartbeatMs)}, and [longer in a large cluster](../operating/scale.md#the-heartbeat-follows-the-size)`,
        '`swarm update --dispatcher-heartbeat`',
      ],
      ['node certificate lifetime', time(nodeCertificateLifetimeMs), '`swarm update --cert-expiry`'],
      [
        'address pool',
        `${defaultClusterSpec.defaultAddressPool.join(', ')}, in /${defaultClusterSpec.subnetSize} subnets, or [larger ones](../operating/scale.md#subnets)`,
        '`--default-addr-pool` of `init` and `swarm update`; see [address pools](../concepts/networking.md#address-pools)',
      ],
    ],
  ),
  'By default, restarts are unlimited, and an update has no delay and tolerates no failure.',

  '## Objects',
  table(LIMIT_COLUMNS, [
    ['name of a stack or project', `${STACK_NAME_LENGTH_MAX} characters`, 'rejected'],
    ['name of a service or network, after `STACK_`', `${NAME_LENGTH_MAX} characters`, 'rejected'],
    ['name of a secret or config, after `STACK_`', `${FILE_OBJECT_NAME_LENGTH_MAX} characters`, 'rejected'],
    ['rules, peers and ports of a network policy', `${count(POLICY_ENTRIES_MAX)} together`, 'rejected'],
    ['replicas of a service', count(REPLICAS_MAX), 'rejected'],
    ['tasks of a gang', count(GANG_SIZE_MAX), 'rejected'],
    ['smallest reservation or limit', `${NANO_CPUS_MIN / 1e9} CPU, ${size(MEMORY_BYTES_MIN)}`, 'rejected'],
    ['a secret', size(SECRET_BYTES_MAX), 'rejected'],
    ['a config', size(CONFIG_BYTES_MAX), 'rejected'],
    [
      'all secrets and configs',
      size(PAYLOADS_BYTES_MAX),
      'rejected; removed ones count while a revision has them',
    ],
    [
      'secrets and configs in `snapshot save`',
      size(CHECKPOINT_BYTES_MAX),
      "fails; copy a stopped manager's data directory",
    ],
    ['an artifact, unpacked', size(UNPACKED_BYTES_MAX), 'the task is rejected'],
    ['init containers and sidecars of a task', count(POD_CONTAINERS_MAX), 'rejected'],
    [
      'a variable or argument of a task with variables from secrets, discovery or `$(NAME)`',
      `below ${size(VARIABLE_BYTES_MAX + 1)} each, ${size(ENVIRONMENT_BYTES_MAX)} together`,
      'the task is rejected',
    ],
    ['discovery variables of a container', size(DISCOVERY_BYTES_MAX), 'further services are omitted'],
    ['nesting in a template', `${TEMPLATE_DEPTH_MAX} levels`, 'rejected'],
    [
      'text that the templates of a container handle, beyond 16 times their length',
      `${size(SETTINGS_BUDGET)} in its settings, ${size(FILES_BUDGET)} in its secrets and configs`,
      'the task fails; rejected if the template alone multiplies it',
    ],
    ['dependencies of a service', count(DEPENDENCIES_MAX), 'rejected'],
    ['namespaces and `volumes_from` entries that a service shares', count(SHARES_MAX), 'rejected'],
    ['volumes of a service that have a policy', count(volumePolicy.VOLUME_POLICIES_MAX), 'rejected'],
    ['backups that a policy keeps', count(volumePolicy.KEPT_BACKUPS_MAX), 'rejected'],
    [
      'recent manual backups of a volume that retention spares',
      count(volumePolicy.MANUAL_BACKUPS_MAX),
      '`keep` decides on older ones',
    ],
    ['paths that a policy excludes', count(volumePolicy.EXCLUDED_PATHS_MAX), 'rejected'],
    ['backups of a volume at a target without a policy', count(volumePolicy.KEPT_BACKUPS_MAX), 'rejected'],
    [
      'backups of all removed volumes',
      count(volumePolicy.LEFTOVER_BACKUPS_MAX),
      "the oldest are forgotten, each volume's newest last, with an alert; [restic alone](backups.md#restore-with-restic-alone) still reads them",
    ],
    ['standby copies of a volume', count(volumePolicy.COPIES_MAX), 'rejected'],
    [
      'the interval of standby copies',
      `${time(volumePolicy.COPY_INTERVAL_MS_MIN)} to ${time(volumePolicy.COPY_TIME_MS_MAX)}`,
      'rejected',
    ],
    ['`max_pause` of a capture', time(volumePolicy.PAUSE_MS_MAX), 'rejected'],
    [
      'restarts counted in a restart window',
      count(WINDOW_RESTARTS_MAX),
      'a higher `--restart-max-attempts` acts as this',
    ],
    [
      'autoscaling target for `rps` or `concurrency`',
      `${TRAFFIC_TARGET_MIN} to ${count(TRAFFIC_TARGET_MAX)}`,
      'rejected',
    ],
    [
      'idle time before scaling to zero',
      `${time(IDLE_AFTER_MS_MIN)} to ${time(IDLE_AFTER_MS_MAX)}`,
      'rejected',
    ],
    ['smallest subnet', `/${SUBNET_PREFIX_MAX}`, 'rejected'],
    [
      'a compose file',
      `${size(YAML_TEXT_MAX)}, ${count(YAML_NODES_MAX)} YAML nodes with aliases expanded`,
      'rejected',
    ],
    [
      'what the YAML aliases of a file stand for',
      `${YAML_DEPTH_MAX} levels, ${size(YAML_EXPANDED_TEXT_MAX)} of text`,
      'rejected',
    ],
    [
      'a Marathon app or pod',
      `an id of ${count(ID_LENGTH_MAX)} characters, ${count(PORTS_MAX)} ports`,
      'rejected',
    ],
    [
      "a Kubernetes container's `env`, `command` and `args`",
      `${size(EXPANDED_TOTAL_MAX)}, expanded`,
      'rejected',
    ],
    ["a Kubernetes pod's labels and volumes", count(POD_ENTRIES_MAX), 'rejected'],
    [
      'a Kubernetes or Marathon file',
      `${size(MANIFEST_LIMITS.characters)}, ${count(MANIFEST_LIMITS.nodes)} YAML nodes with aliases expanded`,
      'rejected',
    ],
    [
      'text that variables add to a file of variables',
      size(ENV_EXPANSION_MAX),
      'rejected, or read [raw](compose.md#files-of-variables) with a warning',
    ],
    ['services, networks, secrets and configs of a stack', count(STACK_OBJECTS_MAX), 'rejected'],
    [
      'the files that a remote `up` sends',
      `${SENT_FILES_MAX.toLocaleString('en-US')} with their directories, ${size(SENT_BYTES_MAX)}, ${size(SENT_PACKED_BYTES_MAX)} compressed`,
      'refused',
    ],
    [
      'the read-only files that a local `up` copies',
      `${count(COPIED_FILES_MAX)} with their directories, ${size(COPIED_BYTES_MAX)}`,
      'the bind keeps its service on this node',
    ],
    ['a stack as JSON, with its secrets and configs in base64', size(STACK_REQUEST_BYTES_MAX), 'rejected'],
    ['a package', size(PACKAGE_BYTES_MAX), 'rejected'],
    ['packages in a git repository', count(REPOSITORY_PACKAGES_MAX), 'rejected'],
    [
      'sent files in the earlier revisions of a stack',
      `${size(SENT_HISTORY_BYTES_MAX)} compressed`,
      'the oldest revision is deleted',
    ],
    ['revisions of a stack or an installed package', count(REVISIONS_MAX), 'the oldest is deleted'],
    ['name of an installed package', `${STACK_NAME_MAX} characters`, 'rejected'],
  ]),

  '## Selector services',
  table(LIMIT_COLUMNS, [
    ['ports of a selector, and exposed ports of a service', count(SELECTOR_PORTS_MAX), 'rejected'],
    ['addresses of a selector', count(SELECTOR_ADDRESSES_MAX), 'rejected'],
  ]),

  '## Cluster',
  table(LIMIT_COLUMNS, [
    ['heartbeat period range', `${time(HEARTBEAT_MS_MIN)} to ${time(HEARTBEAT_MS_MAX)}`, 'rejected'],
    [
      'certificate lifetime range',
      `${time(CERTIFICATE_LIFETIME_MS_MIN)} to ${time(CERTIFICATE_LIFETIME_MS_MAX)}`,
      'rejected',
    ],
    [
      'root certificate lifetime',
      time(rootLifetimeMs),
      '[rotate it](../concepts/security.md#join-tokens-and-certificates) before then',
    ],
    ['clock skew between nodes', time(backdateMs), 'new certificates are not valid yet'],
    [
      'one Raft entry',
      `${BATCH_BYTES_MAX / 1e6} MB, ${count(BATCH_ACTIONS_MAX)} actions`,
      "an API change is rejected; a stack and the scheduler's work are split",
    ],
    ['an API request body', size(REQUEST_BYTES_MAX), 'rejected, unless it carries a stack'],
    ['a message between nodes', size(defaultLimits.messageBytesMax), 'rejected'],
    [
      'idempotency keys',
      `${count(OUTCOMES_MAX)}, for ${time(OUTCOME_TTL_MS)}`,
      'the oldest is forgotten, and would apply again',
    ],
    [
      'heartbeats that the leader aims for',
      `${HEARTBEATS_PER_SECOND} per second`,
      'workers send them less often',
    ],
    [
      "interval between a worker's heartbeats",
      `${HEARTBEAT_PERIODS_MAX} periods`,
      'the leader receives more than it aims for',
    ],
    [
      'sockets of nodes at a manager',
      `${count(socketsMax(Infinity))}, or its limit on open files less ${count(RESERVED_FILES)}`,
      'rejected; keepalive connections [yield first](../operating/scale.md#settings)',
    ],
    [
      'nodes from which they queue at a new leader',
      count(BACKLOG_NODES_MIN),
      'they wait up to 25 ms longer per node',
    ],
    ['services with their own metrics', count(MEASURED_SERVICES_MAX), 'the newest are omitted, and counted'],
    [
      'tasks of a node with their own metrics',
      count(MEASURED_TASKS_MAX),
      'the rest are omitted, and counted',
    ],
    [
      'routes of a node with their own metrics',
      count(MEASURED_ROUTES_MAX),
      'the rest are omitted, and counted',
    ],
    ['nodes in one `swarmd doctor` run', count(DOCTOR_NODES_MAX), 'the rest are listed as not checked'],
  ]),
  'A node receives the endpoints of [its networks, and of the ports and routes that it serves](../concepts/networking.md#what-a-node-knows). Updates that concern many nodes are batched, for up to half a second with a thousand.',

  '## Placement',
  table(LIMIT_COLUMNS, [
    ['taints of a node, tolerations of a service', count(TAINTS_MAX), 'rejected'],
    ['spread limits of a service, and replica limits', count(PLACEMENT_LIMITS_MAX), 'rejected'],
  ]),

  '## Grants',
  table(LIMIT_COLUMNS, [
    ['grants of one pattern', count(GRANTS_MAX), 'rejected'],
    ['length of a grant', `${count(GRANT_LENGTH_MAX)} characters`, 'rejected'],
    [
      'objects that a refusal names',
      `${OBJECTS_SHOWN_MAX}, with ${ITEMS_SHOWN_MAX} settings each`,
      'the others are counted',
    ],
  ]),

  '## Routes and their owners',
  table(LIMIT_COLUMNS, [
    [
      'routes of a service',
      count(routeLimits.SERVICE_ROUTES_MAX),
      'rejected; fewer fit into one Raft entry if they have long options',
    ],
    ['routes of a cluster', count(routeLimits.CLUSTER_ROUTES_MAX), 'rejected'],
    ['host and path of a route', `${HOST_LENGTH_MAX} and ${count(PATH_LENGTH_MAX)} characters`, 'rejected'],
    ['a duration of a route', time(routeLimits.ROUTE_DURATION_MS_MAX), 'rejected'],
    ['allowed ranges of a route, and trusted proxies', count(routeLimits.ADDRESS_RANGES_MAX), 'rejected'],
    ['a maintenance page', size(routeLimits.MAINTENANCE_PAGE_BYTES_MAX), 'rejected'],
    [
      'maintenance pages and password files of a service, counted for each route',
      size(routeLimits.ROUTE_FILES_BYTES_MAX),
      'rejected',
    ],
    ['roots of an ACME directory', size(routeLimits.DIRECTORY_ROOTS_LENGTH_MAX), 'rejected'],
    [
      'ACME hosts without a grant',
      `${routeLimits.ACME_HOSTS_MAX.scoped} in a caller's stacks; ${routeLimits.ACME_HOSTS_MAX.unscoped} in the cluster for an operator`,
      'it [needs a grant](../operating/access/grants.md#routes)',
    ],
    [
      'ACME certificates of removed hosts without a grant',
      count(routeLimits.ABANDONED_ORDERS_MAX),
      'the same, for each new host',
    ],
    ['nodes with problems that a route lists', count(NODE_PROBLEMS_MAX), 'the others are omitted'],
  ]),

  '## Identities',
  table(LIMIT_COLUMNS, [
    ['tokens, client certificates and sign-ins', count(IDENTITIES_MAX), 'rejected, unless one has expired'],
    ['stack patterns of an identity', count(IDENTITY_PATTERNS_MAX), 'rejected'],
    [
      'time that an expired identity stays listed',
      time(EXPIRED_KEPT_MS),
      "deleted by the leader's next hourly check",
    ],
    ['TCP connections that have not authenticated', count(ANONYMOUS_CONNECTIONS_MAX), 'the oldest is closed'],
    ["pipelined requests of a connection to the dashboard's port", count(PIPELINED_MAX), 'closed'],
    ['time for a TCP connection to authenticate', time(ANONYMOUS_MS), 'closed'],
    ['data from all such connections', size(ANONYMOUS_BYTES_MAX), 'those that sent most are closed'],
  ]),

  '## The audit log',
  table(LIMIT_COLUMNS, [
    [
      'age of an audit record',
      `${time(AUDIT_AGE_MS.default)} by default, at least ${time(AUDIT_AGE_MS.min)}`,
      'it is deleted',
    ],
    [
      'size of the audit log',
      `${size(AUDIT_BYTES.default)} by default, ${size(AUDIT_BYTES.min)} to ${size(AUDIT_BYTES.max)}`,
      '[records are evicted](../operating/access/audit.md#bounds)',
    ],
    ['a value, command or reason in an audit record', `${AUDIT_TEXT_MAX} characters`, 'it is cut'],
    ['records in a page of `audit.list`', count(AUDIT_PAGE_MAX), 'rejected'],
    ['audit records that a daemon queues', count(QUEUED_ENTRIES_MAX), 'they are only in its log'],
    [
      'records of denials from one daemon',
      `${KEYS_MAX + 1} every ${time(FLUSH_INTERVAL_MS)}`,
      'the rest are summed up',
    ],
    ['refusals on one listener', `${count(REFUSALS_PER_SECOND)} a second`, 'they are delayed, by up to 2 s'],
  ]),

  '## Sign-in and join tokens',
  table(LIMIT_COLUMNS, [
    ['created join tokens', count(JOIN_TOKENS_MAX), 'rejected; spent ones make room'],
    ['labels of a join token', size(JOIN_TOKEN_LABELS_BYTES_MAX), 'rejected'],
    ['an expired or used-up join token', time(SPENT_JOIN_TOKEN_MS), 'no longer listed'],
    ['mapped groups', count(oidc.GROUP_MAPPINGS_MAX), 'rejected'],
    ['time to complete a sign-in', time(oidc.SIGN_IN_ATTEMPT_MS), 'refused'],
    ['lifetime of a sign-in', time(oidc.SIGN_IN_MS), 'sign in again'],
    ['sign-ins of one person', count(oidc.SIGN_INS_PER_PERSON_MAX), 'the oldest ends'],
    ['sign-ins of a cluster', count(oidc.SIGN_INS_MAX), 'refused; expired ones make room'],
    ['trust rules for CI', count(trust.TRUST_RULES_MAX), 'rejected'],
    ["lifetime of a CI job's token", time(trust.TRUST_TTL_MAX_MS), 'rejected'],
    ['valid tokens of one trust rule', count(trust.CI_TOKENS_PER_RULE_MAX), 'refused'],
    ['valid tokens of all trust rules', count(trust.CI_TOKENS_MAX), 'refused'],
    ['a request without credentials', size(signIn.SIGN_IN_BYTES_MAX), 'rejected'],
    ['such requests to a manager from one address', rate(signIn.SIGN_IN_CALLS_PER_ADDRESS), 'rejected'],
    ['such requests to a manager from all addresses', rate(signIn.SIGN_IN_CALLS), 'rejected'],
    [
      'a response of the identity provider',
      `${time(PROVIDER_TIMEOUT_MS)}, ${size(PROVIDER_RESPONSE_BYTES_MAX)}`,
      'the sign-in fails',
    ],
    ['calls that wait for the identity provider', count(PROVIDER_CALLS_MAX), 'rejected'],
  ]),

  '## WebSocket streams',
  table(LIMIT_COLUMNS, [
    ['WebSockets of one caller at a listener', count(streams.CALLER_STREAMS_MAX), 'rejected'],
    ["a client's message on a WebSocket", size(streams.STREAM_MESSAGE_BYTES_MAX), 'closed'],
    ["time until a WebSocket's parameters", time(streams.FIRST_MESSAGE_MS), 'closed'],
    ["time to answer a WebSocket's ping", time(PING_MS), 'closed'],
  ]),

  '## Watches',
  table(LIMIT_COLUMNS, [
    ['watches of one caller on a manager', count(WATCHES_MAX), 'rejected'],
    ['messages that wait for the reader of a watch', count(WATCH_QUEUE_MAX), 'they are replaced by all rows'],
    ["watches of one caller through a manager's Kubernetes API", count(KUBERNETES_WATCHES_MAX), 'rejected'],
    [
      'changes of one Kubernetes kind from which a watch can resume',
      `${count(HISTORY_CHANGES_MAX)}, for ${HISTORY_MS / 60_000} minutes`,
      '`410 Expired`; the client lists again',
    ],
  ]),

  '## Logs, terminals and graphs',
  table(LIMIT_COLUMNS, [
    ['services and tasks in one log stream', count(LOG_REFS_MAX), 'rejected'],
    ['characters of a search in logs', count(LOG_SEARCH_LENGTH_MAX), 'rejected'],
    [
      'age of the log of a removed task',
      time(defaultLogRetention.maxAgeMs),
      'deleted; set it with `--keep-logs`',
    ],
    [
      'kept logs on a node',
      `${size(defaultLogRetention.maxBytes)} compressed, of ${count(KEPT_LOGS_MAX)} containers`,
      `the service with the most loses its oldest; set the size with \`--keep-logs\`, to ${size(KEPT_LOG_BYTES_MIN)} or more`,
    ],
    ['one kept log', 'about half of that size', 'its earlier lines are dropped'],
    [
      'time to save the logs of a task',
      `${time(SAVE_MS_MAX)}, and ${time(SAVE_SILENCE_MS)} without a line from the log driver`,
      'the task is removed all the same',
    ],
    [
      'time for which saving a long log waits for tasks that start',
      time(SAVE_DEFERRAL_MS),
      'it goes on beside them',
    ],
    [
      'kept log of a container that its own task replaces, as after a reboot without a leader',
      `${count(HASTY_SAVE.lines)} lines, saved within ${time(HASTY_SAVE.ms)}`,
      'earlier lines are dropped, or all if the time runs out',
    ],
    [
      'deletions of kept logs that a node can miss while it is away',
      count(LOG_DELETIONS_MAX),
      'the logs of the earliest deletions stay until they expire',
    ],
    [
      'log lines in a page',
      `${count(LOG_PAGE_LINES_MAX)}, with ${count(LOG_PAGE_CHARACTERS_MAX)} characters`,
      '[the oldest are left out](../guides/dashboard/logs.md)',
    ],
    [
      'services whose logs a page reads from an older daemon',
      count(LOG_PAGE_STREAMS_MAX),
      'the others are left out',
    ],
    ['connections in the graph of a stack', count(GRAPH_EDGES_MAX), 'none is drawn'],
    ['tasks of one node on the map', count(TILES_MAX), 'the others are counted'],
    ['events in a page', count(EVENTS_SHOWN_MAX), 'the oldest are left out'],
  ]),

  '## Timeouts',
  '[ADR 34](../internals/adr/0034-reconnect-and-grace.md) explains when nodes are marked down. Those times are for a heartbeat period of 1 s.',
  table(
    ['wait', 'time', 'then'],
    [
      ['a silent node', time(HEARTBEATS_MISSED_MAX * heartbeatMs), 'it is marked down'],
      [
        'a silent daemon on a responsive machine',
        time(keepaliveExtraSilenceMs(heartbeatMs) + HEARTBEATS_MISSED_MAX * heartbeatMs),
        'it is marked down',
      ],
      [
        'an overdue node, if the leader is slow or misses most of its nodes',
        `up to ${time(stallAllowanceMs(heartbeatMs, 0))} more`,
        'it is marked down',
      ],
      [
        'a new leader, for a node',
        `${grace(1)}, or ${grace(HEARTBEAT_PERIODS_MAX)} in the largest clusters`,
        'it is marked down',
      ],
      [
        'a new leader, for an unreachable manager',
        `${time(unreachableManagerMs(heartbeatMs))}, or ${time(silentLeaderMs(heartbeatMs))} for a predecessor that fell silent`,
        'it is marked down',
      ],
      ['an announced restart', time(RESTART_PERIODS_MAX * heartbeatMs), 'it is marked down'],
      [
        'a silent node, during `exec`, `attach`, `cp` or `compose run`',
        time(LINK_SILENCE_MS),
        'the command ends',
      ],
      [
        'a node that stays down',
        time(defaultClusterSpec.orphanAfterMs),
        'its tasks are orphaned and release their addresses, except those that still wait for it or could be recalled, and exclusive ones and those with local volumes, unless a fence has ended them',
      ],
      [
        'an unreachable engine',
        `${time(RUNTIME_GRACE_MS)}; ${time(ENGINE_AWAITED_MS)} for pods that restart in place`,
        "its node's tasks are moved, except those that serve and cannot be replaced",
      ],
      [
        "the node that has a task's volume",
        time(VOLUME_WAIT_MS),
        'the task starts elsewhere, unless its affinity is `required`',
      ],
      [
        'a task that is being replaced',
        time(STOP_WAIT_MS),
        'its replacement starts anyway, unless it is exclusive or uses the same local volume',
      ],
      [
        'the removed dependants of a removed service',
        `${time(REMOVAL_WAIT_MS)} plus their stop grace period`,
        'it stops anyway',
      ],
      ['a new task in an update', time(UPDATE_START_DEADLINE_MS), 'it counts as failed'],
      ["a task's published ports to open", time(LISTEN_WAIT_MS), 'it counts as running'],
      ["a task's routed ports to open", time(LISTEN_ROUNDS_MAX * LISTEN_WAIT_MS), 'it counts as running'],
      [
        "a task's published ports to open, while it is starved of CPU time",
        time(LISTEN_ROUNDS_MAX * LISTEN_WAIT_MS),
        'it counts as running',
      ],
      ['an image pull without progress', time(PULL_SILENCE_MS), 'the attempt fails'],
      ['an API call, for a leader', time(LEADER_WAIT_MS), '`NO_LEADER`'],
      ['an API call whose leader was lost', time(CALL_RETRY_MS), '`OUTCOME_UNKNOWN`'],
    ],
  ),

  '## Charts',
  table(LIMIT_COLUMNS, [
    [
      'samples of the last hour on a manager',
      size(TIERS[0]?.bytesMax ?? 0),
      'the oldest samples of single tasks are dropped, then the oldest sums; the chart [says so](../guides/dashboard/charts.md#what-is-kept)',
    ],
    ['samples of the last day on a manager', size(TIERS[1]?.bytesMax ?? 0), 'the same'],
    ['samples of the last week on a manager', size(TIERS[2]?.bytesMax ?? 0), 'the same'],
    ['tasks, sums or routes in one round of samples', count(ROWS_MAX), 'the others have gaps'],
    [
      'tasks, services, nodes or routes that samples name',
      count(CATALOG_MAX),
      'those that ended first leave the lists of members',
    ],
    [
      'nodes that are asked in every round of samples',
      count(CALLS_PER_ROUND),
      'they take up to 4 turns, and repeat their last values; one whose tasks changed is asked at once',
    ],
    [
      'tasks of a cluster that is sampled in every round',
      count(TASKS_PER_ROUND),
      'for each 25,000 more, one more round in up to 4 repeats the last values',
    ],
    [
      'tasks that a node reads in one round',
      count(READS_PER_ROUND_MAX),
      'they take turns, and repeat their last values',
    ],
    ['tasks or routes that a node reports in one round', count(REPORT_ROWS_MAX), 'the others are left out'],
    ['routes that all routers report in one round', count(ROUTE_ROWS_MAX), 'each reports its busiest'],
    ['disk space that samples leave free', size(FREE_BYTES), 'they are kept in memory only'],
    ['members in a chart', count(MEMBERS_MAX), '`INVALID_ARGUMENT`'],
    ['deployments in a chart', count(DEPLOYMENTS_MAX), 'the latest are marked'],
  ]),

  '## History',
  table(LIMIT_COLUMNS, [
    [
      'age of the history',
      time(HISTORY_AGE_MS),
      'the oldest files are deleted; set it with `--history-max-age`, to 1 min or more',
    ],
    [
      'size of the history on a manager',
      size(HISTORY_BYTES),
      'the same; set it with `--history-max-size`, to 1 MiB or more',
    ],
    [
      "a failed task's output in its event",
      `${OUTPUT_LINES_MAX} lines of ${OUTPUT_LINE_CHARACTERS_MAX} characters, ${count(OUTPUT_CHARACTERS_MAX)} in all`,
      'earlier lines are left out, and long ones cut',
    ],
    [
      'outputs for one version of a service and one exit code',
      `${OUTPUTS_PER_WINDOW} in ${OUTPUT_WINDOW_MS / 60_000} min`,
      'further failures have an event without output',
    ],
    [
      'disk space that the history leaves free',
      size(recorderLimits.freeBytes),
      'recording pauses, and leaves a [gap](../operating/history/time-machine.md#gaps)',
    ],
    ['changes that wait for the disk', count(recorderLimits.backlogChanges), 'the same'],
    ['calls that wait for a past state, per manager', count(PAST_CALLS_MAX), '`RESOURCE_EXHAUSTED`'],
  ]),

  '## Events',
  table(LIMIT_COLUMNS, [
    ['events in one response', count(EVENT_PAGE_MAX), 'the next page has the rest'],
    ['wait for an event', time(EVENT_WAIT_MS_MAX), 'rejected'],
    ['values of one filter of events', count(EVENT_FILTER_VALUES_MAX), 'rejected'],
    ['lines of a timeline', count(TIMELINE_LINES_MAX), 'the oldest are omitted, with a warning'],
  ]),

  '## Cluster images',
  table(LIMIT_COLUMNS, [
    ['images in a cluster', count(IMAGES_MAX), 'the push is rejected'],
    ['disk space that images leave free', size(RESERVED_BYTES), 'the push or the fetch fails'],
    ['an unused image that has a name', time(UNUSED_NAMED_MS), 'it is removed'],
    ['an unused image without a name', time(UNUSED_UNNAMED_MS), 'it is removed'],
    ['a holder that sends nothing', time(FETCH_SILENCE_MS), 'the next one is tried'],
  ]),

  '## Backup targets',
  table(LIMIT_COLUMNS, [
    [
      '`volume cp` and `volume files` at once, on each manager',
      String(BACKUP_READERS_MAX),
      'the command fails',
    ],
    [
      'replaced data that is copied from another file system into a kept volume',
      size(KEPT_COPY_BYTES_MAX),
      'it stays on its file system',
    ],
    ['requests that keep failing, without progress', time(TARGET_RETRY_MS_MAX), 'the operation fails'],
    [
      "daily checks that read all of a volume's backups",
      `one for each ${size(CHECK_PART_BYTES)} of the volume, at most ${CHECK_PARTS_MAX}`,
      'each reads a larger part',
    ],
    ["another cluster's lock delays a save", time(LOCK_WAIT_MS), 'the lock is removed'],
    [
      "another cluster's lock delays the deletion of old states",
      `${time(LOCK_STALE_MS)} from its last renewal`,
      'the lock is removed',
    ],
    ["restic's idle caches on a node", size(RESTIC_CACHE_BYTES_MAX), 'the least recently used are deleted'],
  ]),

  '## Builds of commits',
  table(LIMIT_COLUMNS, [
    ['images of a commit', count(builds.imagesPerCommit), 'the commit fails before any build'],
    [
      'contexts of a commit, after `.dockerignore`',
      `${size(builds.contextBytes)}, ${count(builds.contextFiles)} files`,
      'the commit fails before any build',
    ],
    [
      'a Dockerfile, `.dockerignore` or build secret',
      size(builds.fileBytes),
      'the commit fails before any build',
    ],
    ['time of a build', time(builds.timeMs), 'the build is ended, and the commit fails'],
    ['a built image', size(builds.imageBytes), 'the image is removed, and the commit fails'],
    ['output of a build', `${count(builds.logCharacters)} characters`, 'the middle is omitted'],
    ['a line of output', `${count(builds.lineCharacters)} characters`, 'the line is omitted'],
    [
      'builds on a node',
      `${builds.runningPerNode} running, ${builds.waitingPerNode} waiting`,
      'the next node builds',
    ],
    [
      "free space on the disks of a builder's data directory and engine",
      `at least ${size(builds.freeBytes)}`,
      'the next node builds; a commit fails after it has filled two disks',
    ],
    [
      "BuildKit's cache on a builder",
      `${size(builds.cacheBytes)}, and a fifth of the engine's disk`,
      'the least used entries are deleted',
    ],
    ['contexts that a builder keeps', size(builds.keptContextBytes), 'the least used are deleted'],
    ['unnamed images of the classic builder', count(builds.cachedStages), 'the oldest are deleted'],
  ]),

  '## Following',
  table(LIMIT_COLUMNS, [
    [
      'interval of a repository or an image tag',
      `${time(POLL_INTERVAL_MS_MIN)} to ${time(POLL_INTERVAL_MS_MAX)}`,
      'rejected',
    ],
    [
      'backoff after failed polls',
      time(POLL_BACKOFF_MS_MAX),
      'it grows no further, unless the interval is longer',
    ],
    ['concurrent polls, of repositories and of tags each', count(CONCURRENT_POLLS_MAX), 'the others wait'],
    ["listing a repository's references", time(git.queryMs), '`FetchFailed`'],
    [
      'values that a stack keeps',
      `${count(VALUES_MAX)}, of ${VALUES_BYTES_MAX / 1024} KiB in all`,
      'rejected',
    ],
    [
      'previous values, together with the present ones',
      'about 350 KiB',
      'the command warns, and they are not kept',
    ],
    ['time of one fetch', time(git.fetchMs), '`FetchFailed`'],
    ['size of one fetch', size(git.fetchBytes), '`TooLarge`'],
    [
      'submodules that a commit uses',
      `${count(git.submodules)}, nested ${count(git.submoduleDepth)} deep, of ${size(git.fetchBytes)} in all`,
      '`TooLarge`',
    ],
    ['commits between two deployed ones', count(Math.max(...ANCESTOR_DEPTHS)), '`HistoryRewritten`'],
    ['an included file, `env_file`, secret or config of a commit', size(FILE_BYTES_MAX), '`InvalidFiles`'],
    [
      'files in the directories that are read of a commit',
      count(COMMIT_ENTRIES_MAX),
      'the commit is refused',
    ],
    ['API calls and notes of the plan of a commit', count(PLAN_REQUESTS_MAX), '`Refused`'],
    [
      'loading a commit, without its builds',
      `${time(git.loadMs)}, ${size(git.loadHeapBytes)} of heap, a stack of ${size(git.definitionBytes)}`,
      '`TooLarge`',
    ],
    ['body of a push hook', size(HOOK_BYTES_MAX), 'status 413; the next poll finds the push'],
    [
      'polls that hooks start, for one stack through one manager',
      `one in ${time(HOOK_INTERVAL_MS)}`,
      'the hooks share the next poll',
    ],
    ['records of commits in a stack', count(COMMIT_ATTEMPTS_MAX), 'the oldest is dropped'],
    ['stored build log of a commit', `${count(STORED_LOG_LENGTH_MAX)} characters`, 'its start is dropped'],
    ['rolled-back digests of a service', count(REJECTED_DIGESTS_MAX), 'the oldest may be tried again'],
  ]),

  '## The HTTP router',
  table(LIMIT_COLUMNS, [
    [
      'threads that serve routes on a node',
      `${ROUTER_THREADS_MAX}, and one per core`,
      'requests wait; the limits of a node are for all threads together',
    ],
    ['client connections on a node', count(router.connectionsMax), 'reset'],
    ['routed requests in progress on a node', count(router.requestsMax), 'status 503'],
    ['requests that wait for a task, per service and port on a node', count(router.heldMax), 'status 503'],
    [
      "one client's connections, and its requests",
      `${CLIENT_SHARE * 100} % of what the others leave`,
      'reset, or status 503; a proxy in front is one client, unless it uses the PROXY protocol',
    ],
    ['requests for one port of a service', `${SERVICE_SHARE * 100} % of what the others leave`, 'status 503'],
    ['HTTP/2 responses that one client has not read', size(router.unsentBytesMax), 'its streams are reset'],
    [
      'HTTP/2 uploads on a node that tasks have not read',
      `${size(router.unreadBytesMax)}; of one client, ${CLIENT_SHARE * 100} % of what the others leave`,
      'streams are reset',
    ],
    ['head of a routed request', size(router.headBytesMax), 'status 431'],
    ["head of a task's response", size(router.responseHeadBytesMax), 'status 502'],
    ['PROXY header, and first bytes or TLS handshake of a client', time(router.handshakeMs), 'closed'],
    ['time for the head of an HTTP/1 request', time(router.headMs), 'status 408'],
    ['an idle connection of a client', time(router.keepAliveMs), 'closed'],
    ['the rest of a body after its response', time(router.lingerMs), 'closed'],
    ['streams of an HTTP/2 connection', count(router.streamsMax), 'refused'],
    ['pipelined requests of a connection', count(router.pipelinedMax), 'closed'],
    ['connecting to a task', time(router.connectMs), 'another task is tried'],
    ['times that a request is sent', count(router.sendsMax), 'status 502'],
    ['body that is kept for a retry', size(router.replayBytesMax), 'no retry'],
    ['smallest body that is compressed', size(router.compressedBytesMin), 'sent as it is'],
    ['responses that a thread compresses at a time', count(router.encodersMax), 'sent as they are'],
  ]),

  '## Route guards',
  table(LIMIT_COLUMNS, [
    ['bcrypt cost in a password file', count(BCRYPT_COST_MAX), 'rejected'],
    [
      'passwords that wait to be hashed on a node',
      `${WAITING_PER_ROUTE_MAX} for a route, ${WAITING_PER_CLIENT_MAX} of one client`,
      'status 503',
    ],
    [
      'clients that a rate limit remembers on a node',
      `${count(RATE_CLIENTS_MAX)} to ${count(2 * RATE_CLIENTS_MAX)}`,
      'the longest silent get a full bucket',
    ],
    [
      'wait for a task of an authentication service',
      `the route's \`hold\`; outside the cluster at most ${forwardAuthLimits.holdMs / 1_000} s`,
      'status 503',
    ],
    ['its response', `${forwardAuthLimits.timeoutMs / 1_000} s, or a shorter \`timeout\``, 'status 503'],
    ['the body of its refusal', `${forwardAuthLimits.bodyBytesMax / 1_024} KiB`, 'sent without the body'],
  ]),

  '## Quotas and webhooks',
  table(LIMIT_COLUMNS, [
    ['quotas', count(QUOTAS_MAX), 'rejected'],
    ['webhooks', count(WEBHOOKS_MAX), 'rejected'],
    [
      "alerts that share a webhook's message",
      `within ${time(GATHER_MS)}, ${MESSAGE_EVENTS_MAX} listed`,
      'the others are counted',
    ],
    [
      'messages that wait for a webhook',
      count(QUEUE_MESSAGES_MAX),
      'alerts join the last message of their kind',
    ],
    ['an attempt to deliver a message', time(ATTEMPT_TIMEOUT_MS), 'it is retried'],
    [
      'retries of a message',
      `for ${time(RETRY_FOR_MS)}, at most ${time(RETRY_MAX_MS)} apart`,
      'it is dropped, and counted',
    ],
  ]),

  '## Frameworks',
  table(LIMIT_COLUMNS, [
    ['frameworks', count(frameworks.FRAMEWORKS_MAX), 'rejected'],
    ['name of a framework', `${frameworks.FRAMEWORK_NAME_LENGTH_MAX} characters`, 'rejected'],
    ['roles of a framework', count(frameworks.FRAMEWORK_ROLES_MAX), 'rejected'],
    [
      'roles with a weight',
      `${frameworks.ROLE_WEIGHTS_MAX}, each from ${frameworks.ROLE_WEIGHT_MIN} to ${count(frameworks.ROLE_WEIGHT_MAX)}`,
      'rejected',
    ],
    ['failover timeout', `${frameworks.FAILOVER_TIMEOUT_MS_MAX / DAY_MS} days`, 'rejected'],
    [
      'time to subscribe again after a change of leader',
      `at least ${time(frameworks.RESUBSCRIBE_GRACE_MS)}`,
      'the framework and its tasks are removed',
    ],
    [
      "a framework's tasks whose end is not acknowledged",
      count(frameworks.FRAMEWORK_TASKS_MAX),
      'launches are refused',
    ],
    [
      "a framework's acknowledged tasks that are kept",
      count(frameworks.ENDED_TASKS_KEPT),
      'the oldest is removed',
    ],
    ['launches in an accept', count(frameworks.LAUNCHES_PER_ACCEPT_MAX), 'rejected'],
    ['offers, statuses or tasks named in a call', count(frameworks.CALL_ITEMS_MAX), 'rejected'],
    [
      "stop grace period of a framework's task",
      time(frameworks.LAUNCH_STOP_GRACE_MS_MAX),
      'the launch is refused',
    ],
    [
      'repetition of a status',
      `after ${time(frameworks.STATUS_RETRY_MS)}, doubling to ${time(frameworks.STATUS_RETRY_MS_MAX)}`,
      'it goes on until acknowledged',
    ],
    [
      'unread events of a framework',
      `${count(frameworks.EVENTS_QUEUED_MAX)}, or none read for ${time(frameworks.STREAM_STALL_MS)}`,
      'its stream is closed',
    ],
  ]),

  '## Certificates of routes',
  table(LIMIT_COLUMNS, [
    ['ACME orders in progress', count(ORDERS_AT_ONCE), 'the others wait'],
    [
      'ACME orders of an account',
      `${orders.ORDERS_BURST}, then one every ${time(orders.ORDER_INTERVAL_MS)}`,
      'the others wait',
    ],
    ['time for an ACME order', time(acme.ORDER_TIMEOUT_MS), 'it fails, and is repeated'],
    ['ACME orders by DNS-01 in progress', '1', 'the others wait'],
    ['time for lego to publish a record', time(RECORD_TIMEOUT_MS), 'the order fails'],
    ["a DNS provider's variables", size(routeLimits.DNS_VARIABLES_LENGTH_MAX), 'rejected'],
    ['resolvers for DNS-01', count(routeLimits.DNS_RESOLVERS_MAX), 'rejected'],
    ['a response of the CA', size(acme.RESPONSE_BYTES_MAX), 'the order fails'],
    ['a wait that the CA asks for', time(orders.BLOCKED_MAX_MS), 'the order is repeated then'],
    [
      'failed orders for a host in an hour',
      count(orders.FAILURES_PER_HOUR),
      'the next waits, except for `route retry`',
    ],
    [
      'a chain that stands in for another',
      size(KEPT_CHAIN_LENGTH_MAX),
      'it serves only the routes that name it',
    ],
    ['certificates in a chain', count(CHAIN_LENGTH_MAX), 'rejected'],
  ]),

  '## Node',
  table(LIMIT_COLUMNS, [
    [
      'automatically assigned published ports',
      `${DYNAMIC_PORT_FIRST}-${DYNAMIC_PORT_LAST}`,
      'none is assigned',
    ],
    [
      'records of the image that a stack last ran for a tag',
      `${count(USED_IMAGES_MIN)}, and up to ${count(USED_IMAGES_MAX)} whose images the engine has`,
      'the oldest are deleted, and `compose up` [warns](projects/README.md) that it cannot tell the version',
    ],
    ['ports of process tasks', `${PROCESS_PORT_FIRST}-${PROCESS_PORT_LAST}`, 'the task is rejected'],
    [
      'log of a process task, per stream',
      `${size(PROCESS_LOG_BYTES_MAX)} to ${size(2 * PROCESS_LOG_BYTES_MAX)}`,
      'the oldest lines are dropped',
    ],
    [
      'log of a container without a log setting',
      `${LOG_FILES} files of ${size(LOG_FILE_BYTES)}`,
      'the oldest file is deleted',
    ],
    ['log of a daemon with `--detach`', `2 files of ${size(DAEMON_LOG_BYTES)}`, 'the older file is replaced'],
    [
      'the access log',
      `${ACCESS_LOG_OLD_FILES + 1} files of ${size(ACCESS_LOG_FILE_BYTES)}`,
      'the oldest file is deleted',
    ],
    [
      'lines of the access log that wait for the disk',
      size(ACCESS_LOG_BUFFER_BYTES),
      'new ones are dropped, and counted',
    ],
    ['a path in the access log', `${count(ACCESS_LOG_TEXT_MAX)} characters`, 'it is cut'],
    ['a log line', size(LOG_LINE_BYTES_MAX), 'it is split'],
    [
      'local volumes that a node reports',
      count(REPORTED_VOLUMES_MAX),
      'a new service does not find its data in older ones',
    ],
    [
      'volumes in the result of `volume.list`',
      count(LISTED_VOLUMES_MAX),
      'the rest are counted, and can be read by name',
    ],
    [
      'time in which a node counts the sizes of its volumes',
      time(MEASURE_MS),
      'the rest have no size in the list',
    ],
    ['external names that lead to one another', count(ALIASES_MAX), 'NXDOMAIN'],
    ['DNS queries waiting for upstream servers', count(WAITING_CLIENTS_MAX), 'SERVFAIL'],
  ]),
  "Linux limits the path of a unix socket to 107 bytes. If the data directory's path is too long for that, set `--socket`.",
];

export function limitTables(): string {
  return blocks.join('\n\n');
}
