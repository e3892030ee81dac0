/**
 * The import table: which files may import which, which are pure, and which adapt each third-party package.
 *
 * lint-config.ts generates the linter's configuration from it, and test/unit/repo/import-rules.test.ts checks every
 * import of src against it, in more detail than the linter can express.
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
const ORCHESTRATION = [...LEAVES, 'manager/state/**', 'manager/orchestrator/**', 'manager/replacement/**'];
const PURE_MANAGER = [
  'manager/state/**',
  'manager/{orchestrator,replacement}/**',
  'manager/update/**',
  'manager/dependencies/**',
  'manager/scheduler/**',
  'manager/sharing/**',
  'manager/preemption/**',
  'manager/allocator/**',
  'manager/forecast/**',
  'manager/frameworks/core/**',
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
      'manager/dispatcher/**',
      'manager/api/**',
      'manager/admission/**',
      'manager/canary/**',
      'manager/traffic/**',
      'manager/samples/**',
      'manager/quotas/**',
      'manager/routes/**',
      'manager/resources/**',
      'manager/selectors/**',
      'manager/summary/**',
      'manager/webhooks/**',
      'manager/certificates/**',
      'manager/stacks/**',
      'manager/history/**',
      'manager/follow/**',
      'manager/audit/**',
      'manager/events/**',
      'manager/frameworks/**',
      'registry/**',
      'stack/**',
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
    mayImport: [...LEAVES, 'manager/**', 'stack/**', 'raft/**', 'rpc/**', 'pki/**'],
  },
  {
    files: ['manager/scheduler/**', 'manager/allocator/**'],
    mayImport: [...LEAVES, 'manager/state/**'],
    pure: true,
  },
  {
    files: ['manager/dispatcher/core/**'],
    mayImport: [...LEAVES, 'manager/state/**', 'manager/certificates/core/**'],
    pure: true,
  },
  // The orchestrators ask for replacements, which go by the orchestrators' slots.
  {
    files: ['manager/orchestrator/**', 'manager/replacement/**'],
    mayImport: ORCHESTRATION,
    pure: true,
  },
  // These ask the scheduler where a task would go.
  {
    files: [
      'manager/orchestrator/rebalance.ts',
      'manager/orchestrator/lost-runtime.ts',
      'manager/orchestrator/handover.ts',
    ],
    mayImport: [...ORCHESTRATION, 'manager/scheduler/**'],
    pure: true,
  },
  // The updater uses the orchestrators' slots and task factory.
  {
    files: ['manager/update/**'],
    mayImport: [...ORCHESTRATION, 'manager/admission/spec-checks.ts'],
    pure: true,
  },
  // A start-first update asks the scheduler whether the old task keeps the new one out.
  {
    files: ['manager/update/slot-step.ts'],
    mayImport: [...ORCHESTRATION, 'manager/scheduler/**'],
    pure: true,
  },
  // Groups of services and preemptors are placed by the scheduler's filters, and move tasks as the orchestrators do.
  {
    files: ['manager/sharing/**', 'manager/preemption/**'],
    mayImport: [...ORCHESTRATION, 'manager/scheduler/**'],
    pure: true,
  },
  // Dependencies are judged by the orchestrators' slots and the updater's view of outdated tasks.
  {
    files: ['manager/dependencies/**'],
    mayImport: [...ORCHESTRATION, 'manager/update/**', 'manager/admission/spec-checks.ts'],
    pure: true,
  },
  // The chain of all planners, run by the control loop and on a tentative copy.
  {
    files: ['manager/forecast/**'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'manager/admission/volume-origins.ts'],
    pure: true,
  },
  {
    files: ['manager/stacks/{atomic,changes,checks,revisions,snapshot}.ts'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'stack/**'],
    pure: true,
  },
  {
    files: ['manager/admission/**'],
    mayImport: [...LEAVES, 'manager/quotas/check.ts', 'manager/state/**', 'manager/certificates/core/**'],
    pure: true,
  },
  // It wraps the proposer.
  {
    files: ['manager/admission/admission.ts'],
    mayImport: [...LEAVES, 'manager/admission/**', 'manager/quotas/**', 'manager/state/**'],
  },
  {
    files: ['manager/quotas/{check,demand,scaling,usage}.ts'],
    mayImport: ORCHESTRATION,
    pure: true,
  },
  {
    files: ['manager/audit/{tables,difference,records,retention}.ts'],
    mayImport: [...LEAVES, 'manager/state/**', 'stack/**'],
    pure: true,
  },
  { files: ['manager/frameworks/allocation/**'], mayImport: LEAVES, pure: true },
  {
    files: ['manager/frameworks/core/**'],
    mayImport: [...LEAVES, ...PURE_MANAGER, 'manager/frameworks/allocation/**'],
    pure: true,
  },
  { files: ['manager/webhooks/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/certificates/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/samples/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/canary/verdict.ts'], mayImport: LEAVES, pure: true },
  { files: ['manager/follow/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/images/{plan,records}.ts'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  {
    files: ['manager/events/*.ts'],
    mayImport: [...LEAVES, 'manager/access/caller-scope.ts', 'manager/api/**', 'manager/events/core/**'],
    mayImportTypes: ['manager/history/event-log.ts'],
  },
  { files: ['manager/events/core/**'], mayImport: [...LEAVES, 'manager/state/**'], pure: true },
  { files: ['manager/state/**'], mayImport: LEAVES, pure: true },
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
  { files: ['stack/**'], mayImport: LEAVES, pure: true },
  { files: ['compose/**'], mayImport: [...LEAVES, 'stack/**'], pure: true },
  { files: ['formats/**'], mayImport: [...LEAVES, 'stack/**', 'compose/**'], pure: true },
  { files: ['http/**'], mayImport: LEAVES, mayImportTypes: ['manager/api/**'] },
  { files: ['http/client-pinning.ts'], mayImport: [...LEAVES, 'pki/join-token.ts'] },
  { files: ['client/**'], mayImport: [...LEAVES, 'http/client.ts'] },
  { files: ['install/**'], mayImport: [...LEAVES, 'system/**', 'data-plane/stop.ts'] },
  { files: ['remote/**'], mayImport: [...LEAVES, 'system/**', 'rpc/address.ts', 'install/**'] },
  { files: ['doctor/**'], mayImport: [...LEAVES, 'system/**', 'rpc/**', 'pki/**', 'network/**'] },
  { files: ['doctor/core/**'], mayImport: [...LEAVES, 'network/plan/**'], pure: true },
  { files: ['daemon/**'], mayImport: ['!(cli|dashboard)/**'] },
  {
    files: ['cli/**'],
    mayImport: [
      ...LEAVES,
      'rpc/**',
      'stack/**',
      'compose/**',
      'formats/**',
      'daemon/**',
      'install/**',
      'registry/**',
      'remote/**',
      'doctor/**',
      'system/program.ts',
      'http/client*.ts',
      'dashboard/server/server.ts',
      'dashboard/server/summary-fallback.ts',
    ],
  },
  {
    files: ['dashboard/**'],
    mayImport: [
      ...LEAVES,
      'cli/output/**',
      'cli/connection/conflict-retry.ts',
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
      'compose/**',
      'formats/**',
      'stack/**',
      'registry/pin-images.ts',
      'cli/output/**',
      'cli/connection/conflict-retry.ts',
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
  'openid-client': ['manager/oidc/relying-party.ts'],
  undici: ['ingress/http/**'],
  bcryptjs: ['ingress/routing/bcrypt-thread.ts'],
  'acme-client': ['manager/certificates/acme.ts'],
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
    'manager/dispatcher/requests.ts',
    'worker/connection/session-message.ts',
    'dashboard/browser/pages/deploy/loader/globals.ts',
  ],
  re2js: ['model/placement/pattern.ts', 'dashboard/browser/pages/deploy/loader/node/module.ts'],
  'js-yaml': ['compose/**'],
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

/** Globals that pure files may not use: time, I/O and asynchrony. */
export const impureGlobals: readonly string[] = [
  'Date',
  'Promise',
  'WebSocket',
  'clearInterval',
  'clearTimeout',
  'console',
  'crypto',
  'fetch',
  'globalThis',
  'performance',
  'process',
  'queueMicrotask',
  'setImmediate',
  'setInterval',
  'setTimeout',
];
