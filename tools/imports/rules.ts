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
  /** Globs within their own directory that they may not import. */
  readonly mayNotImport?: readonly string[];
  /** No timers, input or output, clock, randomness, promises or logging. */
  readonly pure?: true;
}

const LEAVES = ['base/**', 'model/**'];
const ORCHESTRATION = [
  ...LEAVES,
  'manager/state/**',
  'manager/planning/orchestrator/**',
  'manager/planning/replacement/**',
];
const PURE_MANAGER = [
  'manager/state/**',
  'manager/planning/{orchestrator,replacement}/**',
  'manager/planning/update/**',
  'manager/planning/dependencies/**',
  'manager/planning/scheduler/**',
  'manager/planning/sharing/**',
  'manager/planning/preemption/**',
  'manager/planning/allocator/**',
  'manager/planning/forecast/**',
  'manager/controllers/frameworks/core/**',
];
/** The components of a node depend only on each other's types; src/daemon wires them together. */
const NODE_PARTS = ['worker/**', 'network/**', 'dns/**', 'ingress/**'];

/** Every part of src, general before specific. */
export const importRules: readonly ImportRule[] = [
  { files: ['base/**'], mayImport: [], pure: true },
  // The clock, random and log adapters, and the asynchronous queues and channels.
  { files: ['base/{backoff,clock,random,log,bounded-queue,channel,fan-in,semaphore}.ts'], mayImport: [] },
  { files: ['model/**'], mayImport: ['base/**'], pure: true },
  { files: ['system/**'], mayImport: ['base/**'] },
  { files: ['registry/**'], mayImport: LEAVES },
  { files: ['pki/**'], mayImport: ['base/**'] },
  { files: ['rpc/**'], mayImport: [...LEAVES, 'pki/**', 'system/libc.ts', 'system/open-files.ts'] },
  { files: ['raft/**'], mayImport: ['base/**'] },
  { files: ['raft/core/**'], mayImport: ['base/**'], pure: true },
  {
    files: ['manager/**'],
    mayImport: [
      ...LEAVES,
      ...PURE_MANAGER,
      'manager/cluster/dispatcher/**',
      'manager/api/**',
      'manager/calls/**',
      'manager/admission/**',
      'manager/controllers/canary/**',
      'manager/controllers/traffic/**',
      'manager/records/samples/**',
      'manager/admission/quotas/**',
      'manager/routes/**',
      'manager/resources/**',
      'manager/selectors/**',
      'manager/records/summary/**',
      'manager/controllers/webhooks/**',
      'manager/controllers/certificates/**',
      'manager/controllers/stacks/**',
      'manager/records/history/**',
      'manager/controllers/follow/**',
      'manager/records/audit/**',
      'manager/records/events/**',
      'manager/controllers/frameworks/**',
      'registry/**',
      'stacks/plan/**',
      'rpc/**',
      'pki/**',
    ],
    // Only the types of proposal outcomes and membership; manager.ts alone drives Raft.
    mayImportTypes: ['raft/types.ts'],
    mayNotImport: ['manager/manager.ts'],
  },
  {
    files: ['manager/options.ts'],
    mayImport: [],
    mayImportTypes: [...LEAVES, 'manager/**', 'raft/**', 'rpc/**'],
  },
  {
    files: ['manager/manager.ts'],
    mayImport: [...LEAVES, 'manager/**', 'stacks/plan/**', 'raft/**', 'rpc/**', 'pki/**'],
  },
  {
    files: ['manager/planning/scheduler/**', 'manager/planning/allocator/**'],
    mayImport: [...LEAVES, 'manager/state/**'],
    pure: true,
  },
  {
    files: ['manager/cluster/dispatcher/core/**'],
    mayImport: [...LEAVES, 'manager/state/**', 'manager/controllers/certificates/core/**'],
    pure: true,
  },
  // The orchestrators ask for replacements, which go by the orchestrators' slots.
  {
    files: ['manager/planning/orchestrator/**', 'manager/planning/replacement/**'],
    mayImport: ORCHESTRATION,
    pure: true,
  },
  // These ask the scheduler where a task would go.
  {
    files: [
      'manager/planning/orchestrator/rebalance.ts',
      'manager/planning/orchestrator/lost-runtime.ts',
      'manager/planning/orchestrator/handover.ts',
    ],
    mayImport: [...ORCHESTRATION, 'manager/planning/scheduler/**'],
    pure: true,
  },
  // The updater uses the orchestrators' slots and task factory.
  {
    files: ['manager/planning/update/**'],
    mayImport: [...ORCHESTRATION, 'manager/admission/spec-checks.ts'],
    pure: true,
  },
  // A start-first update asks the scheduler whether the old task keeps the new one out.
  {
    files: ['manager/planning/update/slot-step.ts'],
    mayImport: [...ORCHESTRATION, 'manager/planning/scheduler/**'],
    pure: true,
  },
  // Groups of services and preemptors are placed by the scheduler's filters, and move tasks as the orchestrators do.
  {
    files: ['manager/planning/sharing/**', 'manager/planning/preemption/**'],
    mayImport: [...ORCHESTRATION, 'manager/planning/scheduler/**'],
    pure: true,
  },
  // Dependencies are judged by the orchestrators' slots and the updater's view of outdated tasks.
  {
    files: ['manager/planning/dependencies/**'],
    mayImport: [...ORCHESTRATION, 'manager/planning/update/**', 'manager/admission/spec-checks.ts'],
    pure: true,
  },
  // The chain of all planners, run by the control loop and on a tentative copy.
  {
    files: ['manager/planning/forecast/**'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'manager/admission/volume-origins.ts'],
    pure: true,
  },
  {
    files: ['manager/controllers/stacks/{atomic,changes,checks,revisions,snapshot}.ts'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'stacks/plan/**'],
    pure: true,
  },
  {
    files: ['manager/admission/**'],
    mayImport: [
      ...LEAVES,
      'manager/admission/quotas/check.ts',
      'manager/state/**',
      'manager/controllers/certificates/core/**',
    ],
    pure: true,
  },
  // It wraps the proposer.
  {
    files: ['manager/admission/admission.ts'],
    mayImport: [...LEAVES, 'manager/admission/**', 'manager/admission/quotas/**', 'manager/state/**'],
  },
  {
    files: ['manager/admission/quotas/{check,demand,scaling,usage}.ts'],
    mayImport: ORCHESTRATION,
    pure: true,
  },
  {
    files: ['manager/records/audit/{tables,difference,records,retention}.ts'],
    mayImport: [...LEAVES, 'manager/state/**', 'stacks/plan/**'],
    pure: true,
  },
  { files: ['manager/controllers/frameworks/allocation/**'], mayImport: LEAVES, pure: true },
  {
    files: ['manager/controllers/frameworks/core/**'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'manager/controllers/frameworks/allocation/**'],
    pure: true,
  },
  { files: ['manager/controllers/webhooks/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  {
    files: ['manager/controllers/certificates/core/**'],
    mayImport: [...LEAVES, 'manager/state/**'],
    pure: true,
  },
  { files: ['manager/records/samples/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/controllers/canary/verdict.ts'], mayImport: LEAVES, pure: true },
  { files: ['manager/controllers/follow/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  {
    files: ['manager/controllers/images/{plan,records}.ts'],
    mayImport: [...LEAVES, 'manager/state/**'],
    pure: true,
  },
  {
    files: ['manager/records/events/*.ts'],
    mayImport: [
      ...LEAVES,
      'manager/access/caller-scope.ts',
      'manager/calls/**',
      'manager/records/events/core/**',
    ],
    mayImportTypes: ['manager/records/history/event-log.ts'],
  },
  { files: ['manager/records/events/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/state/**'], mayImport: LEAVES, pure: true },
  {
    files: [
      'manager/state/{state-machine,proposer,propose-all}.ts',
      'manager/admission/quotas/{methods,reservation}.ts',
    ],
    mayImport: [...LEAVES, 'manager/**', 'rpc/**'],
    mayImportTypes: ['raft/types.ts'],
  },
  { files: NODE_PARTS, mayImport: [...LEAVES, 'rpc/**', 'system/**'], mayImportTypes: NODE_PARTS },
  {
    files: [
      'worker/core/**',
      'network/plan/**',
      'dns/{table,record-index,record-names,selector-names,resolve,upstream-cache}.ts',
      'ingress/{table,balancer,proxy-protocol}.ts',
      'ingress/routing/{addresses,authority,pages,path-readings,peer,rate-limiter,request-headers,site}.ts',
    ],
    mayImport: LEAVES,
    mayImportTypes: NODE_PARTS,
    pure: true,
  },
  {
    files: ['data-plane/**'],
    mayImport: [...LEAVES, 'system/**', 'dns/**', 'ingress/**'],
    mayImportTypes: NODE_PARTS,
  },
  {
    files: ['data-plane/{lifetime,routing-diff,demand}.ts'],
    mayImport: LEAVES,
    mayImportTypes: [...NODE_PARTS, 'data-plane/protocol.ts'],
    pure: true,
  },
  { files: ['stacks/plan/**'], mayImport: LEAVES, pure: true },
  { files: ['stacks/compose/**'], mayImport: [...LEAVES, 'stacks/plan/**'], pure: true },
  { files: ['stacks/formats/**'], mayImport: [...LEAVES, 'stacks/plan/**', 'stacks/compose/**'], pure: true },
  { files: ['http/**'], mayImport: LEAVES, mayImportTypes: ['manager/api/**'] },
  { files: ['http/client-pinning.ts'], mayImport: [...LEAVES, 'pki/join-token.ts'] },
  { files: ['client/**'], mayImport: [...LEAVES, 'http/client.ts'] },
  { files: ['host/install/**'], mayImport: [...LEAVES, 'system/**', 'data-plane/stop.ts'] },
  { files: ['host/remote/**'], mayImport: [...LEAVES, 'system/**', 'rpc/address.ts', 'host/install/**'] },
  { files: ['host/doctor/**'], mayImport: [...LEAVES, 'system/**', 'rpc/**', 'pki/**', 'network/**'] },
  { files: ['host/doctor/core/**'], mayImport: [...LEAVES, 'network/plan/**'], pure: true },
  { files: ['daemon/**'], mayImport: ['!(cli|dashboard|presentation)/**'] },
  // What the CLI and the dashboard share. It knows neither a terminal nor a page.
  { files: ['presentation/**'], mayImport: [...LEAVES, 'stacks/compose/**'] },
  {
    files: ['cli/**'],
    mayImport: [
      ...LEAVES,
      'rpc/**',
      'stacks/plan/**',
      'stacks/compose/**',
      'stacks/formats/**',
      'daemon/**',
      'host/install/**',
      'registry/**',
      'host/remote/**',
      'host/doctor/**',
      'system/program.ts',
      'http/client*.ts',
      'presentation/**',
      'dashboard/server/server.ts',
      'dashboard/server/summary-fallback.ts',
    ],
  },
  {
    files: ['dashboard/**'],
    mayImport: [
      ...LEAVES,
      'presentation/**',
      'http/wire.ts',
      'http/streams/**',
      'http/web/**',
      'system/dashboard-bundle.ts',
    ],
  },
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
      'registry/pin-images.ts',
      'presentation/**',
      'http/wire.ts',
    ],
  },
];

