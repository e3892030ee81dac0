/**
 * The import table: which files may import which, which are pure, and which adapt each third-party package.
 *
 * test/unit/repo/import-rules.test.ts checks every import of src against it, and lints the pure files with
 * purity.jsonc.
 *
 * Invariant: every file of src matches a rule, and the last matching rule applies.
 */

/** What the files of one part of src may import. Paths are globs below src. */
export interface ImportRule {
  readonly files: readonly string[];
  /** Globs of the files of src they may import, besides their own directory. */
  readonly mayImport: readonly string[];
  /** Globs of files of src of which only types may be imported. */
  readonly mayImportTypes?: readonly string[];
  /** No timers, input or output, clock, randomness, promises or logging. */
  readonly pure?: true;
}

/**
 * The folders of src, lowest first. None imports from a later one, not even types, whatever its rule allows.
 * compat/ has no place here, because each of its folders serves another part.
 */
export const topFolders: readonly string[] = [
  'base',
  'model',
  'system',
  'outgoing',
  'pki',
  'rpc',
  'raft',
  'registry',
  'stacks',
  'presentation',
  'problems',
  'projects',
  'http',
  'client',
  'worker',
  'dns',
  'network',
  'ingress',
  'data-plane',
  'builds',
  'manager',
  'audit',
  'membership',
  'kubernetes',
  'host',
  'dashboard',
  'daemon',
  'cli',
];

/**
 * The folders of src/manager, lowest first. The same holds among them.
 * The files directly in src/manager wire them together and come last (ADR 93).
 */
export const managerGroups: readonly string[] = [
  'state',
  'admission',
  'planning',
  'calls',
  'access',
  'records',
  'cluster',
  'controllers',
  'api',
];

const LEAVES = ['base/**', 'model/**', 'compat/status/sentences.ts'];
const STATE = [...LEAVES, 'manager/state/**'];
const ORCHESTRATION = [...STATE, 'manager/planning/{orchestrator,replacement}/**'];
/** The scheduler, and the files that tell it where a task's data is and record where it goes. */
const PLACEMENT = ['manager/planning/scheduler/**', 'manager/planning/volumes/{binding,records}.ts'];
const PLANNERS = [...STATE, 'manager/planning/*/**', 'compat/planning/**'];
/** The components of a node depend only on each other's types; src/daemon wires them together. */
const NODE_PARTS = ['worker/**', 'network/**', 'dns/**', 'ingress/**'];
// Each folder of compat/ has the rule of the part that it serves.
const DISPATCHER_CORE = ['manager/cluster/dispatcher/core/**', 'compat/dispatcher/**'];
const KUBERNETES_SCHEMA = 'manager/controllers/kubernetes/schema/**';
const KUBERNETES_VIEWS = 'manager/controllers/kubernetes/views/**';
const STACK_PLANS = ['stacks/plan/**', 'compat/stacks/**'];
const COMPOSE = ['stacks/compose/**', 'compat/compose/**'];
const CLI = ['cli/**', 'compat/cli/**'];

