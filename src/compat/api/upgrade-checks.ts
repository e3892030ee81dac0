/**
 * The steps of an upgrade that `swarmd doctor` can observe in the state.
 * Invariant: a step is checked only in a cluster that began before its release, once all managers run that release.
 */
import { LEVEL_0_3, LEVEL_0_4, LEVEL_0_5 } from '../../base/feature-level.ts';
import { stackOf } from '../../manager/admission/patterns.ts';
import { isFormer } from '../../manager/controllers/kubernetes/files/checks.ts';
import { violatesEnforcedStandard } from '../../manager/controllers/kubernetes/pod-security.ts';
import { isUnmarkedProject } from '../../manager/controllers/stacks/checkouts.ts';
import { clusterLevel } from '../../manager/state/feature-levels.ts';
import type { StateView } from '../../manager/state/view.ts';
import type { Check } from '../../model/doctor.ts';
import { alertsOf, KINDS_OF_0_3, type Webhook } from '../../model/history/webhook.ts';
import { requiredConstraints } from '../../model/placement/requirements.ts';
import { allMounts } from '../../model/pod.ts';
import { canHaveHttps } from '../../model/routes/host-tls.ts';
import { INSIDE_PORTS, insidePortsOf } from '../../model/routes/inside.ts';
import type { RouteConfig } from '../../model/routes/route.ts';
import { ROUTER_HOST } from '../../model/routes/settings.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { formatOf } from '../../model/workload/format-advice.ts';

/** The highest level of 0.2.0. */
const LEVEL_0_2 = 7;
/** The most objects that one check names. */
const NAMED_MAX = 20;

interface UpgradeStep {
  /** The feature level of the release that asks for it. */
  readonly level: number;
  /** The names of the objects that still need it. */
  readonly open: (view: StateView) => string[];
  /** What is wrong with them. */
  readonly problem: string;
  readonly remedy: string;
}

function specsOf(view: StateView): ServiceSpec[] {
  return [...view.all('service')].flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : spec));
}

function writesData({ task }: ServiceSpec): boolean {
  return allMounts(task).some(({ type, readOnly }) => (type === 'volume' || type === 'bind') && !readOnly);
}

/** Its creator asked for all alerts, when there were fewer kinds. */
function lacksNewAlerts(webhook: Webhook): boolean {
  const alerts = alertsOf(webhook);
  const hadAll = webhook.isSelective !== true && KINDS_OF_0_3.every((kind) => alerts.includes(kind));
  return hadAll && !alerts.includes('problem');
}

function lacksHttps({ scheme, host, path }: RouteConfig): boolean {
  return scheme === 'http' && canHaveHttps(host, path);
}

/** Risks to data come first. */
const STEPS: readonly UpgradeStep[] = [
  {
    level: LEVEL_0_5,
    open: (view) =>
      specsOf(view)
        .filter((spec) => writesData(spec) && isUnmarkedProject(view, spec))
        .map((spec) => stackOf(spec)),
    problem: 'projects whose directory is unknown, so that "up" would start them empty after a rename',
    remedy:
      'Run "swarmd up" once in the directory of each project. A project that you deploy only in the dashboard needs nothing.',
  },
  {
    level: LEVEL_0_5,
    open: (view) => [...view.all('webhook')].filter(lacksNewAlerts).map(({ id }) => id),
    problem: 'webhooks that do not get the alerts "problem" and "resolved"',
    remedy:
      'Remove each with "swarmd webhook rm NAME", and create it again. To keep its present alerts, name them with --alert.',
  },
  {
    level: LEVEL_0_5,
    open: (view) => specsOf(view).flatMap((spec) => (insidePortsOf(spec).length > 0 ? spec.name : [])),
    problem: `services that publish port ${INSIDE_PORTS.http} or ${INSIDE_PORTS.https}, which tasks need to call ${ROUTER_HOST}`,
    remedy: 'Publish another port instead.',
  },
  {
    level: LEVEL_0_5,
    open: (view) =>
      specsOf(view).flatMap((spec) =>
        formatOf(spec) === 'marathon' && spec.routes?.some(lacksHttps) === true ? spec.name : [],
      ),
    problem: 'Marathon apps whose virtual hosts have no HTTPS',
    remedy: 'Once all nodes are upgraded, deploy their files again with "swarmd stack deploy".',
  },
  {
    level: LEVEL_0_4,
    open: (view) =>
      [...view.all('kubernetesObject')]
        .filter((object) => violatesEnforcedStandard(view, object))
        .map(({ kind, namespace, name }) => `${kind} ${namespace}/${name}`),
    problem: 'workloads that violate the Pod Security level of their namespace',
    remedy: 'They keep running. Correct each pod template with its next change, or that change is refused.',
  },
  {
    level: LEVEL_0_3,
    open: (view) =>
      [...view.all('service')].filter((service) => isFormer(view, service)).map(({ spec }) => stackOf(spec)),
    problem: 'Kubernetes stacks whose objects are not stored yet',
    remedy: 'Deploy all files of each stack once with "swarmd stack deploy". That replaces no task.',
  },
  {
    level: LEVEL_0_2,
    open: (view) =>
      specsOf(view).flatMap(({ name, task }) => (requiredConstraints(task.placement).ok ? [] : name)),
    problem: 'services with a constraint that is no longer valid',
    remedy: "Write the constraint's pattern in the syntax of RE2, and update the service.",
  },
];

/** None for a cluster that has never been upgraded. */
export function upgradeChecks(view: StateView): Check[] {
  const id = 'cluster.upgrade';
  const [cluster] = view.all('cluster');
  // Clusters from before 0.4.0 do not know their first level.
  const steps = STEPS.filter(
    ({ level }) => (cluster?.firstLevel ?? 0) < level && level <= clusterLevel(view),
  );
  const checks = steps.flatMap(({ open, problem, remedy }): Check[] => {
    const names = [...new Set(open(view))].toSorted();
    if (names.length === 0) return [];
    const more = names.length > NAMED_MAX ? `, and ${names.length - NAMED_MAX} more` : '';
    const message = `${problem}: ${names.slice(0, NAMED_MAX).join(', ')}${more}`;
    return [{ id, status: 'warning', message, remedy }];
  });
  if (steps.length === 0 || checks.length > 0) return checks;
  return [{ id, status: 'ok', message: 'the upgrade steps that swarmd can check are done', remedy: '' }];
}