/** The only files of src that may import a package (an import of its subpaths counts). */
export const packageAdapters: Readonly<Record<string, readonly string[]>> = {
  level: ['raft/storage/level-database.ts'],
  dockerode: ['worker/runtime/docker/**'],
  dns2: ['dns/codec.ts'],
  ws: ['rpc/**', 'http/streams/**'],
  '@peculiar/x509': ['pki/**'],
  'openid-client': ['manager/access/oidc/relying-party.ts'],
  undici: ['ingress/http/**'],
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
  buffer: ['dashboard/browser/pages/deploy/loader/node/buffer.ts'],
  '@lezer/highlight': ['dashboard/browser/pages/deploy/**'],
  '@lydell/node-pty': ['worker/runtime/process/terminal.ts'],
  'tar-fs': ['cli/**'],
  'tar-stream': [
    'worker/runtime/artifacts/entries.ts',
    'worker/images/archive.ts',
    'cli/commands/image/context.ts',
  ],
  '@balena/dockerignore': ['cli/commands/image/context.ts'],
  yauzl: ['worker/runtime/artifacts/entries.ts'],
  zod: [
    'model/validation/**',
    'manager/cluster/dispatcher/requests.ts',
    'worker/connection/session-message.ts',
    'dashboard/browser/pages/deploy/loader/globals.ts',
  ],
  re2js: ['model/placement/pattern.ts', 'dashboard/browser/pages/deploy/loader/node/module.ts'],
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
};
