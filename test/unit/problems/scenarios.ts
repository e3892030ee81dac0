/**
 * For each code, a way to get that problem. `level` is its level. With `isCured`, the first command that it
 * advises must end it. A second scenario for a code has more words in its name.
 */
import { settingsDigest } from '../../../src/manager/state/certificates/sources.ts';
import { NEW_META } from '../../../src/model/meta.ts';
import { withNodeWarnings } from '../../../src/model/status/node-codes.ts';
import { storedStatus } from '../../../src/model/status/task-codes.ts';
import { codedError, STOP_REASONS } from '../../../src/model/status/texts.ts';
import { stopped } from '../../../src/model/stack/stopped.ts';

const DAY_MS = 86_400_000;
const JOB = '--mode replicated-job --restart-condition none';
export const DATA = '--mount source=data,target=/data';
export const REQUIRED = `${DATA} --volume-affinity required`;

const dependant = (db, condition = 'service_healthy') => `
services:
  db: { ${db}, healthcheck: { test: [CMD, "true"] } }
  web: { image: app, depends_on: { db: { condition: ${condition} } } }`;

/** The service has its data on n1, and n2 is idle. */
export async function withData(rig, flags = REQUIRED) {
  rig.nodes.disk('n1').volumes.set('data', 'rows');
  await rig.create(flags);
  rig.addServer('n2');
  await rig.pass(5_000);
}

async function withBackup(rig) {
  await withData(rig);
  await rig.type('swarmd volume backup data --to offsite');
}

export async function drain(rig, id = 'n1', seconds = 10) {
  await rig.type(`swarmd node update --availability drain host-${id}`);
  await rig.pass(seconds * 1_000);
}

export async function lose(rig, id = 'n1', seconds = 10) {
  rig.setStatus(id, { state: 'down', message: 'heartbeat failure' });
  await rig.pass(seconds * 1_000);
}

async function routed(rig, change = {}, route = 'http://a.example=80') {
  await rig.create(`--route ${route}`);
  rig.responses['route.list'] = (routes) => routes.map((one) => ({ ...one, ...change }));
}

const certificate = (tls) => (rig) =>
  routed(rig, { tls: { ...tls, ...(tls.inMs && { expiresAt: rig.cluster.nowMs + tls.inMs }) } });

const following = (source) => async (rig) => {
  await rig.stack('services: { web: { image: app } }');
  rig.responses['stack.list'] = (stacks) => stacks.map((one) => ({ ...one, source }));
  rig.stubs['source.attempts'] = [];
};

const atLimit = (reason) => async (rig) => {
  await rig.create('');
  const problem = { code: reason, severity: 'troubled', what: 'needs more tasks', why: '', help: '' };
  rig.responses['cluster.summary'] = ({ nodes, services }) => ({
    nodes,
    services: services.map((one) => ({ ...one, problems: [problem] })),
  });
};

async function canaries(rig, image, flags = '') {
  await rig.create(`--replicas 2 --update-canary 1 ${flags}`);
  await rig.update(`--image ${image}`);
}

async function clusterBackups(rig, fields) {
  rig.change('backupTarget', 'offsite', { cluster: { schedule: '@daily' }, ...fields });
  rig.stubs['backup-target.save'] = { clusterBackup: { at: rig.cluster.nowMs }, warnings: [] };
}

