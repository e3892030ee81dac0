/** From a project's files to what the managers apply, as a plain `swarmd up` does it (ADR 157). */
import type { ResolveMode } from '../model/image-origin.ts';
import type { StackTarget } from '../model/stack/api.ts';
import { type ProjectFlags, readProject, withPwd } from './find.ts';
import { pinStack } from './images.ts';
import { loadProject } from './load.ts';
import { watchingTags } from './moved-tags.ts';
import type { Planner, Workspace } from './ports.ts';
import {
  type PrepareOptions,
  type PreparedProject,
  orphanPolicy,
  prepareProject,
  warnOfOrphans,
} from './prepare.ts';
import { type TargetOptions, targetOf, warnOfDisabled } from './target.ts';
import { hintAtTraefikLabels, reportWarnings } from './warnings.ts';

export interface PlanOptions extends ProjectFlags, PrepareOptions {
  readonly strict?: boolean;
  readonly removeOrphans?: boolean;
  readonly resolveImage?: ResolveMode;
}

export interface PlannedProject extends PreparedProject {
  readonly target: StackTarget;
}

/** Deploys nothing. Throws COMPOSE for the files, and FAILED_PRECONDITION for what the cluster holds. */
export async function planProject(
  planner: Workspace & Planner,
  options: PlanOptions,
): Promise<PlannedProject> {
  const { plan: loaded, input } = await loadProject(planner, await readProject(withPwd(planner), options));
  reportWarnings(planner, loaded, options.strict === true);
  hintAtTraefikLabels(planner, loaded, options);
  const orphans = orphanPolicy(input, options.removeOrphans);
  if (orphans === 'warn') await warnOfOrphans(planner, loaded);
  const prepared = await prepareProject(planner, loaded, options);
  await warnOfDisabled(planner, prepared.plan);
  const pin: TargetOptions['withImages'] = (_api, services, existing) =>
    pinStack(planner, options.resolveImage ?? 'always', services, existing);
  const deployed = await planner.api.call('service.list', { stack: loaded.name });
  const target = await targetOf(planner, prepared.plan, deployed, {
    prune: orphans === 'remove',
    retry: true,
    withImages: options.resolveImage === undefined ? watchingTags(planner, pin, false) : pin,
  });
  return { ...prepared, target };
}
