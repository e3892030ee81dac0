/** The methods of services, tasks, routes and certificates. */
import { LEVEL_0_3, LEVEL_0_4 } from '../../base/feature-level.ts';
import type { IdentityTerms, IdentityView } from '../access/identity.ts';
import type {
  Keyed,
  ServiceView,
  Warned,
  WithRegistryAuth,
  DeployedService,
  AutoscaleView,
  TaskStatsView,
} from './views.ts';
import type { ServiceExplanation, Forecast, TaskPlacementExplanation } from '../forecast.ts';
import type { AtTime } from '../history/at-time.ts';
import type { RouteErrorsView, RouteView } from '../routes/api.ts';
import type { ServiceSpec } from '../spec.ts';
import type { TaskView } from '../status/conditions.ts';
import { about, onLeader, onManager } from './contract.ts';
import type { Task } from '../objects.ts';
import type { TaskAction, TaskImage, TaskProcesses } from '../task-io.ts';

/** What names a task, also after its record is gone. */
export type NamedTask = Pick<Task, 'id' | 'serviceId' | 'serviceAnnotations' | 'slot' | 'nodeId'>;

/** For a client that deploys a stack service by service. Since feature level 10. */
export interface InDeployment {
  /** The ids of the services with data that the deployment has created or updated so far. */
  deployedWith?: readonly string[];
}

export const serviceContracts = {
  ...about('service', {
    'service.create': onLeader<
      { spec: ServiceSpec } & InDeployment & WithRegistryAuth & Keyed,
      ServiceView & Warned
    >('deployer', 'change', { locks: 'ports', retriedBy: 'client' }),
    'service.list': onManager<{ stack: string | null } & AtTime, ServiceView[]>('viewer', 'read', {
      readsPast: true,
    }),
    'service.inspect': onManager<{ ref: string } & AtTime, ServiceView>('viewer', 'read', {
      readsPast: true,
    }),
    'service.update': onLeader<
      {
        ref: string;
        version: number;
        spec: ServiceSpec;
        start?: boolean;
        recordUnchanged?: boolean;
        skipDependencies?: readonly string[];
        skipDependants?: readonly string[];
      } & InDeployment &
        WithRegistryAuth &
        Keyed,
      ServiceView & Warned
    >('deployer', 'change', { locks: 'ports', retriedBy: 'client', inDashboard: true }),
    'service.rollback': onLeader<{ ref: string; version: number } & Keyed, ServiceView & Warned>(
      'deployer',
      'change',
      { locks: 'all', retriedBy: 'client', inDashboard: true },
    ),
    'service.promote': onLeader<{ ref: string; version: number } & Keyed, ServiceView>('deployer', 'change', {
      locks: 'none',
      retriedBy: 'manager',
      inDashboard: true,
    }),
    /** Starts a run of a job now. `replace` stops a run that is still in progress. */
    'service.run': onLeader<{ ref: string; replace: boolean } & Keyed, ServiceView>('deployer', 'change', {
      locks: 'none',
      retriedBy: 'manager',
      inDashboard: true,
    }),
    'service.remove': onLeader<{ ref: string } & Keyed, null>('deployer', 'change', {
      locks: 'shared',
      retriedBy: 'client',
      inDashboard: true,
    }),
    /** Removes, creates and updates services atomically. */
    'service.deploy': onLeader<
      { services: readonly DeployedService[]; remove: readonly string[] } & Keyed,
      null
    >('deployer', 'change', { locks: 'all', retriedBy: 'manager' }),
    /** The measurements of autoscaled services, by id. Services that the leader has not measured yet are omitted. */
    'service.autoscaling': onLeader<Record<never, never>, Readonly<Record<string, AutoscaleView>>>(
      'viewer',
      'read',
    ),
    /** Explains the placement of a service's tasks, and evaluates each node for one more. */
    'service.explain': onLeader<{ ref: string }, ServiceExplanation>('viewer', 'read'),
    /** A dry run of updating `service` to the spec, or of creating it if `service` is null. */
    'service.forecast': onLeader<{ service: string | null; spec: ServiceSpec }, Forecast>('deployer', 'read'),
  }),

  ...about('task', {
    /** `service` and `node` are refs. Null matches all. */
    'task.list': onManager<
      { service: string | null; node: string | null; stack: string | null } & AtTime,
      TaskView[]
    >('viewer', 'read', { readsPast: true }),
    'task.inspect': onManager<{ ref: string } & AtTime, TaskView>('viewer', 'read', { readsPast: true }),
    'task.explain': onLeader<{ ref: string }, TaskPlacementExplanation>('viewer', 'read'),
    /** Stops a task. Its service replaces it in the same slot, unless it had ended for good. */
    'task.remove': onLeader<{ ref: string } & Keyed, null>('deployer', 'change', {
      locks: 'none',
      retriedBy: 'manager',
      level: [LEVEL_0_3, 'removing a task'],
    }),
    /** It commits nothing, so the task's node remembers the idempotency key. */
    'task.control': onLeader<{ ref: string; action: TaskAction } & Keyed, NamedTask>('deployer', 'change', {
      locks: 'none',
      retriedBy: 'manager',
      audit: 'after',
      level: [LEVEL_0_4, "acting on a task's container"],
    }),
    /** Command lines may have values that viewers do not get. */
    'task.processes': onLeader<{ ref: string }, TaskProcesses>('deployer', 'read'),
    'task.image': onLeader<{ ref: string }, TaskImage>('viewer', 'read'),
    /** The resource usage of a service's running tasks, of one task, or of all tasks (null). */
    'task.stats': onLeader<{ service: string | null }, TaskStatsView>('viewer', 'read'),
  }),

  ...about('route', {
    /** Sorted by host, then path. `service` is a ref. */
    'route.list': onManager<{ stack: string | null; service: string | null } & AtTime, RouteView[]>(
      'viewer',
      'read',
      { readsPast: true },
    ),
    'route.errors': onLeader<{ stack: string | null; service: string | null }, RouteErrorsView>(
      'viewer',
      'read',
    ),
  }),

  ...about('certificate', {
    /**
     * Issues a certificate and key for the API over TCP: for a client, or for a daemon reached at `hosts`. A client
     * certificate is an identity, with a role.
     */
    'cluster.certificate': onLeader<
      { name: string; hosts: readonly string[] | null } & Partial<IdentityTerms>,
      /** `identity` is absent for a daemon's certificate, and below feature level 4. */
      {
        certificatePem: string;
        privateKeyPem: string;
        rootCertificatePem: string;
        identity?: IdentityView;
        warnings?: readonly string[];
      }
    >('admin', 'reveal'),
    /** The root of the cluster's CA for routes, as PEM. */
    'certificate.root': onManager<Record<string, never>, { certificatePem: string }>('viewer', 'read'),
    'certificate.retry': onLeader<{ host: string; once?: string }, null>('deployer', 'change', {
      locks: 'none',
      retriedBy: 'manager',
      inDashboard: true,
    }),
  }),
};