export const SCENARIOS = {
  Unschedulable: { level: 'broken', play: (rig) => rig.create('--reserve-memory 100g') },
  CrashLoop: { level: 'broken', play: (rig) => rig.create('', 'crash', 30) },
  TaskFailed: {
    level: 'broken',
    isCured: true,
    play: (rig) => rig.create('--restart-condition none', 'crash'),
  },
  'TaskFailed job': {
    level: 'degraded',
    isCured: true,
    async play(rig) {
      await rig.create(JOB, 'crash');
      rig.afterRepair = 'complete';
    },
  },
  TaskStopped: {
    level: 'broken',
    isCured: true,
    async play(rig) {
      await rig.create('--restart-condition none');
      const error = `task: ${STOP_REASONS.apiSocket}`;
      rig.reportTasks('web', storedStatus({ state: 'failed', at: rig.cluster.nowMs, message: '', error }));
      await rig.pass(5_000);
    },
  },
  Restarting: { level: 'broken', play: (rig) => rig.create('', 'crash', 2) },
  'Restarting with code 0': { level: 'broken', play: (rig) => rig.create('--publish 80:80', 'once', 30) },
  SlowStart: { level: 'broken', play: (rig) => rig.create('', 'stuck', 65) },
  Unhealthy: { level: 'degraded', play: (rig) => rig.create('', 'sick', 40) },
  NodeDown: {
    level: 'broken',
    async play(rig) {
      await rig.stack('services: { web: { image: app, deploy: { x-unreachable-grace: 1h } } }');
      await lose(rig);
    },
  },
  AwaitingNode: {
    level: 'progress',
    isCured: true,
    async play(rig) {
      await withData(rig);
      await drain(rig);
    },
  },
  UpdatePaused: {
    level: 'broken',
    isCured: true,
    async play(rig) {
      await rig.create('');
      await rig.update('--image crash');
    },
  },
  RollbackPaused: {
    level: 'broken',
    async play(rig) {
      await rig.create('--update-failure-action rollback');
      rig.cluster.fate = () => 'failed';
      await rig.update('--image next', 30);
    },
  },
  RolloutStalled: {
    level: 'degraded',
    async play(rig) {
      const rollout = 'deploy: { x-rollout: { strategy: rolling, progress_deadline: 20s } }';
      for (const image of ['app', 'stuck'])
        await rig.stack(`services: { web: { image: ${image}, ${rollout} } }`);
      await rig.pass(20_000);
    },
  },
  LastRunFailed: {
    level: 'degraded',
    isCured: true,
    async play(rig) {
      await rig.create(`${JOB} --schedule @hourly`, 'crash', 3_700);
      rig.afterRepair = 'complete';
    },
  },
  SelectsNothing: {
    level: 'broken',
    play: (rig) => rig.stack('services: { front: { x-selector: { labels: { app: none } } } }'),
  },
  PortNotExposed: {
    level: 'degraded',
    isCured: true,
    async play(rig) {
      await rig.type('swarmd network create net');
      await rig.create('--network net --container-label app=web');
      await rig.type(
        'swarmd service create --detach --name front --network net --selector app=web --publish 80:80',
      );
    },
  },
  AwaitingDependency: { level: 'note', play: (rig) => rig.stack(dependant('image: stuck')) },
  DependencyFailing: {
    level: 'note',
    async play(rig) {
      await rig.stack(dependant('image: crash', 'service_completed_successfully'));
    },
  },
  DependencyFailed: {
    level: 'broken',
    play: (rig) =>
      rig.stack(
        dependant(
          'image: crash, deploy: { restart_policy: { condition: none } }',
          'service_completed_successfully',
        ),
      ),
  },
  MaxReplicas: { level: 'degraded', play: atLimit('MaxReplicas') },
  Quota: { level: 'degraded', play: atLimit('Quota') },
  Exited: {
    level: 'broken',
    isCured: true,
    play: (rig) => rig.create('--restart-condition none --publish 80:80', 'once'),
  },
  NoEligibleNode: {
    level: 'broken',
    play: (rig) => rig.create('--mode global --constraint node.labels.gpu==yes'),
  },
  Stopped: {
    level: 'note',
    isCured: true,
    async play(rig) {
      await rig.stack('services: { web: { image: app } }');
      rig.cluster.update(stopped, rig.serviceId('shop_web'));
      await rig.pass(10_000);
    },
  },
  Paused: {
    level: 'broken',
    isCured: true,
    async play(rig) {
      await rig.create('');
      rig.reportTasks('web', { container: { containerId: 'c', pid: 1, paused: true, isPauseUnasked: true } });
    },
  },
  RecentFailures: {
    level: 'note',
    async play(rig) {
      await rig.create('', 'crash', 20);
      rig.isFaulty = false;
      await rig.pass(120_000);
    },
  },
  'RecentFailures after a power cut': {
    level: 'note',
    async play(rig) {
      for (const id of ['n2', 'n3']) rig.addServer(id);
      await rig.create('--mode global', 'app', 600);
      rig.reportTasks('web', { state: 'failed', error: 'task: non-zero exit (255)', at: rig.cluster.nowMs });
      await rig.pass(10_000);
    },
  },
  RolledBack: {
    level: 'note',
    async play(rig) {
      await rig.create('--update-failure-action rollback');
      await rig.update('--image crash', 30);
    },
  },
  Starting: { level: 'progress', play: (rig) => rig.create('', 'stuck') },
  Updating: {
    level: 'progress',
    async play(rig) {
      await rig.create('');
      await rig.update('--image stuck');
    },
  },
  RollingBack: {
    level: 'progress',
    async play(rig) {
      await rig.create('', 'stuck');
      await rig.update('--image app');
      await rig.type('swarmd service rollback --detach web');
      await rig.pass(5_000);
    },
  },
  StartingCanaries: { level: 'progress', play: (rig) => canaries(rig, 'stuck') },
  AwaitingPromotion: { level: 'progress', play: (rig) => canaries(rig, 'next') },
  AnalyzingCanaries: {
    level: 'progress',
    play: (rig) => canaries(rig, 'next', '--route http://a.example=80 --canary-analysis on'),
  },

  NodeLost: { level: 'broken', play: (rig) => lose(rig) },
  NodeLeft: {
    level: 'broken',
    isCured: true,
    async play(rig) {
      rig.addServer('n2');
      rig.setStatus('n2', { state: 'down', reason: 'Left' });
    },
  },
  'NodeLeft and joined again': {
    level: 'broken',
    isCured: true,
    async play(rig) {
      for (const id of ['n2', 'n3']) rig.addServer(id);
      rig.setStatus('n2', { state: 'down', reason: 'Left' });
      rig.describe('n3', { hostname: 'host-n2' });
    },
  },
  NodeSilent: { level: 'degraded', play: async (rig) => rig.setStatus('n1', { state: 'unknown' }) },
  'NodeSilent as the leader': {
    level: 'degraded',
    play: async (rig) => rig.setStatus('n1', { state: 'disconnected', isRestarting: false }),
  },
  NodeRestarting: {
    level: 'progress',
    play: async (rig) => rig.setStatus('n1', { state: 'disconnected', isRestarting: true }),
  },
  NodeDraining: {
    level: 'progress',
    async play(rig) {
      await rig.create('--disruption-budget min-available=1');
      await drain(rig);
    },
  },
  NodeDrained: { level: 'note', isCured: true, play: (rig) => drain(rig) },
  NodePaused: {
    level: 'note',
    isCured: true,
    play: (rig) => rig.type('swarmd node update --availability pause host-n1'),
  },
  EngineLost: {
    level: 'degraded',
    async play(rig) {
      await rig.create('');
      const warnings = [
        { code: 'EngineLost', text: 'no engine' },
        { code: 'NetworkFailed', text: 'no list of networks' },
      ];
      rig.describe('n1', withNodeWarnings({}, warnings));
      rig.reportTasks('web', { healthy: false, ...codedError({ code: 'ExitUnconfirmed' }) });
    },
  },
  NodeUnhealthy: {
    level: 'degraded',
    async play(rig) {
      const conditions = [{ type: 'MemoryPressure', reason: 'Low', message: 'memory is low' }];
      rig.describe('n1', { conditions, warnings: ['memory is low'] });
    },
  },
  NodeWarning: {
    level: 'degraded',
    play: async (rig) => rig.describe('n1', { warnings: ['port is taken'] }),
  },

  RouteNotServed: {
    level: 'broken',
    async play(rig) {
      await routed(rig);
      await lose(rig);
    },
  },
  RouteNotEverywhere: {
    level: 'degraded',
    async play(rig) {
      await routed(rig);
      rig.addServer('n2');
      await lose(rig, 'n2');
    },
  },
  RouteTaskUnreachable: {
    level: 'degraded',
    play: (rig) => routed(rig, { taskProblem: 'it does not listen' }),
  },
  ReservedPort: {
    level: 'degraded',
    async play(rig) {
      await rig.type('swarmd service create --detach --name game --publish 7954:80 app');
      await routed(rig);
    },
  },
  RouteMaintenance: { level: 'note', play: (rig) => routed(rig, { maintenance: {} }) },
  RequestsFailed: {
    level: 'degraded',
    async play(rig) {
      await routed(rig);
      const [{ key, serviceId }] = await rig.read('route.list', { stack: null, service: null });
      const error = { key, serviceId, cause: 'timeout', isFault: true, lastAt: rig.cluster.nowMs, nodes: [] };
      rig.responses['route.errors'] = () => ({ errors: [error], missing: [] });
    },
  },
  CertificatePending: { level: 'note', play: certificate({ source: 'acme' }) },
  CertificateFailed: {
    level: 'broken',
    async play(rig) {
      await rig.type('swarmd swarm update --acme-email ops@example.com --acme-accept-terms');
      await rig.create('--route https://shop.example.com=80');
      const settings = settingsDigest([...rig.view.all('cluster')][0].spec.acme);
      const failure = { error: 'no DNS record', count: 1, retryAt: rig.cluster.nowMs + DAY_MS, settings };
      const object = { id: 'shop.example.com', meta: NEW_META, failure };
      rig.cluster.apply([{ kind: 'create', table: 'certificate', object }]);
    },
  },
  'CertificateFailed of the dashboard': {
    level: 'broken',
    async play(rig) {
      await rig.type('swarmd swarm update --acme-email ops@example.com --acme-accept-terms');
      await rig.type('swarmd swarm update --dashboard-host swarmd.example.com');
      const settings = settingsDigest([...rig.view.all('cluster')][0].spec.acme);
      const failure = { error: 'no DNS record', count: 1, retryAt: rig.cluster.nowMs + DAY_MS, settings };
      const object = { id: 'swarmd.example.com', meta: NEW_META, failure };
      rig.cluster.apply([{ kind: 'create', table: 'certificate', object }]);
    },
  },
  'CertificateUntrusted of the dashboard': {
    level: 'note',
    async play(rig) {
      await rig.type('swarmd swarm update --dashboard-host swarmd.example.com');
      const [notBefore, notAfter] = [rig.cluster.nowMs, rig.cluster.nowMs + 90 * DAY_MS];
      const issued = { by: 'cluster', chainPem: '', keyPem: '', notBefore, notAfter, renewAt: notAfter };
      const object = { id: 'swarmd.example.com', meta: NEW_META, issued };
      rig.cluster.apply([{ kind: 'create', table: 'certificate', object }]);
    },
  },
  CertificateUntrusted: {
    level: 'degraded',
    play: certificate({
      source: 'cluster',
      issuedBy: 'cluster',
      notOrdered: 'acme-off',
      hadBetter: true,
      inMs: 90 * DAY_MS,
    }),
  },
  CertificateExpiring: { level: 'degraded', play: certificate({ source: 'secret', inMs: DAY_MS }) },
  CertificateExpired: { level: 'broken', play: certificate({ source: 'secret', inMs: -DAY_MS }) },

  QuorumAtRisk: {
    level: 'degraded',
    async play(rig) {
      rig.makeManager('n1');
      for (const id of ['n2', 'n3']) rig.addServer(id, 'manager');
      await lose(rig, 'n3');
    },
  },
  OneManager: {
    level: 'note',
    async play(rig) {
      rig.makeManager('n1');
      for (const id of ['n2', 'n3']) rig.addServer(id);
    },
  },
  TwoManagers: {
    level: 'note',
    async play(rig) {
      rig.makeManager('n1');
      rig.addServer('n2', 'manager');
      rig.addServer('n3');
    },
  },
  ClusterBackupAtRisk: {
    level: 'degraded',
    play: (rig) => clusterBackups(rig, { clusterBackup: { at: rig.cluster.nowMs - 3 * DAY_MS } }),
  },
  ClusterBackupFailed: {
    level: 'degraded',
    play: (rig) => clusterBackups(rig, { clusterFailure: { at: rig.cluster.nowMs, message: 'refused' } }),
  },
  DataAtRisk: {
    level: 'degraded',
    isCured: true,
    async play(rig) {
      await withBackup(rig);
      await lose(rig);
    },
  },
  DataNotFound: {
    level: 'broken',
    isCured: true,
    async play(rig) {
      await withBackup(rig);
      await rig.update('--replicas 0');
      rig.nodes.disk('n1').volumes.delete('data');
      await rig.update('--replicas 1', 70);
    },
  },
  BindDeleted: {
    level: 'degraded',
    async play(rig) {
      await rig.create('--mount type=bind,source=/srv/shop/site,target=/site');
      rig.describe('n1', { deletedMounts: [{ serviceId: rig.serviceId(), target: '/site' }] });
    },
  },
  BackupFailed: {
    level: 'note',
    isCured: true,
    async play(rig) {
      await withBackup(rig);
      const failures = { backup: { at: rig.cluster.nowMs, message: 'refused' } };
      rig.change('managedVolume', rig.volume().id, { failures });
    },
  },
  RestoreFailed: {
    level: 'degraded',
    async play(rig) {
      await withBackup(rig);
      const failures = { restore: { at: rig.cluster.nowMs, message: 'refused' } };
      rig.change('managedVolume', rig.volume().id, { failures });
    },
  },
  Unprotected: { level: 'unprotected', play: (rig) => withData(rig) },
  VolumeOperation: {
    level: 'progress',
    async play(rig) {
      await withData(rig);
      await rig.type('swarmd volume move --detach data host-n2');
    },
  },
  FollowFailed: {
    level: 'degraded',
    play: following({ problem: { reason: 'BuildFailed', commit: 'abc', message: 'no such file' } }),
  },
  DeployingCommit: {
    level: 'progress',
    play: following({ latest: { state: 'building', commit: { id: 'abc' } } }),
  },
  NotChecked: {
    level: 'unchecked',
    async play(rig) {
      rig.caller = { ...rig.caller, stacks: ['shop'] };
    },
  },
};
