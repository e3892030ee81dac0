/** Has the managers look up an image with the login that its stack keeps (ADR 176). */
import { escapeValue } from '../base/control-characters.ts';
import { failedPrecondition } from '../base/errors.ts';
import { STACK_LABEL } from '../model/objects.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOfProject } from '../model/stack/project.ts';
import type { ResolvedImage } from '../registry/resolve-image.ts';
import { clusterSupports } from './level.ts';
import type { Cluster } from './ports.ts';

export interface StackLookup {
  readonly services: readonly ServiceSpec[];
  readonly dryRun: boolean;
}

/**
 * Null if the lookup fails, or the managers are too old for it. Refuses a project if no node could get the image.
 * Any other stack gets a warning, since `docker stack deploy` accepts such an image.
 * @param login the user's own, which is about to replace the stack's.
 */
export async function resolveForStack(
  { api, report }: Pick<Cluster, 'api' | 'report'>,
  { services, dryRun }: StackLookup,
  image: string,
  login: { readonly registryAuth?: string } = {},
): Promise<ResolvedImage | null> {
  const stack = services[0]?.labels[STACK_LABEL];
  if (stack === undefined || !(await clusterSupports(api, 'stackImages'))) return null;
  const { problem, isLacking, ...found } = await api.call('image.lookup', { image, stack, ...login });
  if (problem === undefined) return found;
  if (isLacking !== true) return null;
  const isRefused = services.some(isOfProject);
  if (isRefused && !dryRun) throw failedPrecondition(escapeValue(problem));
  report('warning', `${isRefused ? 'would be refused: ' : ''}${problem}`);
  return null;
}