/** Every part of src, general before specific. */
export const importRules: readonly ImportRule[] = [
  { files: ['base/**'], mayImport: [], pure: true },
  // The clock, random, log and file adapters, and the asynchronous queues and channels.
  {
    files: [
      'base/{abort,backoff,clock,random,log,durable-files,channel,fan-in,read-bounded,line-reader,semaphore,then-followed,time-order}.ts',
    ],
    mayImport: [],
  },
  { files: ['model/**'], mayImport: ['base/**', 'model/**'], pure: true },
  // Only the readers of codes decode a sentence (ADR 181).
  {
    files: ['model/status/{task,update,node}-codes.ts'],
    mayImport: [...LEAVES, 'compat/status/**'],
    pure: true,
  },
  { files: ['compat/status/**'], mayImport: [...LEAVES, 'compat/status/**'], pure: true },
  { files: ['system/**'], mayImport: ['base/**'] },
  { files: ['outgoing/**'], mayImport: LEAVES },
  { files: ['registry/**'], mayImport: LEAVES },
  { files: ['registry/client.ts'], mayImport: [...LEAVES, 'outgoing/request.ts'] },
  { files: ['registry/credential-helpers.ts'], mayImport: [...LEAVES, 'system/limited-process.ts'] },
  { files: ['pki/**'], mayImport: ['base/**', 'model/network/ip-address.ts'] },
  { files: ['rpc/**'], mayImport: [...LEAVES, 'pki/**', 'system/libc.ts', 'system/open-files.ts'] },
  { files: ['raft/**'], mayImport: ['base/**'] },
  { files: ['raft/core/**'], mayImport: ['base/**'], pure: true },
  // Runs the driver in a thread, with its own connections to the peers.
  { files: ['raft/thread/**'], mayImport: [...LEAVES, 'raft/**', 'rpc/**', 'system/**'] },
  {
    files: ['manager/*.ts', ...managerGroups.map((group) => `manager/${group}/**`), 'compat/controllers/**'],
    mayImport: [
      ...LEAVES,
      'manager/*/**',
      'compat/{controllers,planning}/**',
      'outgoing/**',
      'registry/**',
      'stacks/plan/**',
      'rpc/**',
      'pki/**',
    ],
    // Only the types of proposal outcomes and membership; manager.ts alone drives Raft.
    mayImportTypes: ['raft/types.ts'],
  },
  {
    files: ['manager/api/{doctor,methods}.ts', 'compat/api/**'],
    mayImport: [...LEAVES, 'manager/*/**', 'compat/api/**'],
  },
  {
    files: ['manager/controllers/kubernetes/**'],
    mayImport: [...LEAVES, 'manager/*/**', 'stacks/**', ...STACK_PLANS],
  },
  {
    files: [KUBERNETES_SCHEMA],
    mayImport: [...LEAVES, 'stacks/compose/yaml/tree.ts', 'stacks/formats/kubernetes/apply/merge.ts'],
  },
  { files: ['manager/controllers/kubernetes/schema/published.ts'], mayImport: ['system/program.ts'] },
  // The leader reads commits in child processes.
  {
    files: ['manager/controllers/follow/{git,loader}/**'],
    mayImport: [
      ...LEAVES,
      'manager/calls/repositories.ts',
      'manager/controllers/follow/{git,loader,core}/**',
      '{builds,outgoing,projects,registry,stacks,system}/**',
    ],
  },
  {
    files: ['manager/controllers/follow/attempt-run.ts'],
    mayImport: [...LEAVES, 'manager/*/**', 'projects/backup.ts'],
  },
  { files: ['manager/options.ts'], mayImport: [], mayImportTypes: [...LEAVES, 'raft/**', 'rpc/**'] },
  { files: ['manager/manager.ts'], mayImport: [...LEAVES, 'stacks/plan/**', 'raft/**', 'rpc/**', 'pki/**'] },
  { files: ['manager/records/events/core/**'], mayImport: [...STATE, 'stacks/plan/fields.ts'], pure: true },
  // The cores that need only the state.
  {
    files: [
      'manager/state/**',
      'manager/admission/**',
      'manager/planning/allocator/**',
      'manager/records/samples/core/**',
      'manager/controllers/certificates/core/**',
      'manager/controllers/follow/core/**',
      'manager/controllers/backup-targets/schedule.ts',
      'manager/controllers/webhooks/core/**',
      'manager/controllers/problems/timeline.ts',
    ],
    mayImport: STATE,
    pure: true,
  },
  {
    files: ['manager/controllers/images/{build-plan,names,plan,records}.ts'],
    mayImport: [...STATE, 'manager/records/stacks/revisions.ts'],
    pure: true,
  },
  { files: DISPATCHER_CORE, mayImport: [...STATE, ...DISPATCHER_CORE], pure: true },
  // These connect the store to Raft.
  {
    files: ['manager/state/{state-machine,proposer,propose-all}.ts'],
    mayImport: LEAVES,
    mayImportTypes: ['raft/types.ts'],
  },
  // These wrap the proposer.
  { files: ['manager/admission/admission.ts', 'manager/admission/quotas/reservation.ts'], mayImport: STATE },
  { files: ['manager/admission/quotas/{check,demand,usage}.ts'], mayImport: STATE, pure: true },
  // The orchestrators ask for replacements, which go by the orchestrators' slots.
  { files: ['manager/planning/{orchestrator,replacement}/**'], mayImport: ORCHESTRATION, pure: true },
  // Updates and dependencies change specs by themselves, which must pass the checks of any new spec.
  {
    files: ['manager/planning/update/**', 'manager/planning/dependencies/**'],
    mayImport: [
      ...ORCHESTRATION,
      'manager/planning/update/**',
      'manager/admission/spec-checks.ts',
      'compat/stacks/key-adoption.ts',
    ],
    pure: true,
  },
  {
    files: ['compat/planning/**'],
    mayImport: [...ORCHESTRATION, 'compat/stacks/key-adoption.ts'],
    pure: true,
  },
  // A task is recalled only if it is up to date and still has its address.
  {
    files: ['manager/planning/orchestrator/recall.ts'],
    mayImport: [...ORCHESTRATION, ...PLACEMENT, 'manager/planning/update/dirty.ts'],
    pure: true,
  },
  // An address passes from a task to its successor.
  {
    files: [
      'manager/planning/allocator/lasting-addresses.ts',
      'manager/planning/allocator/former-addresses.ts',
    ],
    mayImport: [...ORCHESTRATION, 'manager/planning/allocator/**'],
    pure: true,
  },
  // These ask the scheduler where a task would go.
  {
    files: [
      'manager/planning/orchestrator/{rebalance,lost-runtime,stop-first}.ts',
      'manager/planning/replacement/wait-reader.ts',
      'manager/planning/update/slot-step.ts',
      'manager/planning/sharing/**',
      'manager/planning/preemption/**',
      'manager/planning/dependencies/takeovers.ts',
    ],
    mayImport: [...ORCHESTRATION, ...PLACEMENT],
    pure: true,
  },
  // The chain of all planners, run by the control loop and on a tentative copy.
  {
    files: ['manager/planning/{phases,planners}.ts', 'manager/planning/{forecast,volumes}/**'],
    mayImport: [...PLANNERS, 'manager/planning/planners.ts', 'manager/admission/volume-origins.ts'],
    pure: true,
  },
  { files: PLACEMENT, mayImport: [...STATE, ...PLACEMENT], pure: true },
  {
    files: [
      'manager/records/audit/{tables,difference,passwords,records,retention}.ts',
      'manager/records/stacks/**',
    ],
    mayImport: [...STATE, 'stacks/plan/**'],
    pure: true,
  },
  {
    files: ['manager/records/events/*.ts'],
    mayImport: [
      ...LEAVES,
      'manager/access/caller-scope.ts',
      'manager/state/tenures.ts',
      'manager/calls/*.ts',
    ],
    mayImportTypes: ['manager/records/history/event-log.ts'],
  },
  {
    files: ['manager/controllers/autoscaling/within-quotas.ts'],
    mayImport: [...ORCHESTRATION, 'manager/admission/quotas/**'],
    pure: true,
  },
  {
    files: [
      'manager/controllers/stacks/{atomic,changes,checks,migrations}.ts',
      'compat/controllers/adopted-keys.ts',
    ],
    mayImport: [
      ...PLANNERS,
      'manager/controllers/stacks/migrations.ts',
      'manager/records/stacks/**',
      ...STACK_PLANS,
      'compat/controllers/adopted-keys.ts',
    ],
    pure: true,
  },
  {
    files: ['manager/controllers/canary/verdict.ts', 'manager/controllers/frameworks/allocation/**'],
    mayImport: LEAVES,
    pure: true,
  },
  {
    files: ['manager/controllers/frameworks/core/**'],
    mayImport: [...PLANNERS, 'manager/controllers/frameworks/allocation/**'],
    pure: true,
  },
  {
    files: ['manager/controllers/volumes/core/**'],
    mayImport: [...PLANNERS, 'manager/admission/**'],
    pure: true,
  },
  {
    files: NODE_PARTS,
    mayImport: [...LEAVES, 'outgoing/**', 'rpc/**', 'system/**'],
    mayImportTypes: NODE_PARTS,
  },
  {
    files: [
      'worker/core/**',
      'network/plan/**',
      'dns/{table,record-index,record-names,selector-names,offered-names,resolve,srv-targets,upstream-cache}.ts',
      'ingress/{table,balancer,proxy-protocol}.ts',
      'ingress/inside/callers.ts',
      'ingress/routing/{addresses,authority,caller-policy,pages,path-readings,peer,rate-limiter,request-headers,site}.ts',
    ],
    mayImport: LEAVES,
    mayImportTypes: NODE_PARTS,
    pure: true,
  },
  {
    files: ['data-plane/**'],
    mayImport: [...LEAVES, 'system/**', 'dns/**', 'ingress/**', 'data-plane/**'],
    mayImportTypes: NODE_PARTS,
  },
  {
    files: ['data-plane/{lifetime,routing-diff,demand}.ts', 'data-plane/routers/scaling.ts'],
    mayImport: LEAVES,
    mayImportTypes: [...NODE_PARTS, 'data-plane/protocol.ts'],
    pure: true,
  },
  { files: STACK_PLANS, mayImport: [...LEAVES, ...STACK_PLANS], pure: true },
  { files: COMPOSE, mayImport: [...LEAVES, ...STACK_PLANS, ...COMPOSE], pure: true },
  {
    files: ['{stacks,compat}/formats/**'],
    mayImport: [...LEAVES, ...STACK_PLANS, 'stacks/compose/**', 'compat/formats/**'],
    pure: true,
  },
  // The planner of projects also runs in a browser, and reaches files and the cluster only through its ports.
  {
    files: ['projects/**'],
    mayImport: [
      ...LEAVES,
      'projects/**',
      'stacks/**',
      'compat/stacks/earlier-{retries,versions}.ts',
      'registry/{pin-images,resolve-image}.ts',
    ],
  },
  {
    files: ['http/**'],
    mayImport: [...LEAVES, 'registry/lookup-cache.ts'],
  },
  { files: ['http/metrics/process.ts'], mayImport: [...LEAVES, 'system/{open-files,program}.ts'] },
  { files: ['http/client-pinning.ts'], mayImport: [...LEAVES, 'pki/join-token.ts'] },
  // The front end of Kubernetes' API. The daemon loads it only when it is on.
  {
    files: ['kubernetes/**'],
    mayImport: [
      ...LEAVES,
      KUBERNETES_SCHEMA,
      KUBERNETES_VIEWS,
      'stacks/formats/kubernetes/label-selector.ts',
    ],
  },
  {
    files: ['kubernetes/server/**'],
    mayImport: [
      ...LEAVES,
      'kubernetes/**',
      KUBERNETES_SCHEMA,
      KUBERNETES_VIEWS,
      'http/**',
      'system/program.ts',
      'stacks/formats/kubernetes/kinds.ts',
    ],
  },
  {
    files: ['builds/**'],
    mayImport: [
      ...LEAVES,
      'builds/**',
      'projects/build-order.ts',
      'stacks/compose/**',
      'registry/**',
      'system/**',
    ],
  },
  {
    files: ['builds/{archive-index,pack}.ts', 'builds/node/**'],
    mayImport: [
      ...LEAVES,
      'builds/**',
      'stacks/compose/**',
      'registry/**',
      'projects/{build-order,files,ports}.ts',
      'system/archive-program.ts',
      'http/client.ts',
      'worker/images/**',
      'worker/runtime/artifacts/entries.ts',
      'worker/runtime/docker/engine.ts',
    ],
    mayImportTypes: ['rpc/types.ts'],
  },
  { files: ['client/**'], mayImport: [...LEAVES, 'http/client.ts'] },
  { files: ['host/install/**'], mayImport: [...LEAVES, 'system/**', 'data-plane/stop.ts'] },
  { files: ['host/remote/**'], mayImport: [...LEAVES, 'system/**', 'rpc/address.ts', 'host/install/**'] },
  {
    files: ['host/doctor/**'],
    mayImport: [...LEAVES, 'system/**', 'rpc/**', 'pki/**', 'network/**', 'builds/buildx.ts'],
  },
  {
    files: ['host/doctor/core/**'],
    mayImport: [...LEAVES, 'network/plan/**', 'problems/nodes.ts'],
    pure: true,
  },
  {
    files: ['audit/**'],
    mayImport: [...LEAVES, 'manager/**', 'rpc/**', 'stacks/plan/fields.ts'],
    mayImportTypes: ['http/access/gate.ts'],
  },
  {
    files: ['membership/**'],
    mayImport: [...LEAVES, '{manager,network,pki,raft,rpc,system,worker}/**'],
  },
  { files: ['daemon/**'], mayImport: ['!(cli|compat|dashboard|presentation)/**'] },
  // What the CLI and the dashboard share. It knows neither a terminal nor a page.
  { files: ['problems/**'], mayImport: [...LEAVES, 'presentation/{route-errors,service-state,volumes}.ts'] },
  { files: ['problems/report/**'], mayImport: [...LEAVES, 'problems/**', 'presentation/format.ts'] },
  { files: ['problems/{facts,nodes}.ts'], mayImport: LEAVES, pure: true },
  {
    files: ['manager/controllers/problems/keeper.ts'],
    mayImport: [...LEAVES, 'manager/*/**', 'problems/**'],
  },
  { files: ['presentation/**'], mayImport: [...LEAVES, 'stacks/compose/**'] },
  {
    files: CLI,
    mayImport: [
      ...LEAVES,
      ...CLI,
      ...STACK_PLANS,
      'rpc/**',
      'stacks/compose/**',
      'stacks/formats/**',
      'projects/**',
      'builds/**',
      'daemon/**',
      'membership/**',
      'manager/controllers/follow/git/{git,repositories}.ts',
      'host/install/**',
      'outgoing/**',
      'registry/**',
      'host/remote/**',
      'host/doctor/**',
      'system/{oom-score,program,thread-pool}.ts',
      'http/{client*,channel-client}.ts',
      'http/docker/{convert/*,errors,exact-json,go-json,schema}.ts',
      'presentation/**',
      'problems/**',
      'dashboard/{views.ts,server/server.ts,shared/**}',
      'compat/dashboard/summary-fallback.ts',
    ],
  },
  {
    files: ['dashboard/**', 'compat/dashboard/**'],
    mayImport: [
      ...LEAVES,
      'dashboard/{views.ts,server/**,shared/**}',
      'compat/dashboard/**',
      'presentation/**',
      'problems/**',
      'http/wire.ts',
      'http/streams/**',
      'http/web/**',
      'system/dashboard-bundle.ts',
    ],
  },
  { files: ['problems/report/last-output.ts'], mayImport: [...LEAVES, 'stacks/plan/spec-credentials.ts'] },
  // This code runs in a browser. Its bundle fails if what it uses needs a module of Node.
  {
    files: ['dashboard/browser/**'],
    mayImport: [
      ...LEAVES,
      'dashboard/views.ts',
      'dashboard/shared/**',
      'stacks/compose/**',
      'stacks/formats/**',
      'stacks/plan/**',
      'projects/**',
      'registry/pin-images.ts',
      'presentation/**',
      'problems/**',
      'http/wire.ts',
    ],
  },
];

