/** Turns Kubernetes manifests or Marathon definitions into a stack, or into the equivalent compose file. */
import { SwarmdError } from '../../base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL, supports } from '../../base/feature-level.ts';
import { markAdditions } from '../../compat/stacks/translations.ts';
import { exportStack, type StackExport } from '../compose/export/export-stack.ts';
import { checkStackName, type StackPlan } from '../compose/load-stack.ts';
import type { Format, Manifests } from './detect.ts';
import { readKubernetes } from './kubernetes/front-end.ts';
import { readMarathon } from './marathon/front-end.ts';
import { forOlderManagers, withFormerVirtualHosts } from '../../compat/formats/older-managers.ts';
import type { ClusterFacts, FrontEnd } from './stack-builder.ts';
import { translate } from './translate.ts';

const frontEnds: Readonly<Record<Format, FrontEnd>> = { kubernetes: readKubernetes, marathon: readMarathon };

/**
 * Throws a COMPOSE error that lists all errors found.
 * @param level the feature level of the cluster that gets the services.
 */
export function loadManifests(
  { format, documents }: Manifests,
  name: string,
  cluster?: ClusterFacts,
  level = cluster?.level ?? SUPPORTED_FEATURE_LEVEL,
): StackPlan {
  const whole = translate(frontEnds[format], documents, name, cluster);
  const plan =
    format === 'marathon' && !supports(level, 'marathonHttps') ? withFormerVirtualHosts(whole) : whole;
  if (!supports(level, 'kubernetesObjects')) return forOlderManagers(plan, format === 'kubernetes');
  return format === 'marathon' ? { ...plan, services: plan.services.map(markAdditions) } : plan;
}

/** These formats do not name their stack. Throws INVALID_ARGUMENT. */
export function requireStackName(name: string | undefined): string {
  if (name === undefined)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      'the stack has no name; pass it after the files (-c app.yaml NAME)',
    );
  checkStackName(name);
  return name;
}

/** Without a name, the compose file has none either, and can be deployed under any. */
export function convertToCompose(
  manifests: Manifests,
  name: string | null,
): StackExport & { readonly plan: StackPlan } {
  const plan = loadManifests(manifests, requireStackName(name ?? ANY_NAME));
  const { text, warnings } = exportStack({ ...plan, inlineSecrets: plan.secrets });
  const secrets =
    plan.secrets.length > 0
      ? ['the compose file holds the values of secrets; move them to files before you share it']
      : [];
  return {
    plan,
    text: name === null ? withoutName(text) : text,
    warnings: [...warnings, ...secrets],
  };
}

/** Stands for the stack's name while files are converted without one. */
const ANY_NAME = 'Zq0xJ';

/** The name also occurs in values, such as the names of volumes. */
function withoutName(text: string): string {
  return text
    .replace(/^name: .*\n/, '')
    .replace(new RegExp(`\\b${ANY_NAME}(?=_|\\b)`, 'g'), '$${COMPOSE_PROJECT_NAME}');
}
