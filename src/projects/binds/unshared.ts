/** A command for some services can give a directory a volume that the other deployed services do not mount yet. */
import type { ServiceSpec } from '../../model/spec.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { directoryOf } from '../../stacks/plan/project/directory-volumes.ts';
import { engineVolumes } from '../../stacks/plan/project/ties.ts';
import type { Cluster } from '../ports.ts';

/** Names the services of `whole` that will not see what those of its `part` write. */
export async function warnOfUnshared(cluster: Cluster, whole: StackPlan, part: StackPlan): Promise<void> {
  const { name: stack } = whole;
  const written = engineVolumes(part.services).filter(
    ({ name, isWritten }) => isWritten && directoryOf(stack, name) !== null,
  );
  const others = whole.services.filter(({ name }) => part.unselectedServices?.includes(name));
  if (written.length === 0 || others.length === 0) return;
  const mounts = (spec: ServiceSpec, volume: string): boolean =>
    engineVolumes([spec]).some(({ name }) => name === volume);
  const gaps = (await cluster.api.call('service.list', { stack })).flatMap(({ spec }) => {
    const wanted = others.find(({ name }) => name === spec.name) ?? spec;
    return written
      .filter(({ name }) => mounts(wanted, name) && !mounts(spec, name))
      .map(({ name }) => `${spec.name} (./${directoryOf(stack, name)})`);
  });
  if (gaps.length > 0)
    cluster.report(
      'warning',
      `${[...new Set(gaps)].join(', ')} will not see what other services write there. Run "swarmd compose up" for the whole project`,
    );
}