/** The only files of src that may import a package (an import of its subpaths counts). */
export const packageAdapters: Readonly<Record<string, readonly string[]>> = {
  level: ['raft/storage/level-database.ts'],
  dockerode: ['worker/runtime/docker/**'],
  dns2: ['dns/codec.ts'],
  ws: ['rpc/**', 'http/streams/**', 'kubernetes/streams/**'],
  'openid-client': ['manager/access/oidc/relying-party.ts'],
  jose: ['manager/access/oidc/token-issuer.ts'],
  undici: ['ingress/http/**'],
  'apache-md5': ['ingress/routing/bcrypt-thread.ts'],
  bcryptjs: ['ingress/routing/bcrypt-thread.ts'],
  'acme-client': ['manager/controllers/certificates/acme.ts'],
  fastify: ['http/**'],
  commander: ['cli/**'],
  preact: ['dashboard/browser/**'],
  'lucide-preact': ['dashboard/browser/**'],
  '@dagrejs/dagre': ['dashboard/browser/pages/stacks/**'],
  uplot: ['dashboard/browser/pages/charts/**'],
  '@xterm/xterm': ['dashboard/browser/pages/terminal/**'],
  '@xterm/addon-fit': ['dashboard/browser/pages/terminal/**'],
  '@codemirror/commands': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/lang-yaml': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/language': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/lint': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/search': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/state': ['dashboard/browser/pages/deploy/**'],
  '@codemirror/view': ['dashboard/browser/pages/deploy/**'],
  '@noble/hashes': ['dashboard/browser/pages/deploy/loader/node/crypto.ts'],
  pako: ['dashboard/browser/pages/deploy/loader/node/zlib.ts'],
  buffer: ['dashboard/browser/pages/deploy/loader/node/buffer.ts'],
  '@lezer/highlight': ['dashboard/browser/pages/deploy/**'],
  '@lydell/node-pty': ['worker/runtime/process/terminal.ts'],
  aws4: ['worker/volumes/restic/**'],
  'tar-fs': ['cli/**'],
  'tar-stream': ['worker/runtime/artifacts/entries.ts', 'worker/images/archive.ts', 'builds/context.ts'],
  yauzl: ['worker/runtime/artifacts/entries.ts'],
  zod: [
    'model/validation/**',
    'manager/cluster/dispatcher/{requests,reported-codes}.ts',
    'worker/connection/session-message.ts',
    'dashboard/browser/pages/deploy/loader/globals.ts',
  ],
  re2js: [
    'builds/dockerignore.ts',
    'model/placement/pattern.ts',
    'stacks/compose/traefik/patterns.ts',
    'dashboard/browser/pages/deploy/loader/node/module.ts',
  ],
  protobufjs: ['manager/controllers/kubernetes/schema/protobuf.ts'],
  'js-yaml': ['stacks/compose/**'],
  msgpackr: ['model/**', 'rpc/**', 'raft/**', 'manager/**'],
};

/** What a pure file may use of Node: modules and names that compute and do nothing else; null is every name. */
export const pureBuiltins: Readonly<Record<string, readonly string[] | null>> = {
  'node:buffer': ['Buffer', 'isUtf8'],
  'node:crypto': [
    'createHash',
    'createHmac',
    'createPrivateKey',
    'hash',
    'KeyObject',
    'timingSafeEqual',
    'X509Certificate',
  ],
  // Only to load a pure package on first use, as model/placement/pattern.ts does.
  'node:module': ['createRequire'],
  'node:net': ['isIP', 'isIPv4', 'isIPv6', 'BlockList'],
  'node:path/posix': null,
  'node:zlib': ['gunzipSync'],
};
